/**
 * Sessions over ioredis: a new client for each, made from the user's present options.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { Socket } from "node:net";

import type { Redis, RedisOptions } from "ioredis";

import { syncResult } from "../../support/callbacks.ts";
import type { Clock } from "../../clock/clock.ts";
import { afterRunning } from "../../clock/running-time.ts";
import { ConfigError } from "../../errors.ts";
import { addressOf, keptAlive, profile, reportEndpoint } from "./client-options.ts";
import {
  type ClientAdapter,
  type Answered,
  ConnectionEndedError,
  type Dialler,
  type DialTerms,
  type Failed,
  isAdapter,
  type NodeCredentials,
  type NodeInput,
  type RedisClient,
  type RedisNodeOptions,
  type SentinelAccess,
  type Session,
} from "../connection.ts";
import { Credentials } from "../session/credentials.ts";
import { TroubleError, troubleOf } from "../trouble.ts";
import { type Words, wordsOf } from "../../table/words.ts";
import { DirectSocket } from "../session/direct-socket.ts";
import { destroy as destroySocket, prepare } from "../session/sockets.ts";
import { ioredis } from "./ioredis.ts";
import { type Login, sendLogin } from "../session/login.ts";
import { resolvableHost } from "../address/name-lookups.ts";
import { escapedUrl } from "../address/redis-url.ts";
import { type Route, sentinelAccess } from "./sentinel-options.ts";
import { isSentinelUrl, parseSentinelUrl } from "../address/sentinel-url.ts";
import { withServerName } from "../address/server-name.ts";

type IoredisInput = Exclude<NodeInput, ClientAdapter>;

export class IoredisDialler implements Dialler {
  readonly name: string;
  readonly keyPrefix: string;
  readonly sharesChannels = true;
  readonly sentinels: SentinelAccess | undefined;
  readonly #input: Exclude<IoredisInput, string>;
  readonly #clock: Clock;
  /** Kept from the start: a lock's database does not change with the options. */
  readonly #db: number | undefined;
  readonly #credentials: Credentials<NodeCredentials>;

  constructor(given: IoredisInput, clock: Clock) {
    const input = typeof given === "string" ? optionsIn(given) : given;
    this.#input = input;
    this.#clock = clock;
    this.#credentials = new Credentials(
      () => checkedCredentials(credentialsOf(input) ?? (() => ({}))),
      clock,
    );
    const { options } = unlessMocked(createClient(input, { ...profile(0), ...RESP_2 }));
    this.#db = options.db;
    this.name = addressOf(options);
    this.keyPrefix = keyPrefixOf(input);
    this.sentinels = sentinelAccess(
      () => optionsOf(input),
      (route, terms) => this.open(terms, route),
    );
  }

  get connectionName(): string | undefined {
    return textIn(this.#input, "connectionName");
  }

  open(terms: DialTerms, route: Route = () => ({})): Promise<Session> {
    if (credentialsOf(this.#input) === undefined) return this.#connect({}, terms, route);
    return this.#credentials.open(terms, (credentials, own) => this.#connect(credentials, own, route));
  }

  async #connect(credentials: NodeCredentials, terms: DialTerms, route: Route): Promise<Session> {
    const { signal, connectTimeoutMs } = terms;
    signal.throwIfAborted();
    const given = { ...optionsOf(this.#input), ...credentials };
    const routed = route(given);
    await resolvableHost({ ...given, ...routed }, signal);
    const redis = createClient(this.#input, {
      ...credentials,
      // No connect timeout: ioredis would count pauses of this process.
      ...profile(0),
      ...keptAlive(given),
      ...RESP_2,
      db: this.#db,
      ...routed,
      ...withServerName({ ...given, ...routed }),
    } as OurOptions);
    reportEndpoint(redis.options, terms);
    const login = terms.beginsWithQueries === true ? takeLogin(redis) : {};
    const destroy = (): void => disconnect(redis, signal.reason);
    signal.addEventListener("abort", destroy, { once: true });
    const session = new IoredisSession(redis, terms);
    const timeout = afterRunning(this.#clock, connectTimeoutMs, () => terms.ended("connect ETIMEDOUT"));
    // A Connector may deliver its socket after the session was given up.
    redis.on("connect", () => {
      timeout.cancel();
      if (signal.aborted) destroy();
    });
    await redis.connect().finally(() => timeout.cancel());
    const socket = socketOf(redis);
    if (socket !== undefined) prepare(socket, terms);
    session.logIn(login);
    return session;
  }
}

class IoredisSession implements Session {
  readonly #redis: Redis;
  readonly #channels = new Map<string, (message: string) => void>();
  /** The first error of the client itself. */
  #refusal: TroubleError | undefined;
  #openCommands = 0;
  /** Then the client has the replies to any commands that it sent by itself. */
  #hasHadReply = false;
  #send: Session["send"] = (args) => this.#write(args);
  readonly #ended: DialTerms["ended"];
  #direct: DirectSocket | undefined;
  readonly #notified = (channel: string, message: string): void => this.#channels.get(channel)?.(message);

  /** Any error ends the session: after a failed SELECT, ioredis would go on in another database. */
  constructor(redis: Redis, { ended }: DialTerms) {
    this.#redis = redis;
    this.#ended = ended;
    redis.on("message", this.#notified);
    redis.on("error", (error: unknown) => {
      this.#refusal ??= new TroubleError(troubleOf(error));
      ended(this.#refusal);
    });
    redis.on("end", () => ended("the connection was closed"));
  }

  logIn(login: Login): void {
    this.#send = sendLogin(this.#send, login, this.#ended);
  }

  send(args: readonly string[]): Promise<unknown> {
    return this.#send(args);
  }

  /** Takes the socket over once the client has no open command. */
  #directSocket(): DirectSocket | undefined {
    if (this.#direct !== undefined) return this.#direct;
    const socket = socketOf(this.#redis);
    const isFree = this.#hasHadReply && this.#openCommands + this.#channels.size === 0;
    if (isFree && socket instanceof Socket) this.#direct = takeOver(socket);
    return this.#direct;
  }

  async #write([command = "", ...args]: readonly string[]): Promise<unknown> {
    const direct = this.#directSocket();
    if (direct !== undefined) return direct.ask([command, ...args]);
    this.#openCommands++;
    try {
      return await this.#redis.call(command, ...args);
    } catch (error) {
      throw await this.#translatedError(error);
    } finally {
      this.#openCommands--;
      this.#hasHadReply = true;
    }
  }

  /** Goes by the connection's state, since minifiers rename ioredis's error classes. */
  async #translatedError(error: unknown): Promise<unknown> {
    if (troubleOf(error).cause === "needs-password") {
      // ioredis 5 reports a wrong password only after the next command was refused with NOAUTH.
      await this.#redis.call("PING").catch(() => {});
      return this.#refusal ?? error;
    }
    const hasEnded = this.#redis.status !== "ready" || socketOf(this.#redis)?.writable === false;
    return hasEnded ? new ConnectionEndedError() : error;
  }

  sendDirectly(command: readonly Words[], answered: Answered, failed: Failed): void {
    const direct = this.#directSocket();
    if (direct === undefined) this.send(wordsOf(command)).then(answered, failed);
    else direct.send(command, answered, failed);
  }

  async subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    const direct = this.#directSocket();
    if (direct !== undefined) direct.notified = this.#notified;
    this.#channels.set(channel, heard);
    await this.send(["subscribe", channel]); // ioredis recognizes it only in lower case.
  }

  unsubscribe(channel: string): Promise<unknown> {
    this.#channels.delete(channel);
    return this.send(["unsubscribe", channel]);
  }
}

/** Removes the login from a client that has not connected yet, so that it is ready as soon as its socket is. */
function takeLogin({ options }: Redis): Login {
  const { username, password, db, connectionName } = options;
  Object.assign(options, { username: null, password: null, db: 0, connectionName: null });
  return { username, password, db, name: connectionName };
}

function disconnect(redis: Redis, cause: unknown): void {
  const socket = socketOf(redis);
  if (socket !== undefined) destroySocket(socket, cause);
  redis.disconnect();
}

/** From now on, the client only reports the socket's errors. It must have no open command. */
function takeOver(socket: Socket): DirectSocket {
  const clients = socket.listeners("data");
  const direct = new DirectSocket(socket);
  for (const listener of clients) socket.removeListener("data", listener as () => void);
  // The stream's buffer and its tick after each reply cost a seldom lock 6% of its CPU.
  const push = socket.push.bind(socket);
  socket.push = (piece: unknown) => (piece instanceof Buffer ? (direct.read(piece), true) : push(piece));
  return direct;
}

function socketOf(redis: Redis): Socket | undefined {
  return (redis as unknown as { stream?: Socket }).stream;
}

type OurOptions = RedisOptions & { replyMapping: "legacy" };

/** Every server speaks RESP 2, whose strings and integers are all that scripts answer with. */
const RESP_2 = { protocol: 2, replyMapping: "legacy", disableClientInfo: true } as const;

/** Refuses a mocked ioredis, which would exclude no other process. */
function unlessMocked(client: Redis): Redis {
  const isMock =
    /RedisMock/.test(client.constructor.name) || (client as Partial<Redis>).options === undefined;
  if (isMock) throw mockError();
  return client;
}

export function clientClass(): typeof Redis {
  // Before 5.3, the class is only the default export.
  const found = ioredis().Redis ?? ioredis().default;
  if (typeof found !== "function") throw mockError();
  return found;
}

function mockError(): ConfigError {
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

function credentialsOf(input: Exclude<IoredisInput, string>): RedisNodeOptions["credentials"] {
  return isClient(input) ? undefined : input.credentials;
}

/** Errors never show the values, which are secrets. */
async function checkedCredentials(
  credentials: NonNullable<RedisNodeOptions["credentials"]>,
): Promise<NodeCredentials> {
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
  if (isSentinelUrl(url)) {
    const parsed = parseSentinelUrl(url);
    if ("fault" in parsed) throw new ConfigError(`a Sentinel URL is invalid: ${parsed.fault}`);
    return parsed;
  }
  return unlessMocked(Reflect.construct(clientClass(), [{ lazyConnect: true }, escapedUrl(url)]) as Redis)
    .options;
}

/** The input's options as they are now: users may change them. */
function optionsOf(input: IoredisInput): RedisOptions {
  if (typeof input === "string") return optionsIn(input);
  return isClient(input) ? input.options : input;
}

/** The key prefix of the user's client, which the lock keys get, too. */
export function keyPrefixOf(input: NodeInput): string {
  return (isAdapter(input) ? input.keyPrefix : textIn(input, "keyPrefix")) ?? "";
}

function textIn(input: IoredisInput, name: "keyPrefix" | "connectionName"): string | undefined {
  if (typeof input === "string" && !input.includes("?")) return undefined;
  const text: unknown = optionsOf(input)[name];
  return typeof text === "string" && text !== "" ? text : undefined;
}
