/**
 * `holdfast/node-redis`. Each connection is a duplicate of the user's client that never queues or reconnects.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { warnOfSurplus } from "../../call-forms.ts";
import { syncResult } from "../../support/callbacks.ts";
import type { Clock } from "../../clock/clock.ts";
import { afterMicrotasks } from "../../clock/machine-clocks.ts";
import { ConfigError } from "../../errors.ts";
import type { ClientAdapter, Dialler, DialTerms, SentinelAccess, Session } from "../../redis/connection.ts";
import { addressOf } from "../../redis/ioredis/client-options.ts";
import { madeFrom } from "../../redis/identity.ts";
import { type Login, sendLogin } from "../../redis/session/login.ts";
import { Credentials } from "../../redis/session/credentials.ts";
import { resolvable } from "../../redis/address/name-lookups.ts";
import { firstNameIn, naming } from "../../redis/address/server-name.ts";
import { type Address, mapped } from "../../redis/address/address-map.ts";
import { foreignKind, isNodeRedisClient, isNodeRedisCluster, kindOf } from "../../options/node-input.ts";

/** The part of a node-redis client that this adapter needs. */
export interface NodeRedisClient {
  /** Read again for every connection. */
  readonly options?: NodeRedisOptions | undefined;
  /** Creates a client with these options overridden. */
  duplicate(overrides?: object): NodeRedisSession;
}

interface NodeRedisOptions {
  readonly url?: string | undefined;
  readonly database?: number | undefined;
  readonly socket?: object | undefined;
  readonly keyPrefix?: string | Buffer | undefined;
  readonly name?: string | undefined;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  readonly credentialsProvider?: unknown;
}

interface NodeRedisSession {
  on(event: "error" | "end" | "connect", listener: (error?: Error) => void): unknown;
  connect(): Promise<unknown>;
  sendCommand(args: readonly string[]): Promise<unknown>;
  subscribe(channel: string, listener: (message: string) => void): Promise<void>;
  unsubscribe?(channel: string): Promise<void>;
  unref(): void;
  destroy(): void;
}

/**
 * Wraps a node-redis 5 or 6 client, connected or not, as a node for `createLocker`. Changed credentials apply from the next connection. A
 * `credentialsProvider` and the connection together may take twice `connectTimeoutMs`. Throws `ConfigError` for any other value, including
 * pools, clusters and Sentinel clients, which have their own functions.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { nodeRedis } from "holdfast/node-redis";
 * import { createClient } from "redis";
 *
 * const client = createClient({ url: "redis://10.0.0.1:6379" });
 * const locker = createLocker({ mode: "single", nodes: [nodeRedis(client)] });
 * await locker.close();
 */
export function nodeRedis(client: NodeRedisClient): ClientAdapter {
  warnOfSurplus("nodeRedis", ["client"], arguments);
  checkClient(client);
  return madeFrom([client], adapterTo(client, {}));
}

/** The part of a node-redis cluster client that this adapter reads. */
export interface NodeRedisCluster {
  /** What `createCluster` was given. */
  readonly _options: object;
}

interface NodeRedisClusterOptions {
  readonly rootNodes: readonly NodeRedisOptions[];
  readonly defaults?: NodeRedisOptions | undefined;
  readonly keyPrefix?: string | Buffer | undefined;
  readonly nodeAddressMap?: unknown;
}

/**
 * Returns the `nodes` for cluster mode from a node-redis 5 or 6 cluster client, connected or not. Its root nodes, `defaults`, `keyPrefix`
 * and `nodeAddressMap` are read once, so rotating passwords need a `credentialsProvider` in `defaults`. Pass `createClient` from the same
 * package. Throws `ConfigError` for other values.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { nodeRedisCluster } from "holdfast/node-redis";
 * import { createClient, createCluster } from "redis";
 *
 * const cluster = createCluster({ rootNodes: [{ url: "redis://10.0.0.1:6379" }] });
 * const locker = createLocker({ mode: "cluster", nodes: nodeRedisCluster(cluster, createClient) });
 * await locker.close();
 */
