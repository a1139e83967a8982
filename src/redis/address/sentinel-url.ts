/**
 * `redis+sentinel://[user:password@]host:26379,host:26379/name[/db][?sentinelPassword=…]`, for places that take only text.
 * Trusted: the kernel relies on this file to lead to the Sentinels and the primary that the user named.
 */
import type { RedisOptions } from "ioredis";

import { decoded, HOST_PART, isHost, tlsIn } from "./redis-url.ts";
import { SENTINEL_PORT } from "../ioredis/sentinel-options.ts";

const SCHEME = /^(?:redis|valkey)(s?)\+sentinel:\/\//i;
const HOST = String.raw`${HOST_PART}(?::\d+)?`;
/** As in any URL of a node, a password need not be escaped: it ends at the first @ that a valid rest follows. */
const REST = new RegExp(
  String.raw`^(?:(?<login>.*?)@)??(?<hosts>${HOST}(?:,\s*${HOST})*)/(?<name>[^\s/?@#=]+)(?:/(?<db>\d*))?(?:\?(?<query>.*))?$`,
  "s",
);
const QUERY_NAMES = ["sentinelUsername", "sentinelPassword", "keyPrefix", "connectionName"];

const FORM = "redis+sentinel://host1:26379,host2:26379/name-of-the-primary";

/** Other libraries' spellings aren't accepted, because they disagree on whose password the URL holds. */
export const SENTINEL_ADVICE: string = `for Sentinel, give one URL with all Sentinels, like ${FORM} (rediss+sentinel:// for TLS)`;

/** Whether a text was probably meant to name Sentinels, in any library's spelling. */
export function suggestsSentinel(text: string): boolean {
  return /sentinel|:26379|(?:master|service)_?(?:name)?=|^ioredis:/i.test(text);
}

export function isSentinelUrl(text: string): boolean {
  return SCHEME.test(text);
}

/** The options that the URL stands for, or what is wrong with it. The fault quotes nothing: any part may be a password. */
export function parseSentinelUrl(url: string): RedisOptions | { readonly fault: string } {
  const { login, hosts = "", name, db, query } = REST.exec(url.replace(SCHEME, ""))?.groups ?? {};
  const sentinels = hosts.split(/,\s*/).map(sentinelIn);
  if (name === undefined || !sentinels.every(({ host }) => isHost(host)))
    return { fault: `it must be like ${FORM}` };
  if (sentinels.some(({ port }) => port < 1 || port > 65_535)) return { fault: "a port is not 1 to 65535" };
  const options = optionsInQuery(query, SCHEME.exec(url)?.[1] !== "");
  if (options === undefined)
    return { fault: `its query may only have ${QUERY_NAMES.join(", ")} and tls; ${SENTINEL_ADVICE}` };
  return { sentinels, name: decoded(name), db: Number(db ?? 0), ...loginIn(login), ...options };
}

/** Undefined if the query has an unknown option. */
function optionsInQuery(query: string | undefined, hasTlsScheme: boolean): RedisOptions | undefined {
  const options = query ? query.split(/&(?=\w+=)/) : [];
  const pairs = options.filter((option) => tlsIn(option) === undefined).map((pair) => splitOnce(pair, "="));
  if (pairs.some(([option]) => !QUERY_NAMES.includes(option))) return undefined;
  const hasTls = hasTlsScheme || options.some(tlsIn);
  return {
    ...Object.fromEntries(pairs),
    ...(hasTls && { tls: {}, sentinelTLS: {}, enableTLSForSentinelMode: true }),
  };
}

function loginIn(login = ""): RedisOptions {
  const [username, password] = splitOnce(login, ":");
  return { ...(username !== "" && { username }), ...(password !== "" && { password }) };
}

function sentinelIn(address: string): { host: string; port: number } {
  const [, host = "", port] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(address) ?? [];
  return { host, port: Number(port ?? SENTINEL_PORT) };
}

function splitOnce(text: string, separator: string): [string, string] {
  const [first = "", ...rest] = text.split(separator);
  return [decoded(first), decoded(rest.join(separator))];
}
