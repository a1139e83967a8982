/**
 * The contract of a connection to one Redis server: when the connection is dialled again, and when a silent one is given up. Every client
 * library behind it must send nothing twice, and queue nothing while there is no connection.
 */
import type { RedisOptions } from "ioredis";

import type { Instant } from "../clock/clock.ts";
import type { Wire } from "../node/wire.ts";

/**
 * A client of ioredis 5 or 6 as far as this library needs it. The client is duplicated for every connection, never used or changed. A change
 * of its `options` (`client.options.password = token`) counts from the next connection.
 */
export interface RedisClient {
  /** The options of the client, read again for every connection. */
  readonly options: object;
  /** Makes a client with the same options, and those given here. */
  duplicate(override?: object): unknown;
}

/**
 * A node reached by another client library than ioredis. The adapter opens sessions and does nothing by itself: it queues nothing, sends
 * nothing twice and does not connect again, since an acquire that is executed long after its sender gave up is a lock that no client knows of.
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

/** Options of ioredis, read again for every connection: a change counts from the next one. This library's own retries replace ioredis's. */
export type RedisNodeOptions = RedisOptions & {
  /**
   * Called before every connection, for passwords and tokens that change. If the function throws, rejects or returns something else, the node stays
   * unconnected and reports why; the next attempt, after 1 s at the latest, calls the function again. Default none.
   */
  readonly credentials?: (() => NodeCredentials | Promise<NodeCredentials>) | undefined;
};

/**
 * A node: a URL (`redis://`, `rediss://`), ioredis options with the address of the server, an ioredis client, of which duplicates are used, or an
 * adapter to another client library (`nodeRedis` of `holdfast/node-redis`, `iovalkey` of `holdfast/iovalkey`). Anything else is refused with a
 * `ConfigError` that says how to wrap it.
 */
export type NodeInput = string | RedisNodeOptions | RedisClient | ClientAdapter;

/**
 * A cluster client of ioredis as far as this library needs it: the client's addresses and options are read, and the client is never used or
 * changed.
 */
export interface RedisClusterClient {
  /** True for the cluster clients of ioredis. */
  readonly isCluster: boolean;
  /** The options of the cluster client, with those of its connections in `redisOptions`. */
  readonly options: object;
}

/** An address of a cluster, in cluster mode. An adapter needs the method `at`. */
export type ClusterInput = NodeInput | RedisClusterClient;

/** What is called with the answer to a command, and with the error in its place. */
export type Answered = (answer: unknown) => void;
export type Failed = (error: unknown) => void;

/** Opens the sessions of a connection: an adapter, or ioredis, which can do more. */
export interface Dialler extends Omit<ClientAdapter, "at"> {
  open(terms: SessionTerms): Promise<Session>;
  /** Runs `dial`, now or when the process has time for it. Without this, all begin at once. */
  inTurn?(dial: () => void): void;
  /** Why a dial would not reach the server now, where another one has just shown that. */
  readonly loss?: string | undefined;
}

export interface Session extends ClientSession {
  /**
   * Writes a script call now as it is encoded, without a promise: calls exactly one of `answered` and `failed`, never synchronously. Without this, the
   * call is sent by its arguments.
   */
  sendScript?(
    command: "EVAL" | "EVALSHA",
    script: string,
    call: Wire,
    answered: Answered,
    failed: Failed,
  ): void;
  /** Ends the subscription to one of several channels. Without this, a session has one channel for as long as it lives. */
  unsubscribe?(channel: string): Promise<void>;
}

export function isAdapter(input: NodeInput): input is ClientAdapter {
  return typeof input === "object" && "open" in input && typeof input.open === "function";
}

export interface ConnectionEvents {
  /** The connection is authenticated, and the server has loaded its data. */
  up(): void;
  /** The connection is not usable any more, or still not usable; `detail` says why. */
  down(detail: string): void;
}

