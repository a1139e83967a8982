/**
 * The types between lockers, connections and client libraries.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import type { RedisOptions } from "ioredis";

import type { Clock, Instant } from "../clock/clock.ts";
import type { Cause } from "../support/cause.ts";
import type { Words } from "../table/words.ts";
import type { Reader } from "./reader.ts";
import { otherTrouble, type Trouble, TroubleError } from "./trouble.ts";

/**
 * An ioredis 5 or 6 client. holdfast duplicates it for every connection and never uses or changes the client itself.
 * A change of its `options` (`client.options.password = token`) applies from the next connection.
 */
export interface RedisClient {
  /** The options of the client, read again for every connection. */
  readonly options: object;
  /** Makes a client with the same options, and those given here. */
  duplicate(override?: object): unknown;
}

/**
 * A node reached through a client library other than ioredis. An adapter must not queue, resend or reconnect:
 * an acquire that executes after its sender gave up leaves an orphaned lock.
 */
export interface ClientAdapter {
  /** Address without credentials, for operators; two nodes must have different names. */
  readonly name: string;
  /** Prefix of every key on this node; default none. */
  readonly keyPrefix?: string | undefined;
  /** The name that the client gives every connection (CLIENT SETNAME); default `holdfast:<owner>`. */
  readonly connectionName?: string | undefined;
  /** Connects and authenticates, or rejects. */
  open(terms: SessionTerms): Promise<ClientSession>;
  /** The same client for another server, with the same options: needed in cluster mode, where the cluster names its servers. */
  at?(host: string, port: number): ClientAdapter;
}

/** What a session is opened with. */
export interface SessionTerms {
  /** The adapter calls this when the session ends by itself, and rejects the requests that have no answer. */
  readonly ended: (reason: string) => void;
  /** Aborts when the session, or the attempt to open it, is given up: the adapter destroys the connection at once. */
  readonly signal: AbortSignal;
  /** How long the adapter may take to connect, in ms. */
  readonly connectTimeoutMs: number;
  /** Whether many commands are written in one turn of the event loop, so that one write for all of them pays. */
  readonly isBusy?: boolean | undefined;
  /** Whether the connection must not keep the process alive, as after `unref()` of its socket. */
  readonly unref?: boolean | undefined;
}

/** One connection. */
export interface ClientSession {
  /** Writes a command now; resolves to the server's answer in the types of RESP 2, or rejects with the server's error. */
  send(args: readonly string[]): Promise<unknown>;
  /** Subscribes to a channel; a session that subscribes is sent no other command. */
  subscribe(channel: string, heard: (message: string) => void): Promise<void>;
}

/** Credentials for one connection. A field that is left out keeps its value from the options. */
export interface NodeCredentials {
  /** The user of the server (ACL). */
  readonly username?: string | undefined;
  /** The password of the server. */
  readonly password?: string | undefined;
  /** The user of the Sentinels. */
  readonly sentinelUsername?: string | undefined;
  /** The password of the Sentinels. */
  readonly sentinelPassword?: string | undefined;
}

/** ioredis options, read again for every connection. holdfast's own retries replace those of ioredis. */
export type RedisNodeOptions = RedisOptions & {
  /**
   * Called before every connection, for rotating passwords and tokens. If it fails, the node reports why, and the next dial calls it
   * again within 1 s. Default none.
   */
  readonly credentials?: (() => NodeCredentials | Promise<NodeCredentials>) | undefined;
};

/**
 * A URL (`redis://`, `rediss://`, `valkey://`, `valkeys://`, `redis+sentinel://`), ioredis options with an address or Sentinels, an ioredis client, or an adapter such as `nodeRedis(client)` from
 * `holdfast/node-redis`. Anything else throws a `ConfigError` that says how to wrap it.
 */
export type NodeInput = string | RedisNodeOptions | RedisClient | ClientAdapter;

/** An ioredis cluster client. holdfast only reads its addresses and options. */
export interface RedisClusterClient {
  /** True for the cluster clients of ioredis. */
  readonly isCluster: boolean;
  /** The options of the cluster client, with those of its connections in `redisOptions`. */
  readonly options: object;
}

/** An address of a cluster, in cluster mode. An adapter needs the method `at`. */
export type ClusterInput = NodeInput | RedisClusterClient;

export type Answered = (answer: unknown) => void;
/** `at` is when the answer was read. */
export type AnsweredAt = (answer: unknown, at: Instant) => void;
export type Failed = (error: unknown) => void;