export function nodeRedisCluster(
  cluster: NodeRedisCluster,
  createClient: (options: object) => NodeRedisClient,
): readonly ClientAdapter[] {
  warnOfSurplus("nodeRedisCluster", ["cluster", "createClient"], arguments);
  if (!isNodeRedisCluster(cluster))
    throw new ConfigError(
      `nodeRedisCluster must be given a cluster client of node-redis 5 or 6 (createCluster), got ${kindOf(cluster)}`,
    );
  if (typeof createClient !== "function")
    throw new ConfigError(
      `nodeRedisCluster must be given createClient of the same package, got ${kindOf(createClient)}`,
    );
  const { rootNodes, defaults, keyPrefix, nodeAddressMap } = cluster._options as NodeRedisClusterOptions;
  return rootNodes.map((root) => {
    const socket = { ...defaults?.socket, ...root.socket };
    const client = createdBy(createClient, { ...defaults, ...root, keyPrefix, socket });
    return madeFrom(
      [cluster],
      adapterTo(client, {}, (named) => mapped(named, nodeAddressMap, "nodeAddressMap")),
    );
  });
}

/** The options of node-redis's `createSentinel` that this adapter reads. */
export interface NodeRedisSentinelOptions {
  /** The name under which the Sentinels monitor the primary. */
  readonly name: string;
  /** At least one Sentinel. */
  readonly sentinelRootNodes: readonly Address[];
  /** The options of connections to the primary; default none. */
  readonly nodeClientOptions?: object | undefined;
  /** The options of connections to the Sentinels; default none. */
  readonly sentinelClientOptions?: object | undefined;
  /** Translates announced addresses, as an object or a function; default none. */
  readonly nodeAddressMap?: unknown;
  /** Prepended to every key; default none. */
  readonly keyPrefix?: string | Buffer | undefined;
}

/**
 * Returns the node for a primary behind Sentinel, from the options that you give to `createSentinel` of node-redis 5 or 6. Pass
 * `createClient` from the same package. Throws `ConfigError` for other values.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { nodeRedisSentinel } from "holdfast/node-redis";
 * import { createClient } from "redis";
 *
 * const options = { name: "locks", sentinelRootNodes: [{ host: "10.2.0.1", port: 26379 }] };
 * const locker = createLocker({ mode: "single", restartGuard: "strict", nodes: [nodeRedisSentinel(options, createClient)] });
 * await locker.close();
 */
export function nodeRedisSentinel(
  options: NodeRedisSentinelOptions,
  createClient: (options: object) => NodeRedisClient,
): ClientAdapter {
  warnOfSurplus("nodeRedisSentinel", ["options", "createClient"], arguments);
  checkSentinelOptions(options);
  if (typeof createClient !== "function")
    throw new ConfigError(
      `nodeRedisSentinel must be given createClient of the same package, got ${kindOf(createClient)}`,
    );
  const { name, sentinelRootNodes, nodeClientOptions, sentinelClientOptions, nodeAddressMap } = options;
  const clients = {
    primary: createdBy(createClient, { keyPrefix: options.keyPrefix, ...nodeClientOptions }),
    sentinel: createdBy(createClient, { ...sentinelClientOptions }),
  };
  const sentinelHosts = sentinelRootNodes.map(({ host }) => host);
  const sentinels: SentinelAccess = {
    primaryName: name,
    settings: () => ({ listed: sentinelRootNodes, discovers: true }),
    translated: ({ host, port }) => mapped({ host, port }, nodeAddressMap, "nodeAddressMap"),
    mapOption: "nodeAddressMap",
    open: (role, { host, port }, terms) =>
      adapterTo(clients[role], { host, port }, undefined, sentinelHosts).open(terms),
  };
  const { keyPrefix, connectionName, sharesChannels } = adapterTo(clients.primary, {});
  const db = clients.primary.options?.database;
  const adapter: ClientAdapter & Dialler = {
    name: addressOf({ sentinels: [], name, db }),
    keyPrefix,
    connectionName,
    sharesChannels: sharesChannels === true,
    sentinels,
    open: () => Promise.reject(new Error("this node is reached through its Sentinels")),
  };
  return madeFrom([options, createClient], adapter);
}

function checkSentinelOptions(options: NodeRedisSentinelOptions): void {
  const { name, sentinelRootNodes: roots }: Partial<NodeRedisSentinelOptions> = { ...options };
  const isAddress = (root?: Partial<Address>) =>
    typeof root?.host === "string" && Number.isInteger(root.port);
  if (
    typeof name === "string" &&
    name !== "" &&
    Array.isArray(roots) &&
    roots.length > 0 &&
    roots.every(isAddress)
  )
    return;
  throw new ConfigError(
    `nodeRedisSentinel must be given the options of createSentinel, with a name and sentinelRootNodes: [{ host, port }], got ${kindOf(options)}`,
  );
}

function createdBy(createClient: (options: object) => NodeRedisClient, options: object): NodeRedisClient {
  const client = createClient(options);
  syncResult(client);
  checkClient(client);
  return client;
}