export interface ConnectionTimes extends Pick<SessionTerms, "connectTimeoutMs" | "isBusy" | "unref"> {
  /** A connection without any answer for so long is reset, so that the next one finds a healed network at once. */
  readonly silenceMs: number;
  /** The name of connections on the server (CLIENT SETNAME), unless their client names them itself; default none. */
  readonly clientName?: string;
  /** Uniform in [0, 1): spreads the dials of clients that lost a server together. */
  readonly chance: () => number;
}

/** The connection ended after a request was sent: the server may have executed the request, or not. */
export class ConnectionEndedError extends Error {
  override readonly name = "ConnectionEndedError";

  constructor() {
    super("the connection ended before its answer");
  }
}

/** A server of a cluster refused a whole call, since the keys are not with it now: the server has executed nothing of the call. */
export class NotServedError extends Error {
  override readonly name = "NotServedError";
}

/** Why a session ended that nobody needs any more: commands that were written may still arrive. */
export const SESSION_DONE: Error = new Error("the session is not needed any more");

export interface Script {
  readonly lua: string;
  readonly sha: string;
}

/** The `lastError` of a connection before its first session. */
export const NOT_CONNECTED_YET = "not connected yet";

export interface Connection {
  /** Address without credentials, for people. */
  readonly name: string;
  /** The prefix of the client's keys, which the lock keys get, too. */
  readonly keyPrefix: string;
  readonly isReady: boolean;
  /** A hint: a question has had no answer for a suspiciously long time. */
  readonly isSilent: boolean;
  /** See `LockNode`. */
  readonly heardAt: Instant;
  readonly lastError: string;
  /** The number of the present session: another number is another session, maybe with another server. */
  readonly session: number;
  /** Begins to connect, and tries until the connection is closed. */
  open(): void;
  /**
   * Dials soon, with the name resolved anew, until a session is open: the server answers, but a new session may reach a better server, or be
   * let in. The present session serves until then. A call while a dial is under way does nothing.
   */
  redial(reason: string): void;
  /**
   * Runs a script: by its digest, and by its text where the server does not have it (after a restart or SCRIPT FLUSH). Such a server has executed
   * nothing, so the second call repeats nothing. Writes now, without a promise; calls exactly one of `answered` and `failed`, never synchronously.
   */
  run(script: Script, call: Wire, answered: Answered, failed: Failed): void;
  /** Writes one command now; rejects with the server's error, or with a `ConnectionEndedError`. */
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
  /** Waits up to `CLOSE_GRACE_MS` for outstanding answers, then ends the connection for good. */
  close(): Promise<void>;
}

export interface ListenerEvents {
  /** A message on the channel. */
  readonly heard: (message: string) => void;
  /** The subscription began, for the first time or again: earlier messages were missed. */
  readonly ready: () => void;
}

/** The subscription to one channel, on a connection of its own. Opened at once; connects again by itself until it is closed. */
export interface Listener {
  readonly isListening: boolean;
  /** Connects anew: another connection found the server silent, and a dead subscription never notices its own end. */
  renew(): void;
  close(): Promise<void>;
}

/** How long an ending connection may take, in ms: to get its outstanding answers, and to close its socket. */
export const CLOSE_GRACE_MS = 100;

/** Whether an error says that the server lets nobody in, or not this client. */
export function refusesEntry(message: string): boolean {
  return /^(NOAUTH|WRONGPASS|DENIED)\b|^ERR max number of clients/.test(message);
}

/** Whether the client's user lacks a right. Scripts of Redis before 7.2, and those of later versions and of Valkey, have other words for it. */
export function lacksRight(message: string): boolean {
  return /\bNOPERM\b|user executing the script can't|ACL failure in script/.test(message);
}

/** Whether an error is about the server's role or the client's rights, so that another connection may be granted the same request. */
export function isMendedByRedial(message: string): boolean {
  return (
    refusesEntry(message) ||
    lacksRight(message) ||
    /^(READONLY|LOADING|MASTERDOWN|CLUSTERDOWN|MOVED)\b/.test(message)
  );
}
