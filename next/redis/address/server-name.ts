/**
 * The server name of a TLS connection (SNI). Node sends none by itself, and TLS proxies choose the server by it.
 * A cluster or a Sentinel may announce IP addresses for servers whose certificates have only the name that the user gave.
 */
import { isIP } from "node:net";
import { checkServerIdentity, type ConnectionOptions } from "node:tls";

import type { ServerOptions } from "../ioredis/client-options.ts";

export interface TlsOptions extends Pick<ConnectionOptions, "host" | "servername" | "checkServerIdentity"> {
  /** Ours: the host name through which this server was found. */
  readonly foundThrough?: string | undefined;
}

/** Undefined for an IP address, which is no valid server name. Neither is a name with a final dot. */
export function nameIn(host: string | undefined): string | undefined {
  return !host || isIP(host) !== 0 ? undefined : host.replace(/\.$/, "");
}

/** The options to add to `tls` for a connection to `host`. The user's own `servername` stays. */
export function naming(tls: TlsOptions, host: string): TlsOptions {
  if (tls.servername !== undefined) return {};
  const own = nameIn(host);
  if (own !== undefined) return { servername: own };
  const { foundThrough: servername, checkServerIdentity: check = checkServerIdentity } = tls;
  if (servername === undefined) return {};
  // The certificate may be for the address or for the name.
  return { servername, checkServerIdentity: (_, shown) => check(host, shown) && check(servername, shown) };
}

/** For ioredis and iovalkey: the override that sends the server's name. A socket path has none, and a `Connector` dials by itself. */
export function withServerName({ tls, host, path, Connector }: ServerOptions): ServerOptions {
  if (!tls || path || Connector) return {};
  const given = objectOf(tls);
  return { tls: { ...given, ...naming(given, given.host ?? host ?? "localhost") } };
}

/** For ioredis and iovalkey: the `tls` of a server that was found through `hosts`. */
export function foundThrough(
  tls: ServerOptions["tls"],
  ...hosts: (string | undefined)[]
): ServerOptions["tls"] {
  const name = firstNameIn(hosts);
  if (!tls || name === undefined) return tls;
  const found: TlsOptions = { foundThrough: name, ...objectOf(tls) };
  return found;
}

export function firstNameIn(hosts: readonly (string | undefined)[]): string | undefined {
  return hosts.map(nameIn).find((name) => name !== undefined);
}

/** ioredis also takes `true`, and the name of a profile. */
function objectOf(tls: unknown): TlsOptions {
  if (typeof tls === "string") return { profile: tls } as TlsOptions;
  return typeof tls === "object" ? { ...tls } : {};
}