/** `address` points to another server of a cluster; `reached` maps announced addresses to reachable ones. */
function adapterTo(
  client: NodeRedisClient,
  address: Partial<Address>,
  reached: (named: Address) => Address = (named) => named,
  sentinelHosts: readonly string[] = [],
): ClientAdapter & Dialler {
  const given = { ...client.options };
  const foundThrough = firstNameIn([...sentinelHosts, hostIn(given.url, { ...given.socket })]);
  // An explicit RESP 2 makes node-redis 5 send HELLO, which Redis 5 lacks.
  const RESP = defaultsToResp3(client) ? 2 : undefined;
  const connect = async (login: Login | undefined, terms: DialTerms): Promise<Session> => {
    const { signal, connectTimeoutMs } = terms;
    const socket: SocketOptions = socketAt(client.options?.socket, address);
    const host = hostIn(client.options?.url, socket);
    if (socket.path === undefined && socket.lookup === undefined)
      await resolvable({ host, family: socket.family }, signal);
    signal.throwIfAborted();
    const socketOptions = { ...socket, ...tlsNameFor(socket, host, foundThrough) };
    if (socket.path === undefined)
      terms.connectsTo?.({
        host: host ?? "localhost",
        port: socket.port ?? 6379,
        isTls: socket.tls === true,
        socketOptions,
      });
    const session = client.duplicate({
      ...OVERRIDES,
      RESP,
      ...changedSince(given, client.options ?? {}),
      ...(login !== undefined && WITHOUT_LOGIN),
      // `socketTimeout` would close idle connections. The signal destroys a socket that is still connecting.
      socket: {
        ...socketOptions,
        connectTimeout: connectTimeoutMs,
        signal,
        socketTimeout: undefined,
        reconnectStrategy: false,
      },
    });
    return connected(session, login ?? {}, terms);
  };
  return {
    name: nameOf(given, socketAt(given.socket, address)),
    keyPrefix: given.keyPrefix?.toString(),
    sharesChannels: true,
    at: (host, port) => adapterTo(client, reached({ host, port }), reached),
    get connectionName() {
      return client.options?.name || undefined;
    },
    open: (terms: DialTerms) => {
      const options = { ...client.options, ...changedSince(given, client.options ?? {}) };
      return withLogin(options, terms, connect);
    },
  };
}

function tlsNameFor(socket: SocketOptions, host = "localhost", foundThrough?: string): object {
  return socket.tls === true && socket.path === undefined ? naming({ foundThrough, ...socket }, host) : {};
}

async function connected(
  session: NodeRedisSession,
  login: Login,
  { ended, signal, unref }: DialTerms,
): Promise<Session> {
  syncResult(session);
  session.on("error", (error) => ended(error));
  session.on("end", () => ended("the connection ended"));
  // A client destroyed while connecting would keep its socket.
  session.on("connect", () => signal.aborted && end(session));
  signal.addEventListener("abort", () => end(session), { once: true });
  const send = promptSender(session);
  await session.connect();
  if (unref === true) session.unref();
  return {
    send: sendLogin(send, login, ended),
    subscribe: (channel, listener) => session.subscribe(channel, listener),
    unsubscribe: async (channel) => session.unsubscribe?.(channel),
  };
}

/** What node-redis uses to move a client to another socket. Versions before 5.11 lack some of it. */
interface Internals {
  _getQueue?(): { commandsToWrite?(): Iterable<unknown> };
  _ejectSocket?(): { write?(commands: Iterable<unknown>): void };
  _insertSocket?(socket: object): void;
}

/**
 * node-redis writes at the end of the event loop's turn. That is after a busy program's next step, so a quorum would refuse the request as
 * late. It has no public way to flush, so this makes its own write sooner. The commands still pass through its queue, in order.
 */
function promptSender(session: NodeRedisSession & Internals): Session["send"] {
  const queue = session._insertSocket && session._getQueue?.();
  const socket = queue && session._ejectSocket?.();
  if (socket !== undefined) session._insertSocket?.(socket);
  let isPlanned = false;
  const write = (): void => {
    isPlanned = false;
    if (queue?.commandsToWrite !== undefined) socket?.write?.(queue.commandsToWrite());
  };
  return (args) => {
    if (!isPlanned) afterMicrotasks(write);
    isPlanned = true;
    return session.sendCommand(args);
  };
}

/** Disables queueing, and every option that needs RESP 3: node-redis rejects those in a RESP 2 duplicate. */
const OVERRIDES: object = {
  disableOfflineQueue: true,
  pingInterval: undefined,
  commandsQueueMaxLength: undefined,
  maintNotifications: "disabled",
  clientSideCache: undefined,
  emitInvalidate: undefined,
  commandOptions: undefined,
  // Its replies would cost each connection a round trip.
  disableClientInfo: true,
};

