/**
 * The Sentinel options of ioredis and of its fork iovalkey, as options for plain connections to a Sentinel or to the primary.
 * Trusted: the kernel relies on this file to lead to the Sentinels and the primary that the user named.
 */
import { mapped } from "../address/address-map.ts";
import type { ServerOptions } from "./client-options.ts";
import type { Address, DialTerms, SentinelAccess, Session } from "../connection.ts";
import { foundThrough } from "../address/server-name.ts";

export const SENTINEL_PORT = 26_379;

/** Derives the options to override from the user's present ones, which include the latest credentials. */
export type Route = (given: ServerOptions) => ServerOptions;

/** Undefined unless the options name Sentinels. A `Connector` takes precedence over them, as in ioredis. */
export function sentinelAccess(
  options: () => ServerOptions,
  open: (route: Route, terms: DialTerms) => Promise<Session>,
): SentinelAccess | undefined {
  const { sentinels, name, Connector } = options();
  if (!sentinels || Connector) return undefined;
  return {
    primaryName: name ?? "",
    settings: () => ({
      listed: (options().sentinels ?? []).map(({ host, port, family }) => ({
        host: host ?? "localhost",
        port: Number(port || SENTINEL_PORT),
        ...(family !== undefined && { family }),
      })),
      discovers: options().updateSentinels !== false,
    }),
    translated: ({ host, port }) => mapped({ host, port }, options().natMap, "natMap"),
    open: (role, address, terms) =>
      open((given) => (role === "sentinel" ? toSentinel : toPrimary)(address, given), terms),
  };
}

function hostsOf({ sentinels }: ServerOptions): (string | undefined)[] {
  return (sentinels ?? []).map(({ host }) => host);
}

function toSentinel(address: Address, given: ServerOptions): ServerOptions {
  const { sentinelUsername: username, sentinelPassword: password, sentinelTLS } = given;
  const tls = foundThrough(sentinelTLS, ...hostsOf(given));
  return { ...address, sentinels: undefined, path: undefined, db: 0, username, password, tls };
}

function toPrimary(address: Address, given: ServerOptions): ServerOptions {
  const tls =
    given.enableTLSForSentinelMode === true ? foundThrough(given.tls, ...hostsOf(given)) : undefined;
  return { ...address, sentinels: undefined, path: undefined, tls };
}
