/**
 * `holdfast/iovalkey`. Each connection is a duplicate of the user's client that never queues, resends or reconnects.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { warnOfSurplus } from "../../call-forms.ts";
import { ConfigError } from "../../errors.ts";
import type { ClientAdapter, Dialler, DialTerms, Session } from "../../redis/connection.ts";
import { madeFrom } from "../../redis/identity.ts";
import {
  addressOf,
  keptAlive,
  profile,
  reportEndpoint,
  type ServerOptions,
} from "../../redis/ioredis/client-options.ts";
import { resolvableHost } from "../../redis/address/name-lookups.ts";
import { type Route, sentinelAccess } from "../../redis/ioredis/sentinel-options.ts";
import { foundThrough, withServerName } from "../../redis/address/server-name.ts";
import { isIovalkeyClient, kindOf } from "../../options/node-input.ts";

/** The part of an iovalkey client that this adapter needs. */
export interface IovalkeyClient {
  /** Read again for every connection. */
  readonly options: object;
  /** Creates a client with these options overridden. */
  duplicate(override?: object): unknown;
}

interface IovalkeySession {
  readonly options: IovalkeyOptions;
  on(event: "error", listener: (error: Error) => void): unknown;
  on(event: "end" | "connect", listener: () => void): unknown;
  on(event: "message", listener: (channel: string, message: string) => void): unknown;
  connect(): Promise<void>;
  call(command: string, ...args: readonly string[]): Promise<unknown>;
  subscribe(channel: string): Promise<unknown>;
  unsubscribe(channel: string): Promise<unknown>;
  disconnect(): void;
  readonly stream?: { destroy(): unknown; unref?(): unknown } | undefined;
}

interface IovalkeyOptions extends ServerOptions {
  /** Whether to alternate between IPv4 and IPv6 after a failure. */
  readonly familyFallback?: { readonly enabled?: boolean } | null;
}

/**
 * Wraps an iovalkey client, connected or not, as a node for `createLocker`. Changes to `client.options`, such as a new password, apply from
 * the next connection. Throws `ConfigError` for any other value.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { iovalkey } from "holdfast/iovalkey";
 * import { Redis } from "iovalkey";
 *
 * const client = new Redis("redis://10.0.0.1:6379", { lazyConnect: true });
 * const locker = createLocker({ mode: "single", nodes: [iovalkey(client)] });
 * await locker.close();
 */
export function iovalkey(client: IovalkeyClient): ClientAdapter {
  warnOfSurplus("iovalkey", ["client"], arguments);
  if (!isIovalkeyClient(client))
    throw new ConfigError(`iovalkey must be given a client of iovalkey 0.4 or later, got ${kindOf(client)}`);
  return madeFrom([client], adapterTo(client, {}));
}

/** `address` points to another server of a cluster. */
function adapterTo(client: IovalkeyClient, address: object): ClientAdapter & Dialler {
  const options: IovalkeyOptions = { ...client.options, ...address };
  const { db } = options;
  let failed: { readonly host: string | undefined; readonly session: IovalkeySession } | undefined;
  const open = async (route: Route, terms: DialTerms): Promise<Session> => {
    const given: IovalkeyOptions = client.options;
    const target = { ...address, ...route(given) };
    const { host, family: givenFamily } = { ...given, ...target };
    const family =
      failed !== undefined && failed.host === host ? otherFamily(failed.session.options) : givenFamily;
    failed = undefined;
    await resolvableHost({ ...given, ...target, family }, terms.signal);
    const tls = foundThrough(given.tls, given.host);
    const overrides = {
      ...profile(terms.connectTimeoutMs),
      ...keptAlive(given),
      db,
      ...target,
      family,
      ...withServerName({ ...given, tls, ...target }),
    };
    const session = client.duplicate(overrides) as IovalkeySession;
    reportEndpoint(session.options, terms);
    failed = { host, session };
    const opened = await connected(session, terms);
    failed = undefined;
    return opened;
  };
  return {
    name: addressOf(options),
    keyPrefix: options.keyPrefix,
    sharesChannels: true,
    sentinels: sentinelAccess(() => client.options, open),
    at: (host, port) => adapterTo(client, { host, port, path: undefined }),
    get connectionName() {
      return (client.options as IovalkeyOptions).connectionName || undefined;
    },
    open: (terms: DialTerms) => open(() => ({}), terms),
  };
}

async function connected(session: IovalkeySession, { ended, signal, unref }: DialTerms): Promise<Session> {
  session.on("error", (error) => ended(error));
  session.on("end", () => ended("the connection was closed"));
  session.on("connect", () => signal.aborted && end(session));
  signal.addEventListener("abort", () => end(session), { once: true });
  await session.connect();
  if (unref === true) session.stream?.unref?.();
  const channels = new Map<string, (message: string) => void>();
  session.on("message", (channel, message) => channels.get(channel)?.(message));
  return {
    send: ([command = "", ...args]) => session.call(command, ...args),
    subscribe: async (channel, heard) => {
      channels.set(channel, heard);
      await session.subscribe(channel);
    },
    unsubscribe: async (channel) => channels.delete(channel) && session.unsubscribe(channel),
  };
}

/** A new client would otherwise always start with the same IP family. */
function otherFamily({ family, familyFallback }: IovalkeyOptions): number | undefined {
  if (familyFallback?.enabled !== true) return family;
  return family === 6 ? 4 : 6;
}

/** Destroys the socket too: a hung server never completes a graceful close. */
function end(session: IovalkeySession): void {
  session.disconnect();
  session.stream?.destroy();
}