/** Makes a client ready as soon as its socket is. */
const WITHOUT_LOGIN: NodeRedisOptions = {
  username: undefined,
  password: undefined,
  credentialsProvider: undefined,
  database: undefined,
  name: undefined,
};

interface CredentialsProvider {
  readonly type: string;
  credentials(): Promise<Pick<Login, "username" | "password">>;
}

/** By provider, which the adapters of a cluster or of Sentinels share, and by clock: lockers in Cloudflare Workers may share no promise. */
const provided = new WeakMap<CredentialsProvider, WeakMap<Clock, Credentials<Login>>>();

function credentialsOf(provider: CredentialsProvider, clock: Clock): Credentials<Login> {
  const byClock = provided.get(provider) ?? new WeakMap<Clock, Credentials<Login>>();
  const credentials =
    byClock.get(clock) ?? new Credentials(async () => ({ ...(await provider.credentials()) }), clock);
  provided.set(provider, byClock.set(clock, credentials));
  return credentials;
}

/** Connects without a `Login` for a streaming provider: only node-redis itself can log in again whenever that has new credentials. */
async function withLogin(
  options: NodeRedisOptions,
  terms: DialTerms,
  connect: (login: Login | undefined, terms: DialTerms) => Promise<Session>,
): Promise<Session> {
  const provider = options.credentialsProvider as CredentialsProvider | undefined;
  const isStreaming = provider && provider.type !== "async-credentials-provider";
  if (isStreaming || terms.beginsWithQueries !== true) return connect(undefined, terms);
  const logIn = ({ username, password }: Login, own: DialTerms) =>
    connect({ username, password, db: options.database, name: options.name }, own);
  if (!provider) return logIn(options, terms);
  // node-redis makes a provider from the password in a URL, which costs nothing to ask.
  if (terms.clock === undefined || options.password) return logIn(await provider.credentials(), terms);
  return credentialsOf(provider, terms.clock).open(terms, logIn);
}

/** True for node-redis 6. `emitInvalidate` needs RESP 3; early versions of 5 don't know the option, and accept it with any protocol. */
function defaultsToResp3(client: NodeRedisClient): boolean {
  return acceptsInvalidations(client, undefined) && !acceptsInvalidations(client, 2);
}

function acceptsInvalidations(client: NodeRedisClient, RESP: 2 | undefined): boolean {
  try {
    client.duplicate({ ...OVERRIDES, RESP, emitInvalidate: true });
    return true;
  } catch {
    return false;
  }
}

interface SocketOptions {
  readonly host?: string;
  readonly port?: number;
  readonly path?: string;
  readonly family?: unknown;
  readonly lookup?: unknown;
  readonly tls?: boolean;
}

/** Omits `path` for another server: node-redis treats even `path: undefined` as a Unix socket. */
function socketAt(given: object | undefined, address: Partial<Address>): SocketOptions {
  if (address.host === undefined) return { ...given };
  const { path: _, ...others }: SocketOptions = { ...given };
  return { ...others, ...address };
}

function hostIn(url: string | undefined, { host }: SocketOptions): string | undefined {
  return host ?? (url === undefined ? undefined : new URL(url).hostname);
}

function checkClient(client: unknown): void {
  if (isNodeRedisClient(client)) return;
  const hint = foreignKind(client)?.forNodeRedis;
  throw new ConfigError(
    `nodeRedis must be given a client of node-redis 5 or 6 (createClient), got ${kindOf(client)}${hint === undefined ? "" : `: ${hint}`}`,
  );
}

/** Drops the URL and the provider derived from the old password, which would override changed credentials in a duplicate. */
function changedSince(given: NodeRedisOptions, now: NodeRedisOptions): object {
  const isRenamed = given.username !== now.username || given.password !== now.password;
  const isProvided = given.credentialsProvider !== now.credentialsProvider;
  return { url: undefined, ...(isRenamed && !isProvided ? { credentialsProvider: undefined } : {}) };
}

function end(session: NodeRedisSession): void {
  try {
    session.destroy();
  } catch {
    // Already destroyed.
  }
}

function nameOf({ url, database }: NodeRedisOptions, socket: SocketOptions): string {
  const port = socket.port ?? ((url && new URL(url).port) || 6379);
  const address = socket.path ?? `${hostIn(url, socket) ?? "localhost"}:${port}`;
  return database ? `${address}/${database}` : address;
}
