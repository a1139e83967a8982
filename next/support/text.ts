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

/** Whole keys for errors. Masks only a key that evidently has a password, since programs compare these messages. */
export function quoted(keys: readonly string[]): string {
  const hasPassword = (key: string) => /:\/\/[^/:]*:.*@|password=/is.test(key);
  return keys.map((key) => printableJson(hasPassword(key) ? withoutCredentials(key) : key)).join(", ");
}

/** "1 node", "2 nodes". */
export function counted(n: number, word: string): string {
  return `${n} ${word}${n === 1 ? "" : "s"}`;
}

/**
 * A refused value as one short line. Any text may be a connection string or a password in the wrong place, so only forms that are known
 * to be harmless appear, and `***` stands for the rest. A remark then names the slips in the hidden part.
 */
export function shown(value: unknown): string {
  if (typeof value !== "string") return describeNonString(value);
  if (value.length > MASKED_LENGTH_MAX) return `a text of ${value.length} characters`;
  const text = value.trim();
  if (isHarmless(text)) return shortened(printableJson(value));
  const visible = addressIn(text);
  return shortened(printableJson(visible)) + (visible === text ? "" : remarkOn(text, visible));
}

/** A lock key, or another name that its user chose to be seen. */
export function shownName(name: unknown): string {
  if (typeof name !== "string" || name.length > MASKED_LENGTH_MAX) return shown(name);
  return shortened(printableJson(withoutCredentials(name)));
}

