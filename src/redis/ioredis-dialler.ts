/**
 * Sessions over ioredis, each with a client of its own, in a profile under which nothing is sent twice or late: no offline queue, no
 * resending, no retries inside the client. (With ioredis's defaults a SET that timed out is sent again after a reconnect, and
 * executes.) Every session reads the user's options again: a changed password counts from the next session. This file knows commands and
 * sockets, nothing of locks.
 */
import { Socket } from "node:net";

import type { Redis, RedisOptions } from "ioredis";

import { syncResult } from "../callbacks.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { patiently } from "../clock/patiently.ts";
import { ConfigError } from "../errors.ts";
import { argumentsOf, commandOf, scriptCommand, type Wire } from "../node/wire.ts";
import { messageOf } from "../text.ts";
import { addressOf, profile } from "./client-options.ts";
import {
  type Answered,
  type ClientAdapter,
  CLOSE_GRACE_MS,
  ConnectionEndedError,
  type Dialler,
  type Failed,
  type NodeCredentials,
  type NodeInput,
  type RedisClient,
  type RedisNodeOptions,
  type Session,
  SESSION_DONE,
  type SessionTerms,
} from "./connection.ts";
import { dialInTurn } from "./dial-turns.ts";
import { DirectLine } from "./direct-line.ts";
import { ioredis } from "./ioredis.ts";
import { lossOf, noteLost, noteReached } from "./lost-servers.ts";
import { escapedUrl } from "./redis-url.ts";
import { endingSentinels, SentinelTurns } from "./sentinels.ts";

/** A node that is no adapter. */
export type IoredisInput = Exclude<NodeInput, ClientAdapter>;

/** A credentials function may be slower than a dial. Dials share one call of the function for so long; then it is called again. */
const CREDENTIALS_MS = 30_000;

export class IoredisDialler implements Dialler {
  readonly name: string;
  readonly keyPrefix: string;
  readonly #input: Exclude<IoredisInput, string>;
  readonly #clock: Clock;
  /** Kept from the start: a lock's database does not change with the options. */
  readonly #db: number | undefined;
  readonly #turns = new SentinelTurns();
  #asked: { readonly at: Instant; readonly answer: Promise<NodeCredentials> } | undefined;

  constructor(given: IoredisInput, clock: Clock) {
    const input = typeof given === "string" ? optionsIn(given) : given;
    this.#input = input;
    this.#clock = clock;
    const { options } = real(createClient(input, { ...profile(0), ...RESP_2 }));
    this.#db = options.db;
    this.name = addressOf(options);
    this.keyPrefix = prefixOf(input);
  }

