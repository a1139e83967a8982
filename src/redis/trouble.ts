/**
 * Gives an error its cause. Only this file reads an error's text, and only the text as a server, Node or a client library wrote it. Those
 * put hosts, paths, users and keys after their own first words, so every pattern here is anchored at the start.
 * Trusted: the kernel relies on this file to tell a refused request from one that may have run, since only the first lets `init`
 * repeat a declaration.
 */
import type { Cause } from "../support/cause.ts";
import { messageOf } from "../support/text.ts";

/** An error after its classification. */
export interface Trouble {
  readonly cause: Cause;
  /** For people. Code may add to it, and never reads it. */
  readonly detail: string;
  /** Whether it is too old to show that the cause remains. Set if a server has refused a dial. */
  readonly isOutdated?: () => boolean;
}

/** An error whose cause is known, whatever its message says. */
export class TroubleError extends Error {
  readonly trouble: Trouble;

  constructor(trouble: Trouble, options?: ErrorOptions) {
    super(trouble.detail, options);
    this.trouble = trouble;
  }
}

/** `error`: as it was thrown, or the reason that an adapter gave. Never a text that holdfast has composed. */
export function troubleOf(error: unknown): Trouble {
  if (error instanceof TroubleError) return error.trouble;
  const detail = messageOf(error);
  return { cause: causeOfLibrary(detail) ?? causeOfCode(error) ?? causeOfReply(detail), detail };
}

/** Where a cluster's MOVED or ASK points. An empty host is that of the server which replied. */
export function redirectionIn(error: unknown): { readonly host: string; readonly port: number } | undefined {
  const [, host = "", port] = /^(?:ASK|MOVED) \d+ (\S*):(\d+)$/.exec(messageOf(error)) ?? [];
  return port === undefined ? undefined : { host, port: Number(port) };
}

/** For a failure that holdfast notices itself, and from which nothing follows. */
export function otherTrouble(detail: string): Trouble {
  return { cause: "other", detail };
}

/** A server turned a new connection away by its own reply. */
export function refusesEntry(cause: Cause): boolean {
  return refusesLogin(cause) || cause === "full";
}

export function refusesLogin(cause: Cause): boolean {
  return cause === "wrong-password" || cause === "needs-password" || cause === "protected-mode";
}

/** A new session has a new login, and may reach a server with another role. */
export function isMendedByRedial(cause: Cause): boolean {
  return (
    refusesEntry(cause) || ["no-permission", "replica", "loading", "cluster-down", "moved"].includes(cause)
  );
}

/** No connection came about. */
export function isUnreachable(cause: Cause): boolean {
  return cause === "nothing-listens" || cause === "no-route" || cause === "connect-timeout";
}

/** A server has replied with an error. */
export function isReply(cause: Cause | undefined): boolean {
  return cause !== undefined && REPLY_CAUSES.has(cause);
}

type Patterns = readonly (readonly [start: RegExp, cause: Cause])[];

function firstOf(patterns: Patterns, text: string): Cause | undefined {
  return patterns.find(([start]) => start.test(text))?.[1];
}

const SYSTEM_CODES: ReadonlyMap<string, Cause> = new Map([
  ["ECONNREFUSED", "nothing-listens"],
  ["ENOTFOUND", "no-route"],
  ["EAI_AGAIN", "no-route"],
  ["EHOSTUNREACH", "no-route"],
  ["ENETUNREACH", "no-route"],
  ["ETIMEDOUT", "connect-timeout"],
  ["ECONNRESET", "hung-up"],
  ["EPIPE", "hung-up"],
]);

/** Node's system errors begin with the call and the code. */
const SYSTEM_ERROR = /^(?:[a-z]\w* |(?=\w+$))(E[A-Z_]{3,})\b/;
/** OpenSSL's begin with a thread and a number, and then name a function and the reason. */
const OPENSSL_ERROR = /^(?:\w+ EPROTO )?(?:\w+:)?error:\w+:SSL routines:[^:]*:([^:]*)/;

/** Adapters report the end of a session as text, so the codes of Node are not enough. */
const LIBRARY_ERRORS: Patterns = [
  [/^(the connection was closed|Socket closed unexpectedly)$/, "hung-up"],
  [/^(the connection ended|Connection is closed\.)$/, "session-ended"],
  [/^Client network socket disconnected before secure TLS/, "no-handshake"],
  [/^(connect timed out|Connection timeout)/, "connect-timeout"],
  // OpenSSL's verdicts are a few plain words, such as "unable to verify the first certificate".
  [/^(([a-z-]+ |CA |EE ){0,6}certificate\b|Hostname\/IP does not match)/, "certificate"],
  [/^(Unknown RESP type|Protocol error, got|the server does not speak RESP)/, "not-redis"],
];