export interface DialTerms extends SessionTerms {
  /** Also takes the error itself, whose code says more than its text. */
  readonly ended: (reason: unknown) => void;
  /** Ends the session like `ended`, because another server has become the right one. That is no failure, and needs no backoff. */
  readonly moved?: (reason: string) => void;
  /** The caller sends only queries until it has a reply, so `open` need not wait for the login (login.ts). */
  readonly beginsWithQueries?: boolean;
  /** The dial is a probe or a retry, and calls the user's function for credentials only if the last ones are refused (credentials.ts). */
  readonly reusesCredentials?: boolean;
  /** For an adapter, which has no clock of its own. */
  readonly clock?: Clock;
  /** The dialler says where it connects over TCP, so that a failure can be examined (diagnosis.ts). */
  readonly connectsTo?: (endpoint: Endpoint) => void;
  /** The two ends of its socket, in the words of CLIENT INFO. */
  readonly connected?: (ends: string) => void;
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Endpoint extends Address {
  readonly isTls: boolean;
  /** What else the client library gives its socket, such as a server name, a client certificate or a `lookup`. */
  readonly socketOptions?: object | undefined;
}

/**
 * What lies between a client and its server (M5).
 * - `fixed`: nothing, not even a host name. Such an address can't move without ending its connections.
 * - `direct`: no proxy and no NAT, as far as the client can tell.
 */
export type Route = "fixed" | "direct" | "forwarded";

/** Opens the sessions of a connection: an adapter, or ioredis, which can do more. */
export interface Dialler extends Omit<ClientAdapter, "at"> {
  open(terms: DialTerms): Promise<Session>;
  /** Whether one session can subscribe to several channels, and `unsubscribe` from each. */
  readonly sharesChannels?: boolean;
  /** Knocks without a socket, as the simulation must (M6). By default, the client knocks where `connectsTo` says. */
  readonly knock?: (terms: Omit<SessionTerms, "ended">) => Promise<Cause>;
  /** Set where no socket can show the route, as in the simulation. */
  readonly route?: Route;
  /** Set if Sentinels name the server. Sessions are then opened through this, and not by `open`. */
  readonly sentinels?: SentinelAccess | undefined;
}

/** What a client library contributes to sentinels.ts: the user's settings, and sessions to a given address. */
export interface SentinelAccess {
  readonly primaryName: string;
  /** As they are now. `discovers`: whether to ask the other Sentinels that the listed ones know. */
  settings(): { readonly listed: readonly Address[]; readonly discovers: boolean };
  /** Applies the user's map from announced addresses to reachable ones. */
  translated(address: Address): Address;
  /** The option that holds this map; default `natMap`. */
  readonly mapOption?: string;
  /** Sentinels and servers have their own credentials and TLS settings. */
  open(role: "sentinel" | "primary", address: Address, terms: DialTerms): Promise<Session>;
}

export interface Session extends ClientSession {
  /** `send` without a promise: see direct-socket.ts. */
  sendDirectly?(command: readonly Words[], answered: Answered, failed: Failed): void;
  unsubscribe?(channel: string): Promise<unknown>;
}

export function isAdapter(input: NodeInput): input is ClientAdapter {
  return typeof input === "object" && "open" in input && typeof input.open === "function";
}

/**
 * - `connecting`: the first dial is under way.
 * - `open`: a session is in use.
 * - `doubted`: the session has not replied since a quiet time or a freeze of this process, or a request has found it broken.
 * - `replacing`: the session is in use while its successor is being dialled.
 * - `reconnecting`: the session has ended, and no dial has failed since. Nothing shows yet that the server is unwell.
 * - `down`: the last dial has failed, or the server stopped replying on a session that was not doubted.
 * - `closed`: by `close`.
 */
export type ConnectionPhase =
  "connecting" | "open" | "doubted" | "replacing" | "reconnecting" | "down" | "closed";

export interface ConnectionEvents {
  /** A new session is open. Queries that are asked during this call share a round trip with its login. */
  greet?(greeting: Reader): void;
  /** The connection is authenticated, and the server has loaded its data. `greeting`: the one whose replies describe this session. */
  up(greeting?: Reader): void;
  /** The session has ended, or a dial has failed. The phase is `reconnecting` or `down` by then. */
  down(trouble: Trouble): void;
  /** A dial has failed, so the session that it was to replace goes on. */
  stays?(): void;
}

export interface ConnectionTimes extends Pick<SessionTerms, "connectTimeoutMs" | "isBusy" | "unref"> {
  /** After this time without a reply the connection is reset: a new one finds a healed network sooner than TCP does. */
  readonly silenceMs: number;
  /** For CLIENT SETNAME, unless the client names its connections. */
  readonly clientName?: string;
  /** Not shared with other lockers, since WAIT blocks its connection. */
  readonly isExclusive?: boolean;
  readonly isOfCluster?: boolean;
}

/** The connection ended after a request was sent: the server may have executed the request, or not. */
export class ConnectionEndedError extends TroubleError {
  override readonly name = "ConnectionEndedError";

  constructor(detail = "the connection ended before its answer") {
    super({ cause: "session-ended", detail });
  }
}

/** The abort reason of an orderly end: written commands may still arrive. */
export const SESSION_DONE: Error = new Error("the session is not needed any more");

/** The `lastError` of a connection before its first session. */
export const NOT_CONNECTED_YET: Trouble = otherTrouble("not connected yet");

/** How long `close` waits for outstanding replies. */
export const CLOSE_GRACE_MS = 100;
