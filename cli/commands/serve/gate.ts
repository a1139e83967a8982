/** Access control for `serve`. Pure. Also rejects the requests that a foreign web page can make a browser send. */
import { createHash, timingSafeEqual } from "node:crypto";
import { isIP } from "node:net";

export interface Gate {
  /** Accepted host names in lower case, besides localhost and IP addresses. */
  readonly names: ReadonlySet<string>;
  /** Undefined if no token is required. */
  readonly token: string | undefined;
}

export interface GateRequest {
  readonly method: string | undefined;
  readonly path: string;
  readonly host: string | undefined;
  readonly authorization: string | undefined;
  readonly cookie: string | undefined;
  /** As it was sent, with its `?`. */
  readonly query: string;
}

export type Verdict =
  | { readonly kind: "welcome" }
  /** The token came in the URL, and moves to a cookie to get it out of the address bar. */
  | { readonly kind: "cookie"; readonly cookie: string }
  | { readonly kind: "refused"; readonly status: number; readonly reason: string };

export const TOKEN_NEEDED = "a token is needed: /?token=... in a browser, or Authorization: Bearer ...";

/** Cookies ignore ports, so the name depends on the token to keep two servers on one host apart. */
function cookieName(token: string): string {
  return `holdfast_serve_${digest(`name ${token}`).slice(0, 12)}`;
}

export function checkAccess(request: GateRequest, { names, token }: Gate): Verdict {
  if (request.method !== "GET" && request.method !== "HEAD") return refused(405, "this page is read-only");
  if (!isKnownHost(request.host, names))
    return refused(
      421,
      "unknown host name: use the address, or start holdfast serve with --name for it (protects against DNS rebinding)",
    );
  if (token === undefined || isBearer(request.authorization, token)) return { kind: "welcome" };
  if (constantTimeEquals(readCookie(request.cookie, cookieName(token)), digest(token)))
    return { kind: "welcome" };
  if (request.path === "/" && isInLink(request.query, token))
    // Lax: links from a wiki or a chat work, but cross-site subrequests carry no cookie.
    return {
      kind: "cookie",
      cookie: `${cookieName(token)}=${digest(token)}; HttpOnly; SameSite=Lax; Path=/`,
    };
  return refused(401, TOKEN_NEEDED);
}

function refused(status: number, reason: string): Verdict {
  return { kind: "refused", status, reason };
}

/** DNS rebinding needs a host name, so IP addresses are safe. */
function isKnownHost(host: string | undefined, names: ReadonlySet<string>): boolean {
  const name = hostName(host ?? "").toLowerCase();
  return name === "localhost" || isIP(name) !== 0 || names.has(name);
}

/** Strips the port. */
function hostName(host: string): string {
  const bracketed = /^\[([^\]]+)\](:\d+)?$/.exec(host)?.[1];
  return bracketed ?? host.replace(/:\d+$/, "");
}

/** Node reads a header as Latin-1, and curl sends UTF-8. */
function isBearer(authorization: string | undefined, token: string): boolean {
  const given = /^Bearer ([^ ]+)$/i.exec(authorization ?? "")?.[1];
  return isToken(given, token) || isToken(given, bytesOf(token));
}

/** The token may be pasted as it is, with `+`, `&` or `%` in it, or be percent-encoded. A browser encodes some of a pasted one. */
function isInLink(query: string, token: string): boolean {
  const rest = /[?&]token=(.*)/s.exec(query)?.[1];
  if (rest === undefined) return false;
  const readings = [rest, rest.split("&", 1).join("")].map(percentDecoded);
  return [bytesOf(token), percentDecoded(token)].some((form) =>
    readings.some((given) => isToken(given, form)),
  );
}

/** One character for each byte of the text in UTF-8. */
function bytesOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** As `bytesOf` gives them. A `%` that begins no escape stays. */
function percentDecoded(text: string): string {
  return bytesOf(text).replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
}

function readCookie(cookies: string | undefined, name: string): string | undefined {
  const match = (cookies ?? "").split(/; */).find((each) => each.startsWith(`${name}=`));
  return match?.slice(name.length + 1);
}

function isToken(given: string | undefined, token: string): boolean {
  return given !== undefined && constantTimeEquals(digest(given), digest(token));
}

/** Compares in constant time. */
function constantTimeEquals(one: string | undefined, other: string): boolean {
  const [a, b] = [Buffer.from(one ?? ""), Buffer.from(other)];
  return a.length === b.length && timingSafeEqual(a, b);
}

function digest(text: string): string {
  return createHash("sha256").update(`holdfast serve ${text}`).digest("hex");
}

export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));
}