function causeOfLibrary(text: string): Cause | undefined {
  const [, reason] = OPENSSL_ERROR.exec(text) ?? [];
  if (reason !== undefined) return causeOfOpenSsl(reason);
  const [, code] = SYSTEM_ERROR.exec(text) ?? [];
  return code === undefined ? firstOf(LIBRARY_ERRORS, text) : (SYSTEM_CODES.get(code) ?? "other");
}

function causeOfOpenSsl(reason: string): Cause {
  if (/certificate|unknown ca/.test(reason)) return "certificate";
  return /wrong version number|packet length too long|http request/.test(reason) ? "bad-handshake" : "other";
}

function causeOfCode(error: unknown): Cause | undefined {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  return /(^|_)CERT(_|$)|^(UNABLE_TO_VERIFY|INVALID_(CA|PURPOSE)$)/.test(code)
    ? "certificate"
    : SYSTEM_CODES.get(code);
}

/** These say that the server has executed nothing, so they count only as the first word of a whole reply. */
const NOT_EXECUTED: Patterns = [
  [/^NOSCRIPT\b/, "no-script"],
  [/^MOVED\b/, "moved"],
  [/^(ASK|TRYAGAIN)\b/, "migrating"],
  [/^CLUSTERDOWN\b/, "cluster-down"],
];

/** `ERR`, and what servers put before the error of a command in a script. */
const PREAMBLE = /^(?:ERR |Error running script(?: \(call to \w+\))?: |@?user_script: ?\d+: |-)*/;

/** After the preamble. Scripts word a missing permission differently before and after Redis 7.2. */
const REPLIES: Patterns = [
  [/^(WRONGPASS|invalid (username-password|password))\b/i, "wrong-password"],
  [/^NOAUTH\b/, "needs-password"],
  [/^DENIED\b/, "protected-mode"],
  [/^(AUTH <password> called without any password|Client sent AUTH, but no password)/, "needless-password"],
  [/^wrong number of arguments for 'auth'/, "no-usernames"],
  [/^NOPROTO\b/, "no-protocol"],
  [/^max number of clients/, "full"],
  [/^(DB index is out of range|invalid DB index)/i, "no-database"],
  [/^(NOPERM\b|The user executing the script can't|ACL failure in script)/, "no-permission"],
  [/^(This \w+ )?command is not allowed from script/i, "no-info-in-scripts"],
  [/^unknown (redis |valkey )?command\b/i, "unknown-command"],
  [/^LOADING\b/, "loading"],
  [/^(READONLY|MASTERDOWN)\b/, "replica"],
  [/^OOM\b/, "out-of-memory"],
  [/^BUSY\b/, "busy"],
  [/^MISCONF\b/, "cannot-save"],
  [/^NOREPLICAS\b/, "lacks-replicas"],
  [/^WRONGTYPE\b/, "wrong-type"],
  [/^(Lua s|S)cript attempted to access a non local key/, "migrating"],
  [/^CROSSSLOT\b/, "cross-slot"],
  [/^This instance has cluster support disabled/i, "no-cluster"],
  // Each proxy has its own words. Some begin with a few lowercase ones, such as "handle request, ".
  [/^([a-z]+,? ){0,3}(unsupported|disallowed) command\b/i, "refused-command"],
  [/^([a-z]+,? ){0,3}command (['"`]\S+['"`] )?(is )?not (supported|available)\b/i, "refused-command"],
  [/^([a-z]+,? ){0,3}command ['"`]\S+['"`] (is )?not allowed\b/i, "refused-command"],
];

const REPLY_CAUSES: ReadonlySet<Cause> = new Set<Cause>([
  ...[...NOT_EXECUTED, ...REPLIES].map(([, cause]) => cause),
  "error-reply",
  "other-reply",
]);

function causeOfReply(text: string): Cause {
  const known = firstOf(NOT_EXECUTED, text) ?? firstOf(REPLIES, text.replace(PREAMBLE, ""));
  if (known !== undefined) return known;
  if (/^ERR\b/.test(text)) return "error-reply";
  return /^[A-Z]{3,} /.test(text) ? "other-reply" : "other";
}
