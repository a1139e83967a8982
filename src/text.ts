/** Formats untrusted text (keys, holders, server replies, thrown values) for messages: one printable line, without credentials. */

/** Control characters, line separators and bidirectional marks. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/gu;

/** Escapes characters that could forge a line in a terminal, page or log. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (found) => {
    const code = found.codePointAt(0) ?? 0;
    return code < 256
      ? `\\x${code.toString(16).padStart(2, "0")}`
      : `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

/** `JSON.stringify` alone leaves bidirectional marks and some controls unescaped. */
export function printableJson(value: unknown, indent?: number): string {
  const escaped = (found: string): string => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value, undefined, indent).replace(UNPRINTABLE, (found) =>
    found === "\n" ? found : escaped(found),
  );
}

export function quoted(keys: readonly string[]): string {
  return keys.map((key) => printableJson(key)).join(", ");
}

/** "1 node", "2 nodes". */
export function counted(n: number, word: string): string {
  return `${n} ${word}${n === 1 ? "" : "s"}`;
}

/** Masking a longer text could take seconds, and cutting it first could expose a password. */
const MASKED_LENGTH_MAX = 10_000;

/** Any value as one short line, without URL credentials. */
export function shown(value: unknown): string {
  if (typeof value === "string" && value.length > MASKED_LENGTH_MAX)
    return `a text of ${value.length} characters`;
  const text =
    typeof value === "string" ? printableJson(withoutCredentials(value)) : describeNonString(value);
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}

/** Also masks the password of a URL that lacks its host. */
function withoutCredentials(text: string): string {
  return text
    .replaceAll(/:\/\/.*@/gs, "://***@")
    .replaceAll(/(:\/\/[^/:@[]*:)(?!\d{1,5}(?:[/?#,;\s]|$)).*$/gs, "$1***")
    .replaceAll(/(password=)[^&\s]*/gi, "$1***");
}

function describeNonString(value: unknown): string {
  if (typeof value === "object" && value !== null) return Array.isArray(value) ? "an array" : "an object";
  if (typeof value === "function") return "a function";
  return String(value);
}

/**
 * The message of any thrown value, from any realm. Falls back to nested errors: Node throws an AggregateError without a message when all
 * addresses of a host fail.
 */
export function messageOf(error: unknown): string {
  return findMessage(error, NESTING_DEPTH_MAX) ?? "an error without a message";
}

/** Like `String(error)`, but never throws. */
export function textOf(error: unknown): string {
  try {
    return String(error);
  } catch {
    return messageOf(error);
  }
}

/** Servers echo the arguments of an unknown command, which leaks the password if AUTH was renamed. */
const ECHOED_ARGUMENTS = /,? with args beginning with: .*$/s;

/** Bounds the search through nested errors, which may be circular. */
const NESTING_DEPTH_MAX = 3;

function findMessage(error: unknown, depth: number): string | undefined {
  if (typeof error !== "object" || error === null) return error === "" ? undefined : String(error);
  const { message, errors, cause, code } = error as Partial<Record<string, unknown>>;
  if (isText(message)) return message.replace(ECHOED_ARGUMENTS, "");
  const nested: readonly unknown[] = Array.isArray(errors) ? errors : [cause];
  const messages = nested.map((inner) => inner !== undefined && depth > 0 && findMessage(inner, depth - 1));
  return [...new Set(messages.filter(isText))].join("; ") || (isText(code) ? code : undefined);
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value.trim() !== "";
}

interface NodeReply {
  readonly node: string;
  readonly detail: string;
  readonly latencyMs: number | undefined;
}

/** One line per node. */
export function listed(nodes: readonly NodeReply[]): string {
  return nodes
    .map((node) => `\n  ${printable(`${node.node}  ${node.detail}`)}${formatLatency(node)}`)
    .join("");
}

function formatLatency({ latencyMs }: NodeReply): string {
  return latencyMs === undefined ? "" : ` (${latencyMs.toFixed(1)} ms)`;
}

const SENTINEL_REFUSED = /\bSentinel \S+: [^;]*ECONNREFUSED/;

/** A hint to append to an error if connections were refused; otherwise empty. */
export function doesRedisRun(details: readonly string[]): string {
  const refused = details.filter((detail) => detail.includes("ECONNREFUSED"));
  if (refused.length === 0) return "";
  if (refused.every((detail) => SENTINEL_REFUSED.test(detail))) return "Are enough of the Sentinels running?";
  return refused.length === 1 ? "Is Redis running at that address?" : "Is Redis running at those addresses?";
}

export const QUARANTINE_ADVICE: string =
  "A node that is new, or that lost its data, has no vote until every lock that it may have forgotten has expired. " +
  "If the fleet is new, or no lock can be outstanding for another reason, `await locker.init()` (or `holdfast init`) ends the " +
  'quarantine. With restartGuard "first-use", a new fleet needs neither.';
