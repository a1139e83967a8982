/** Why a connection or a request failed. redis/trouble.ts gives each error its cause as it enters; no other code reads an error's text. */
export type Cause =
  // The network.
  | "nothing-listens"
  | "no-route"
  | "connect-timeout"
  | "hung-up"
  | "session-ended"
  | "dial-given-up"
  // TLS, and what answers at the address.
  | "certificate"
  | "no-handshake"
  | "expects-tls"
  | "expects-no-tls"
  | "bad-handshake"
  | "not-redis"
  | "limited-proxy"
  // The login.
  | "wrong-password"
  | "needs-password"
  | "needless-password"
  | "no-usernames"
  | "no-protocol"
  | "protected-mode"
  | "full"
  | "no-database"
  // What the server or the user may do.
  | "no-permission"
  | "no-info-in-scripts"
  | "refused-command"
  | "unknown-command"
  // The state of the server.
  | "loading"
  | "replica"
  | "out-of-memory"
  | "busy"
  | "cannot-save"
  | "lacks-replicas"
  | "no-script"
  | "wrong-type"
  | "being-checked"
  | "fence-ahead"
  // The list of nodes.
  | "too-far"
  | "several-servers"
  // A cluster.
  | "moved"
  | "migrating"
  | "cluster-down"
  | "cross-slot"
  | "no-cluster"
  // Sentinels.
  | "no-sentinel-listens"
  | "sentinel-login"
  | "sentinel-tls"
  // Any other reply that begins with ERR, or with another code.
  | "error-reply"
  | "other-reply"
  // No reply of a server, such as a timeout or an error of the user's function.
  | "other";

/** Adds the cause so that JSON, logs and copies leave it out: users get these objects, and causes are no part of the API. */
export function withCause<Shown extends object>(shown: Shown, cause: Cause | undefined): Shown {
  return cause === undefined ? shown : Object.defineProperty(shown, "cause", { value: cause });
}
