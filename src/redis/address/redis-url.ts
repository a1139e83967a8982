/**
 * Redis URLs with unescaped passwords. A standard parser ends the host at `#`, `/` or `?`, which generated passwords contain.
 * Here the credentials end at the first `@` that is followed by a valid address and options.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */

import { flagIn } from "../../support/variables.ts";

const SCHEME = /^(?:redis|valkey)(s?):\/\//;
/** Where a host ends. `isHost` and `URL` decide whether it is valid. */
export const HOST_PART: string = String.raw`(?:\[[^\]@]+\]|[^\s@:/?#,;[\]]+)`;
/** Options in the query whose values may have an `@`. */
const TEXTS = "(?:username|password|sentinelUsername|sentinelPassword|connectionName|keyPrefix|name)";
const QUERY = String.raw`[^@]*|(?:(?:${TEXTS}=[^&]*|\w+=[^&@#]*)(?:&|$))+`;
const SERVER_URL = new RegExp(
  String.raw`${SCHEME.source}(?:(?<login>.*?)@)??(?<address>(?<host>${HOST_PART})(?::\d*)?(?:/\d*)?)(?:\?(?<query>${QUERY})|#[^@]*)?$`,
  "s",
);

export function isServerUrl(text: string): boolean {
  return SCHEME.test(text);
}

function partsOf(text: string): Partial<Record<"login" | "address" | "host" | "query", string>> | undefined {
  return SERVER_URL.exec(text.trim())?.groups;
}

/** Escapes the credentials for standard parsers. A socket URL becomes its path, since extra slashes count against its 107 characters. */
export function escapedUrl(text: string): string {
  const { login, address, query } = partsOf(text) ?? {};
  if (address === undefined) return text.replace(/^unix:\/\/(?=\/[^?]*$)/, "");
  const options = query?.split("&") ?? [];
  // ioredis would ignore `ssl=true`, and take `tls=false` for true. No option turns off the TLS of `rediss://`.
  const hasTls = SCHEME.exec(text.trim())?.[1] === "s" || options.some(tlsIn);
  const others = options.filter((option) => tlsIn(option) === undefined).map(escapedOption);
  const credentials = login === undefined ? "" : `${login.split(/:(.*)/s, 2).map(escaped).join(":")}@`;
  return `${hasTls ? "rediss" : "redis"}://${credentials}${address}${others.length > 0 ? "?" : ""}${others.join("&")}`;
}

export interface PlainUrl {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  readonly db: number;
  readonly username: string;
  readonly password: string;
}

/** Undefined for a URL with options, which are those of ioredis, and for a Unix socket or Sentinels. */
export function plainUrlIn(text: string): PlainUrl | undefined {
  const url = partsOf(text) && new URL(escapedUrl(text));
  if (url?.search !== "") return undefined;
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(url.port || 6379),
    isTls: url.protocol === "rediss:",
    db: Number(url.pathname.slice(1)),
    username: decodeURIComponent(url.username),
    password: decodeURIComponent(url.password),
  };
}

/** In a query, a blank may be written as +, and URLSearchParams writes it so. */
function escapedOption(option: string): string {
  return option.replace(/(?<=^(?:sentinelP|p)assword=).*/s, (value) => escaped(value.replaceAll("+", " ")));
}

/** What an option of a query, such as other libraries' `ssl=true`, says about TLS. Undefined for any other option. */
export function tlsIn(option: string): boolean | undefined {
  const [, value] = /^(?:(?:use|enable)_?)?(?:ssl|tls)(?:_?enabled?)?=(.*)$/i.exec(option) ?? [];
  return value === undefined ? undefined : flagIn(value);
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
  String.raw`@${HOST_PART}(?::\d+)?(?:/\d*)?[\s,;]+[^@]*:|^[^:@]+:\d+[\s,;]+[^:@]*:`,
);

/** What is wrong or ambiguous in the URL of a server, if anything. */
export function faultInUrl(text: string): string | undefined {
  if (MANY_URLS.test(text)) return "give each URL as a node of its own";
  const parts = partsOf(text);
  if (parts === undefined) return faultAfter(text.replace(SCHEME, "").replace(/^.*@/s, ""));
  if (MAYBE_MANY.test(parts.login ?? ""))
    return "give each URL as a node of its own; or, if this is one node, write @ in its password as %40, and a comma as %2C";
  const url = escapedUrl(text);
  if (!URL.canParse(url) || !isHost(parts.host ?? "")) return "its host or its port is invalid";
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