  get connectionName(): string | undefined {
    return textIn(this.#input, "connectionName");
  }

  inTurn(dial: () => void): void {
    dialInTurn(this.#clock, dial);
  }

  get loss(): string | undefined {
    const address = this.#plainAddress;
    return address === undefined ? undefined : lossOf(address, this);
  }

  /** What a socket needs to know; undefined where something else than these options decides which server it reaches. */
  get #plainAddress(): string | undefined {
    const { host, port, path, family, sentinels, Connector } = optionsOf(this.#input);
    // ioredis itself says null where there is none.
    return (sentinels ?? Connector ?? undefined) === undefined
      ? JSON.stringify([path ?? host, port, family])
      : undefined;
  }

  async open(terms: SessionTerms): Promise<Session> {
    const { signal, connectTimeoutMs, unref } = terms;
    const address = this.#plainAddress;
    const credentials = await this.#credentials(signal);
    signal.throwIfAborted();
    const sentinels = await this.#turns.lookedUp(optionsOf(this.#input), signal);
    const redis = createClient(this.#input, {
      ...credentials,
      ...(sentinels && { sentinels }),
      ...profile(connectTimeoutMs),
      // It would count the time in which this process stood still. Sentinels are dialled by clients of their own.
      ...(sentinels === undefined && { connectTimeout: 0 }),
      ...RESP_2,
      db: this.#db,
    });
    this.#turns.ask(redis);
    const endSentinels = endingSentinels(redis, CLOSE_GRACE_MS);
    const over = (): void => {
      endSentinels();
      cut(redis, signal.reason);
    };
    signal.addEventListener("abort", over, { once: true });
    const session = new IoredisSession(redis, terms);
    const patience = patiently(this.#clock, connectTimeoutMs, () => terms.ended("connect ETIMEDOUT"));
    // Any other error may be about these options alone, a wrong certificate for example.
    const missed = (error: unknown): void => {
      if (
        address !== undefined &&
        (error as Partial<NodeJS.ErrnoException> | undefined)?.code === "ECONNREFUSED"
      )
        noteLost(address, this, messageOf(error));
    };
    redis.once("error", missed);
    // A Connector may deliver its socket after the session was given up.
    redis.on("connect", () => {
      patience.cancel();
      redis.off("error", missed);
      if (address !== undefined) noteReached(address);
      if (signal.aborted) over();
    });
    await redis.connect().finally(() => patience.cancel());
    if (unref === true) socketOf(redis)?.unref();
    return session;
  }

  async #credentials(signal: AbortSignal): Promise<NodeCredentials> {
    if (isClient(this.#input)) return {};
    const { credentials } = this.#input;
    if (credentials === undefined) return {};
    const at = this.#clock.coarseNow();
    if (this.#asked === undefined || at - this.#asked.at > CREDENTIALS_MS)
      this.#asked = { at, answer: given(credentials) };
    const { answer } = this.#asked;
    try {
      return await answer;
    } finally {
      // An answer that comes between two dials is kept for the next one.
      if (!signal.aborted && this.#asked?.answer === answer) this.#asked = undefined;
    }
  }
}

class IoredisSession implements Session {
  readonly #redis: Redis;
  readonly #isBusy: boolean;
  /** The first error of the client itself. */
  #refusal: string | undefined;
  /** How many commands the client has to answer. */
  #open = 0;
  /** Whether the server has answered a command, and so the login before it. */
  #isLoggedIn = false;
  #ownLine: DirectLine | undefined;

  /**
   * The session ends at any error or end of its client. ioredis itself ignores some errors (after a failed SELECT it uses another database)
   * and waits for the server after the others.
   */
  constructor(redis: Redis, { ended, isBusy = false }: SessionTerms) {
    this.#redis = redis;
    this.#isBusy = isBusy;
    redis.on("error", (error: unknown) => {
      this.#refusal ??= messageOf(error);
      ended(this.#refusal);
    });
    redis.on("end", () => ended("the connection was closed"));
  }

  /** Takes the place of the client's queue once that is empty; undefined before. */
  get #direct(): DirectLine | undefined {
    if (this.#ownLine === undefined && this.#isLoggedIn && this.#open === 0) {
      const socket = socketOf(this.#redis);
      if (socket instanceof Socket) this.#ownLine = new DirectLine(socket);
    }
    return this.#ownLine;
  }

  async send([command = "", ...args]: readonly string[]): Promise<unknown> {
    const direct = this.#direct;
    if (direct !== undefined)
      return new Promise((resolve, reject) =>
        direct.send(commandOf([command, ...args]), resolve, reject, true),
      );
    this.#open++;
    try {
      return await this.#redis.call(command, ...args);
    } catch (error) {
      throw await this.#meaningOf(error);
    } finally {
      this.#open--;
      this.#isLoggedIn = true;
    }
  }

  /**
   * A failed request ended with an error of the server or with its connection. The connection's state decides, not the error's class: a
   * minified bundle renames ioredis's classes.
   */
  async #meaningOf(error: unknown): Promise<unknown> {
    if (messageOf(error).startsWith("NOAUTH")) {
      // ioredis 5 reports a wrong password only after the next command was refused with NOAUTH.
      await this.#redis.call("PING").catch(() => {});
      return this.#refusal === undefined ? error : new Error(this.#refusal);
    }
    const hasEnded = this.#redis.status !== "ready" || socketOf(this.#redis)?.writable === false;
    return hasEnded ? new ConnectionEndedError() : error;
  }

  sendScript(
    command: "EVAL" | "EVALSHA",
    script: string,
    call: Wire,
    answered: Answered,
    failed: Failed,
  ): void {
    const direct = this.#direct;
    if (direct !== undefined)
      return direct.send(scriptCommand(command, script, call), answered, failed, this.#isBusy);
    this.send([command, script, ...argumentsOf(call)]).then(answered, failed);
  }

  async subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    const direct = this.#direct;
    if (direct !== undefined) return direct.subscribe(channel, heard);
    this.#redis.on("message", (_channel, message: string) => heard(message));
    await this.#redis.subscribe(channel);
  }

  async unsubscribe(channel: string): Promise<void> {
    await this.#direct?.unsubscribe(channel);
  }
}

/**
 * Ends a client. The socket of one that was given up is reset: a close would leave unsent requests to the kernel, which delivers them when a
 * partition heals. The reset comes before `disconnect`: a socket that is shut down already cannot be reset, and would stay.
 */
function cut(redis: Redis, cause: unknown): void {
  const stream = socketOf(redis);
  try {
    // Node cannot reset a socket that is about to be shut down: the socket would stay, and the process would never exit.
    if (cause === SESSION_DONE || stream?.writableEnded === true) stream?.destroy();
    else stream?.resetAndDestroy();
  } catch {
    stream?.destroy(); // A TLS socket cannot be reset.
  }
  redis.disconnect();
}

function socketOf(redis: Redis): Socket | undefined {
  return (redis as unknown as { stream?: Socket }).stream;
}

/** The types of ioredis require a mapping; RESP 2 has one. */
type OurOptions = RedisOptions & { replyMapping: "legacy" };

/** Every server speaks RESP 2, whose strings and integers are all that scripts answer with. */
const RESP_2 = { protocol: 2, replyMapping: "legacy", disableClientInfo: true } as const;

/** Tests replace ioredis by a mock, with or without its classes. A lock over a mock would exclude nobody. */
function real(client: Redis): Redis {
  const isMock =
    /RedisMock/.test(client.constructor.name) || (client as Partial<Redis>).options === undefined;
  if (isMock) throw mocked();
  return client;
}

/** Throws a `ConfigError` for a mock. */
export function clientClass(): typeof Redis {
  const { Redis: found } = ioredis();
  if (typeof found !== "function") throw mocked();
  return found;
}

function mocked(): ConfigError {
  return new ConfigError(
    'ioredis is replaced by a mock here, and no server is behind it: for tests there are mode: "memory" and createTestLocker() of holdfast/testing',
  );
}

function createClient(input: Exclude<IoredisInput, string>, ours: OurOptions): Redis {
  if (!isClient(input)) {
    const { credentials: _, ...options } = input;
    return new (clientClass())({ ...options, ...ours });
  }
  const duplicate = syncResult(input.duplicate(ours));
  if (duplicate === undefined) throw new TypeError("duplicate must return a client, got a promise");
  return duplicate as Redis;
}

/** The checked result of the user's function. Errors do not show its values, which are secrets. */
async function given(credentials: NonNullable<RedisNodeOptions["credentials"]>): Promise<NodeCredentials> {
  const found: unknown = await credentials();
  if (typeof found !== "object" || found === null)
    throw new TypeError(`credentials must return an object, got ${found === null ? "null" : typeof found}`);
  const named = CREDENTIAL_NAMES.map((name) => [name, (found as Record<string, unknown>)[name]] as const);
  for (const [name, value] of named)
    if (value !== undefined && typeof value !== "string")
      throw new TypeError(`credentials must return a string as ${name}, got ${typeof value}`);
  return Object.fromEntries(named.filter(([, value]) => value !== undefined));
}

const CREDENTIAL_NAMES = ["username", "password", "sentinelUsername", "sentinelPassword"] as const;

export function isClient(input: RedisNodeOptions | RedisClient): input is RedisClient {
  return "duplicate" in input && typeof input.duplicate === "function";
}

/** The options in a URL. ioredis itself would let a URL's query win over the profile. */
export function optionsIn(url: string): RedisOptions {
  return real(Reflect.construct(clientClass(), [{ lazyConnect: true }, escapedUrl(url)]) as Redis).options;
}

/** The input's options as they are now: users may change them. */
function optionsOf(input: IoredisInput): RedisOptions {
  if (typeof input === "string") return optionsIn(input);
  return isClient(input) ? input.options : input;
}

/** The key prefix of the user's client, which the lock keys get, too. */
export function prefixOf(input: IoredisInput): string {
  return textIn(input, "keyPrefix") ?? "";
}

/** What the user's options say there; a URL has such options in its query. */
function textIn(input: IoredisInput, name: "keyPrefix" | "connectionName"): string | undefined {
  if (typeof input === "string" && !input.includes("?")) return undefined;
  const text: unknown = optionsOf(input)[name];
  return typeof text === "string" && text !== "" ? text : undefined;
}
