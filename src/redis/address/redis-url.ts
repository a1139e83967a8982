/**
 * Redis URLs with unescaped passwords. A standard parser ends the host at `#`, `/` or `?`, which generated passwords contain.
 * Here the credentials end at the first `@` that is followed by a valid address and options.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix
 * (docs/audit.md).
 */

import { flagIn } from "../../support/variables.ts";

interface Parts {
  /** `redis://` or `rediss://`, also for the schemes of Valkey. */
  readonly scheme: string;
  /** What stands before the host's `@`, as written; undefined where there is none. */
  readonly credentials: string | undefined;
  /** From the host on. */
  readonly tail: string;
}

const SCHEME = /^(?:redis|valkey)(s?):\/\//;
const ADDRESS = String.raw`(?:\[[^\]@]+\]|[^\s@:/?#,;[\]]+)(?::\d*)?(?:/\d*)?`;
/** Options in the query whose values may have an `@`. */
const TEXTS = "(?:username|password|sentinelUsername|sentinelPassword|connectionName|keyPrefix|name)";
const TAILS = [
  new RegExp(String.raw`^${ADDRESS}(?:\?[^@#]*)?(?:#[^@]*)?$`),
  new RegExp(String.raw`^${ADDRESS}\?(?:(?:${TEXTS}=[^&]*|\w+=[^&@#]*)(?:&|$))+$`),
];

export function isServerUrl(text: string): boolean {
  return SCHEME.test(text);
}

function partsOf(text: string): Parts | undefined {
  const url = text.trim();
  const [written, secure] = SCHEME.exec(url) ?? [];
  if (written === undefined) return undefined;
  const [scheme, rest] = [`redis${secure}://`, url.slice(written.length)];
  const starts = [-1, ...[...rest.matchAll(/@/g)].map(({ index }) => index)];
  const at = starts.find((start) => TAILS.some((tail) => tail.test(rest.slice(start + 1))));
  if (at === undefined) return undefined;
  return { scheme, credentials: at < 0 ? undefined : rest.slice(0, at), tail: rest.slice(at + 1) };
}

/** Escapes the credentials for standard parsers. A socket URL becomes its path, since extra slashes count against its 107 characters. */
export function escapedUrl(text: string): string {
  const [, path] = /^unix:\/\/(\/[^?]*)$/.exec(text) ?? [];
  if (path !== undefined) return path;
  const parts = partsOf(text);
  if (parts === undefined) return text;
  const { credentials } = parts;
  const { scheme, tail } = withTlsInScheme(parts);
  const options = tail.replaceAll(
    /([?&](?:sentinelP|p)assword=)([^&]*)/g,
    // In a query, a blank may be written as +, and URLSearchParams writes it so.
    (_, name: string, value: string) => name + escaped(value.replaceAll("+", " ")),
  );
  if (credentials === undefined) return scheme + options;
  const [, user = "", password] = /^([^:]*)(?::(.*))?$/s.exec(credentials) ?? [];
  return `${scheme}${escaped(user)}${password === undefined ? "" : `:${escaped(password)}`}@${options}`;
}

/** What an option of a query, such as other libraries' `ssl=true`, says about TLS. Undefined for any other option. */
export function tlsIn(option: string): boolean | undefined {
  const [, value] = /^(?:(?:use|enable)_?)?(?:ssl|tls)(?:_?enabled?)?=(.*)$/i.exec(option) ?? [];
  return value === undefined ? undefined : flagIn(value);
}

