/**
 * One locker's use of a shared `Server`. A closed link sends and reports nothing, whatever the other lockers do.
 * Trusted: the kernel relies on this file to pass on the client's key prefix.
 */
import { type Instant, nextMicrotask } from "../clock/clock.ts";
import type { Cause } from "../support/cause.ts";
import { noticeChannel } from "../table/names.ts";
import type { Words } from "../table/words.ts";
import type { AddressProbe } from "./address/address-probe.ts";
import { hostIn, severalAddressesOf } from "./address/name-lookups.ts";
import { atAddress } from "./address/other-address.ts";
import { plainUrlIn } from "./address/redis-url.ts";
import type { Confirmation } from "./authority.ts";
import {
  type AnsweredAt,
  ConnectionEndedError,
  type ConnectionEvents,
  type ConnectionPhase,
  type ConnectionTimes,
  type Dialler,
  type Failed,
  isAdapter,
  type NodeInput,
  NOT_CONNECTED_YET,
} from "./connection.ts";
import type { Query, Reader } from "./reader.ts";
import { identityOf } from "./identity.ts";
import { IoredisDialler } from "./ioredis/ioredis-dialler.ts";
import type { Channel } from "./notices.ts";
import type { Sentinels } from "./sentinel/sentinels.ts";
import type { Server, ServerUser } from "./server.ts";
import type { Servers } from "./servers.ts";
import { otherTrouble, type Trouble } from "./trouble.ts";
import { UrlDialler } from "./url-dialler.ts";

export class Link implements Reader, ServerUser {
  readonly name: string;
  readonly keyPrefix: string;
  readonly input: NodeInput;
  readonly dialler: Dialler;
  readonly times: ConnectionTimes;
  readonly identity: () => string;
  readonly probeIdentity: string | undefined;
  /** Undefined before `open` and after `close`. */
  server: Server | undefined;
  isReady = false;
  lastError: Trouble = NOT_CONNECTED_YET;
  session = 0;
  readonly #servers: Servers;
  #events: ConnectionEvents | undefined;
  #channel: Channel | undefined;

  constructor(servers: Servers, input: NodeInput, times: ConnectionTimes) {
    this.#servers = servers;
    this.input = input;
    this.times = times;
    this.dialler = this.#diallerOf(input);
    this.name = this.dialler.name;
    this.keyPrefix = this.dialler.keyPrefix ?? "";
    const fixed = identityOf([this.name, times, times.isExclusive === true && this]);
    this.identity = () => fixed + identityOf(input);
    this.probeIdentity =
      typeof input === "string" ? identityOf([input, times.connectTimeoutMs, times.unref]) : undefined;
  }

  /** That of the shared connection, except that a link which joins inherits neither its session nor its failures unchecked. */
  get phase(): ConnectionPhase {
    if (this.server === undefined) return this.#events === undefined ? "connecting" : "closed";
    const shared = this.server.connection.phase;
    if (this.isReady) return shared;
    if (this.lastError === NOT_CONNECTED_YET) return "connecting";
    return shared === "down" ? "down" : "reconnecting";
  }

  /** Infinity without a session. */
  get quietForMs(): number {
    return this.server?.connection.health?.quietForMs ?? Infinity;
  }

  get sentinels(): Sentinels | undefined {
    const authority = this.server?.authority;
    return authority?.kind === "sentinel" ? authority : undefined;
  }

  get probe(): AddressProbe | undefined {
    const authority = this.server?.authority;
    return authority?.kind === "address" ? authority : undefined;
  }

  get isListening(): boolean {
    return this.#channel?.isListening === true;
  }

  open(events: ConnectionEvents): void {
    this.#events = events;
    this.server = this.#servers.join(this);
  }

  diallersByAddress(): Dialler[] {
    const port = Number(/:(\d+)/.exec(this.name)?.[1]);
    return severalAddressesOf(hostIn(this.name)).map((host) =>
      this.#diallerOf(atAddress(this.input, { host, port })),
    );
  }

  #diallerOf(input: NodeInput): Dialler {
    if (isAdapter(input)) return input;
    const clock = this.#servers.clock(this.times.unref);
    const url = typeof input === "string" ? plainUrlIn(input) : undefined;
    return url === undefined ? new IoredisDialler(input, clock) : new UrlDialler(url, clock);
  }

  greet(greeting: Reader): void {
    this.#events?.greet?.(greeting);
  }

  up(greeting?: Reader): void {
    if (this.server === undefined) return;
    this.isReady = true;
    this.session++;
    this.#events?.up(greeting);
  }

  down(trouble: Trouble): void {
    if (this.server === undefined) return;
    this.isReady = false;
    this.lastError = trouble;
    this.#events?.down(trouble);
  }

  stays(): void {
    this.#events?.stays?.();
  }

  rejoin(): void {
    const wasReady = this.isReady;
    void this.close();
    this.server = this.#servers.join(this);
    if (this.#channel !== undefined) this.server.notices.add(this.#channel);
    if (wasReady) this.down(otherTrouble("its options have changed, connecting again"));
  }

  /** Asks for a new session, which may reach a new primary or pass the login. */
  redial(cause?: Cause): void {
    if (cause === "replica") this.sentinels?.noteFailure();
    this.server?.connection.redial();
  }

  /** Calls exactly one of `answered` and `failed`, never synchronously. */
  run(command: readonly Words[], now: Instant, answered: AnsweredAt, failed: Failed): void {
    if (this.server === undefined) nextMicrotask(() => failed(new ConnectionEndedError()));
    else this.server.connection.run(command, now, answered, failed);
  }

  /** `run` with a promise. */
  ask(command: readonly Words[]): Promise<unknown> {
    const now = this.#servers.clock().coarseNow();
    return new Promise((answered, failed) => this.run(command, now, answered, failed));
  }

  call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.server?.connection.call(command, ...args) ?? Promise.reject(new ConnectionEndedError());
  }

  read<T>(query: Query<T>): Promise<T> {
    return this.server?.read(query) ?? Promise.reject(new ConnectionEndedError());
  }

  /** Asks the Sentinels, or else the address, whether this process is still the primary. Never rejects. */
  async confirm(runId: string, knocks = false): Promise<Confirmation> {
    return this.server?.confirm(runId, knocks, this) ?? { fault: "not connected" };
  }

  /** `heard` gets released keys, without the client's prefix. Does nothing if the link listens already. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void {
    if (this.#channel !== undefined) return;
    const { keyPrefix } = this;
    const unprefixed = (key: string) => heard(key.startsWith(keyPrefix) ? key.slice(keyPrefix.length) : key);
    this.#channel = { name: noticeChannel(waiter), heard: unprefixed, ready };
    this.server?.notices.add(this.#channel);
  }

  stopListening(): void {
    this.server?.notices.remove(this.#channel);
    this.#channel = undefined;
  }

  async close(): Promise<void> {
    const { server } = this;
    this.server = undefined;
    this.isReady = false;
    this.session++;
    server?.notices.remove(this.#channel);
    if (server !== undefined) await this.#servers.leave(server, this);
  }
}