/** In the address of a data store, a password may have any character, and the host may be missing. */
const STORE = String.raw`(?:redis|valkey|sentinel|postgres|mysql|mariadb|mongodb|amqp)[a-z\d+-]{0,12}://`;
const LOGINS = [
  new RegExp(`(${STORE}).*(?=@)`, "is"),
  new RegExp(String.raw`(${STORE}[^/:@[]*:)(?!\d{1,5}(?:[/?#,;:\s]|$)).*$`, "is"),
  // Elsewhere, an `@` after a host and its port belongs to the path.
  /(:\/\/)[^/:?#[]*:(?!\d{1,5}[/?#]).*(?=@)/s,
  // A token may stand for the user.
  /((?:http|ws|nat)s?:\/\/)[^/?#]*(?=@)/gi,
];

/** A key may contain a URL or a connection string. Many keys only look like one, and must stay distinct. */
function withoutCredentials(name: string): string {
  return LOGINS.reduce((text, login) => text.replace(login, "$1***"), name).replaceAll(
    /(password=|[?&,;](?:pass|passwd|pwd|auth|\w{0,20}(?:secret|(?<!page_?|next_?)token))=)[^&\s]*/gi,
    "$1***",
  );
}

/** Masking a longer text could take seconds, and cutting it first could expose a password. */
const MASKED_LENGTH_MAX = 10_000;

/** Letters as in `strict`, `TTL` or `ttlMs`. Generated secrets mix case and digits more often. */
const WORD = String.raw`(?:\p{Lu}{1,12}|\p{Lu}?\p{Ll}{1,15}(?:\p{Lu}\p{Ll}{1,15}){0,4})`;

const NAME = String.raw`${WORD}(?:[-_.](?:${WORD}|\d{1,4})){0,4}`;

/** A variable that no shell, compose file or template has expanded. Only brackets tell its name from a password that begins with `$`. */
const PLACEHOLDER =
  /\$\{[A-Za-z_][\w.]{0,63}\}|\$\([A-Za-z_]\w{0,63}\)|\$?\{\{ ?[A-Za-z_.][\w.]{0,63} ?\}\}|%[A-Z]{3}[A-Z\d_]{0,60}%/g;

const HARMLESS = [
  // Too short for a secret.
  /^.{0,3}$/su,
  // A number or a duration.
  /^[-+]?[\d.,_]{1,16}(?:e\d{1,3}| ?(?:[a-z]{1,7}|%))?$/,
  // Several of them, or a calculation: `1m30s`, `10 000`, `60 * 1000`.
  /^\d{1,6}(?:(?:[smhd] ?| ?[+*/:,;'] ?| )\d{1,6}){1,3} ?(?:ms|[smhd])?$/,
  // A setting, an option, a flag, or a template's `<name>`.
  new RegExp(`^(?:-{0,2}${NAME}|<${NAME}>)$`, "u"),
  // Two plain words, as in `first use`, unless the first announces a secret. More could be a passphrase.
  /^(?![Aa]uth|[Bb]earer|\w*(?:[Pp]ass|[Ss]ecret|[Tt]oken))[A-Za-z][a-z]{1,9} [a-z]{1,7}$/,
  // A variable without brackets. Passwords that begin with `$` have lowercase letters or digits instead of underscores.
  /^\$(?:[A-Z]{1,12}|[A-Za-z]{1,12}(?:_[A-Za-z]{1,12}\d?){1,5})$/,
  // A path, known by its beginning or its extension.
  /^(?:\.{1,2}|~|[A-Za-z]:|\/[a-z]{2,12})[/\\][\p{L}\p{N}_./\\-]*$/u,
  /^(?:[A-Za-z]:)?[\p{L}\p{N}_./\\-]+\.[a-z]{2,5}$/u,
];

/** What an env file or a copied line leaves around a value. */
const STRAY = /^["'`=[ ]{0,3}|["'`,;\]\\ ]{0,3}$/g;

function isHarmless(text: string): boolean {
  const expanded = text.replace(PLACEHOLDER, "name");
  const forms = [text, expanded.replace(STRAY, ""), expanded.replace(/^(?:name|\$[A-Z_]+)\//, "./")];
  return forms.some((each) => HARMLESS.some((form) => form.test(each)));
}

const SLIPS: readonly (readonly [sign: RegExp, slip: string])[] = [
  [/\$\{|\$\(|\{\{|(?:^|[/:@,=])\$[A-Za-z_]{2,64}(?:$|[/:@,])/, "what looks like an unexpanded variable"],
  [/^["'`“”‘’]|["'`“”‘’]$/, "a quote"],
  [/[\r\n]/, "a line break"],
  [/\s(?:#|\/\/)/, "a comment"],
  [/^(?:export )?[A-Z_]{2,64}=/, "a NAME= before the value"],
  [/[ \t]/, "a space"],
  [/[^\s -~“”‘’]/, "a character that is not ASCII"],
];

function remarkOn(text: string, visible: string): string {
  const [placeholder] = text.match(PLACEHOLDER) ?? [];
  const slip = placeholder ? `the unexpanded ${placeholder}` : SLIPS.find(([sign]) => sign.test(text))?.[1];
  if (slip !== undefined) return ` (hidden, since it may hold a secret; it has ${slip})`;
  return visible === "***" ? " (hidden, since it may hold a secret)" : "";
}

const SCHEME = /^[a-z][a-z+-]{1,19}:\/\//i;
/** Before an `@`, it makes that `@` part of an option's value, so that no host follows. */
const OPTION = /(?:^|[?&,;\s])[\w.-]+\s*=|["']\s*:/;
const HOST = String.raw`\[[\da-f:.]+\]|(?:[a-z\d-]{1,63}\.){1,9}[a-z\d]{1,12}|[a-z][a-z\d-]{0,30}(?=:\d)|[a-z]{1,12}`;
/** Each part counts only if what follows it shows that it is complete. */
const ADDRESS = new RegExp(
  String.raw`^(?:${HOST})?(?::\d{1,5})?(?:/(?:\d{0,5}|[a-z]{1,12}))?(?=$|\?\w+=|(?<=:\d+)[:,;])`,
);

/** The scheme, host, port and database of what may be an address. */
function addressIn(text: string): string {
  const [scheme = ""] = SCHEME.exec(text) ?? [];
  const rest = text.slice(scheme.length);
  const login = rest.slice(0, rest.lastIndexOf("@") + 1);
  if (OPTION.test(login)) return scheme + (/^[a-z]{1,12}(?=\?\w+=)/.exec(rest)?.[0] ?? "***");
  const tail = rest.slice(login.length);
  const [address = ""] = ADDRESS.exec(tail) ?? [];
  const separator = address === "" ? "" : tail.charAt(address.length);
  return `${scheme}${login && "***@"}${address}${address === tail ? "" : `${separator}***`}`;
}

function shortened(text: string): string {
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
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

export const TESTS_ADVICE =
  'In tests, skip the wait with restartGuard: "trust", or make that the default with HOLDFAST_DEFAULT_GUARD=trust.';

/** It doesn't offer `init`: servers that have all restarted look the same. */
export const QUARANTINE_ADVICE: string =
  "A node that is new, or that lost its data, has no vote until every lock that it may have forgotten has expired. " +
  `Locks return by themselves. ${TESTS_ADVICE}`;