/** ioredis would ignore `ssl=true`, and take `tls=false` for true. No option turns off the TLS of `rediss://`. */
function withTlsInScheme({ scheme, tail }: Parts): Omit<Parts, "credentials"> {
  const [, address = "", query] = /^([^?#]*)\?(.*)$/s.exec(tail) ?? [];
  if (query === undefined) return { scheme, tail };
  const options = query.split("&");
  return {
    scheme: options.some(tlsIn) ? "rediss://" : scheme,
    tail: `${address}?${options.filter((option) => tlsIn(option) === undefined).join("&")}`,
  };
}

/** An IPv6 address, or the characters of a name. A port passes: it is harmless, and its lookup fails with a clear error. */
const HOST =
  /^(?:\[?[\da-f.]*:[\da-f.]*:[\da-f:.]*(?:%[\w.-]+)?\]?|(?:[\p{L}\p{N}_-]{1,63}(?:\.|$|(?=:)))+(?::\d{1,5})?)$/iu;

/** A node is named by its host in every message, so text that can be no host, and may hold a password, is refused. */
export function isHost(text: string): boolean {
  return HOST.test(text.trim());
}

function escaped(text: string): string {
  return encodeURIComponent(decoded(text));
}

/** A `%` that begins no escaped character stands for itself. */
export function decoded(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll(/%(?![0-9a-f]{2})/gi, "%25"));
  } catch {
    return text;
  }
}

/** Between the addresses of a list. */
const BETWEEN = String.raw`[\s,;]+["']?`;
const MANY_URLS = new RegExp(String.raw`${BETWEEN}[a-z][a-z0-9+.-]*://`, "i");
/** `user:secret@a:1,user:secret@b:2`, or `a:1,user:secret@b:2`: a list of nodes, or one node with an odd password. */
const MAYBE_MANY = new RegExp(
  String.raw`@(?:\[[^\]@]+\]|[^\s@:/?#,;[\]]+)(?::\d+)?(?:/\d*)?[\s,;]+[^@]*:|^[^:@]+:\d+[\s,;]+[^:@]*:`,
);

/** What is wrong or ambiguous in the URL of a server, if anything. */
export function faultInUrl(text: string): string | undefined {
  if (MANY_URLS.test(text)) return "give each URL as a node of its own";
  const parts = partsOf(text);
  if (parts === undefined) return faultAfter(text.replace(SCHEME, "").replace(/^.*@/s, ""));
  if (MAYBE_MANY.test(parts.credentials ?? ""))
    return "give each URL as a node of its own; or, if this is one node, write @ in its password as %40, and a comma as %2C";
  const url = escapedUrl(text);
  const host = parts.tail.replace(/(?::\d*)?(?:[/?#].*)?$/s, "");
  if (!URL.canParse(url) || !isHost(host)) return "its host or its port is invalid";
  return new URL(url).port === "0" ? "its port is 0" : undefined;
}

/** `address`: what should be a host, and is not. */
function faultAfter(address: string): string {
  if (/^(?:[:/?#]|$)/.test(address)) return "it names no host";
  if (/[,;\s]/.test(address)) return "give each URL as a node of its own, with redis:// before it";
  if (/^[^:/]+(?::\d+)?\//.test(address)) return "only the number of a database may follow the host";
  return "it is not a URL like redis://user:password@host:6379/0";
}

/** Splits a list of addresses. Passwords may contain separators, so only a scheme or a path starts a new address. */
export function addressesIn(text: string): string[] {
  // Lists of YAML have a dash before each entry, or are written like arrays of JSON.
  const list = text.replaceAll(/^\s*-\s+/gm, "").trim();
  const inner = /^\[.*\]$/s.test(list) ? list.slice(1, -1).trim() : list;
  return (
    inner
      .split(new RegExp(String.raw`[\s,;]+(?=["']?[a-z][a-z0-9+.-]*://)`, "i"))
      .map((part) => part.replace(/^["']?[a-z]+:\/\//i, (scheme) => scheme.toLowerCase()))
      // A path after a separator is a socket, unless it belongs to a password.
      .flatMap((part) => (partsOf(part) === undefined ? part.split(/[\s,;]+(?=["']?\/)/) : [part]))
      // The quotes may be those of the whole list.
      .map((part) => part.replace(/^[\s,;]+|[\s,;]+$/g, "").replace(/^["']|["']$/g, ""))
      .filter((part) => part !== "")
  );
}
