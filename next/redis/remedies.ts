/** What an operator must do about each cause. A cause that passes by itself (a failover, loading, full memory, no connection) has none. */
import type { Cause } from "../support/cause.ts";
import type { Trouble } from "./trouble.ts";

const IN_CLUSTER_MODE = 'this server runs in cluster mode: give mode: "cluster", or standalone servers';

const REMEDIES: Partial<Record<Cause, string>> = {
  certificate:
    "check the certificates of both sides, and the host name in them (tls: { ca, cert, key, servername })",
  "expects-tls": "give rediss:// instead of redis://, or the option tls",
  "expects-no-tls": "give redis:// instead of rediss://, without ?ssl=true or an option for TLS",
  "bad-handshake": "this port does not speak TLS: give redis:// instead of rediss://",
  "not-redis": "something other than Redis answers at this address: check the host and the port",
  "limited-proxy": "connect to the server itself",
  "wrong-password":
    "check the username and the password of this node (in a URL, write a % of the password as %25)",
  "needs-password": "this server requires a password: put it into the node's URL or options",
  "needless-password": "this server has no password: leave it out of the node's URL",
  "protected-mode": "give this server a password (requirepass), and put it into the node's URL",
  "no-database": "this server has no such database: correct the number in the node's URL or options",
  "no-permission": "grant this user the permissions that docs/operations.md lists",
  "refused-command":
    "a proxy or the service refuses a command that holdfast needs: connect to the server itself, or allow the commands that docs/operations.md lists",
  "unknown-command":
    "the server lacks a command that holdfast needs, or it was renamed, or a proxy does not pass it on: docs/operations.md lists all required commands",
  "several-servers":
    'list each server under a name of its own, as in mode: "quorum" with nodes: ["redis://locks-0.locks", "redis://locks-1.locks", "redis://locks-2.locks"]',
  moved: IN_CLUSTER_MODE,
  "cluster-down": IN_CLUSTER_MODE,
  "cross-slot": IN_CLUSTER_MODE,
  "sentinel-login": "check sentinelUsername and sentinelPassword of this node",
  "sentinel-tls":
    "give rediss+sentinel://, or all three options: sentinelTLS for the Sentinels, and tls with enableTLSForSentinelMode: true for the servers",
};

export function remedyFor(cause: Cause | undefined): string | undefined {
  return cause && REMEDIES[cause];
}

/** Whether waiting will not help. */
export function hasRemedy(cause: Cause | undefined): boolean {
  return remedyFor(cause) !== undefined;
}

export function withRemedy({ cause, detail }: Trouble): string {
  const remedy = remedyFor(cause);
  return remedy === undefined ? detail : `${detail}; ${remedy}`;
}
