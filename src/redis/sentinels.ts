/** Rotates the Sentinels between sessions. A new client always starts with the first one, which may be cut off and name an old master. */
import type { Redis } from "ioredis";

import type { SentinelAddress, ServerOptions } from "./client-options.ts";
import { resolvable, withResolvableNames } from "./name-lookups.ts";

/** Where ioredis and iovalkey keep the Sentinels that they discovered. */
interface Inside {
  readonly connector?: { readonly sentinelIterator?: { readonly sentinels?: readonly SentinelAddress[] } };
}

export class SentinelTurns {
  #dials = 0;
  #latest: Inside = {};

  /** Resolves the names that the client will dial, and returns the Sentinels to ask, if any. */
  async lookedUp(
    { host, path, family, tls, Connector, sentinels }: ServerOptions,
    signal: AbortSignal,
  ): Promise<SentinelAddress[] | undefined> {
    if (sentinels && sentinels.length > 0) return withResolvableNames(this.#next(sentinels), family, signal);
    const hasOwnWay = path || Connector || (typeof tls === "object" && tls?.lookup !== undefined);
    if (!hasOwnWay) await resolvable({ host, family }, signal);
    return undefined;
  }

  /** Notes the client that is dialled, to learn from it which Sentinels there are. */
  ask(client: object): void {
    this.#latest = client;
  }

  #next(given: readonly SentinelAddress[]): SentinelAddress[] {
    const isNew = ({ host, port }: SentinelAddress): boolean =>
      !given.some((each) => each.host === host && each.port === port);
    const told = this.#latest.connector?.sentinelIterator?.sentinels ?? [];
    const all = [...given, ...told.filter(isNew)];
    const first = this.#dials++ % all.length;
    return [...all.slice(first), ...all.slice(0, first)];
  }
}

interface SentinelConnector {
  connectToSentinel(endpoint: object, options?: object): Redis;
}

/**
 * Returns a function that ends ioredis's internal Sentinel clients. ioredis leaves them open and has no option for them,
 * so a hung Sentinel would keep the process alive.
 */
export function endingSentinels(redis: Redis, graceMs: number): () => void {
  const open = new Set<Redis>();
  const { connector } = redis as unknown as { readonly connector?: Partial<SentinelConnector> };
  const connect = connector?.connectToSentinel;
  if (connector !== undefined && typeof connect === "function")
    connector.connectToSentinel = (endpoint, options) => {
      const client = connect.call(connector, endpoint, { disconnectTimeout: graceMs, ...options });
      open.add(client);
      client.once("end", () => open.delete(client));
      return client;
    };
  return () => {
    for (const client of open) client.disconnect();
    open.clear();
  };
}
