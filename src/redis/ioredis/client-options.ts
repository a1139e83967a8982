/**
 * What the options of ioredis and of its fork iovalkey have in common.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */
import type { ConnectionOptions } from "node:tls";

import type { RedisOptions } from "ioredis";

import type { DialTerms } from "../connection.ts";
import { KEEP_ALIVE_MS } from "../session/sockets.ts";

export type ServerOptions = { readonly [Name in keyof RedisOptions]?: RedisOptions[Name] | undefined };

/** The address without credentials. */
export function addressOf({ sentinels, name, path, host, port, db }: ServerOptions): string {
  const address = sentinels ? `sentinel:${name ?? "?"}` : (path ?? `${host ?? "localhost"}:${port ?? 6379}`);
  return db ? `${address}/${db}` : address;
}

/** Tells the connection where these options lead, unless that is a Unix socket or a `Connector`. */
export function reportEndpoint({ host, port, path, tls, Connector }: ServerOptions, terms: DialTerms): void {
  if (path || Connector) return;
  const secure = tlsOptionsIn(tls);
  // ioredis lets `tls` override both.
  const address = { host: secure?.host ?? host ?? "localhost", port: Number(secure?.port ?? port ?? 6379) };
  terms.connectsTo?.({ ...address, isTls: Boolean(tls), socketOptions: secure });
}

/** `tls` can also be the name of a profile. */
export function tlsOptionsIn(tls: ServerOptions["tls"]): ConnectionOptions | undefined {
  return typeof tls === "object" ? tls : undefined;
}

/** With 0, the default of ioredis 5 and iovalkey, the first probe would come after two hours. */
export function keptAlive({ keepAlive }: ServerOptions): RedisOptions {
  return keepAlive === undefined || keepAlive === 0 ? { keepAlive: KEEP_ALIVE_MS } : {};
}

/** Turns off retries and queues: by default, ioredis resends a timed-out SET after a reconnect. TLS and passwords stay. */
export function profile(connectTimeout: number): RedisOptions {
  return {
    lazyConnect: true,
    connectTimeout,
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
    autoResubscribe: false,
    enableAutoPipelining: false,
    // The connection itself checks whether a server still loads its data.
    enableReadyCheck: false,
    commandTimeout: undefined,
    socketTimeout: undefined,
    reconnectOnError: null,
    retryStrategy: () => null,
    disconnectTimeout: 0,
    stringNumbers: false,
    readOnly: false,
    monitor: false,
    keyPrefix: "",
    // ioredis 6 would prepare them on every connection, which a server or its ACL may refuse.
    himportFieldsets: undefined,
    // A handoff would lead the connection to another server, unseen by the guard.
    maintNotifications: "disabled",
  };
}
