/**
 * One locker's use of a shared `Server`. A closed link sends and reports nothing, whatever the other lockers do.
 * Trusted: the kernel relies on this file to pass on the client's key prefix, and whether the server is behind Sentinel
 * (spec/audit.md).
 */
import type { Cause } from "../support/cause.ts";
import { nextMicrotask } from "../clock/clock.ts";
import { noticeChannel } from "../node/key-names.ts";
import type { Wire } from "../node/wire/wire.ts";
import { hostIn, severalAddressesOf } from "./address/name-lookups.ts";
import { atAddress } from "./address/other-address.ts";
import {
  type Answered,
  type AuthorityReply,
  type Connection,
  ConnectionEndedError,
  type ConnectionEvents,
  type ConnectionPhase,
  type ConnectionTimes,
  type Dialler,
  type Failed,
  isAdapter,
  type NodeInput,
  NOT_CONNECTED_YET,
  type Reading,
  type Script,
} from "./connection.ts";
import type { Reader } from "./reader.ts";
import { identityOf } from "./identity.ts";
import { IoredisDialler } from "./ioredis/ioredis-dialler.ts";
import type { Authority } from "./mandate/authority.ts";
import type { Channel } from "./requests/notices.ts";
import type { Server, ServerUser } from "./server.ts";
import type { Servers } from "./servers.ts";
import { otherTrouble, type Trouble } from "./trouble.ts";

const NOT_CONNECTED: AuthorityReply = { fault: "not connected" };

export class Link implements Connection, ServerUser {
  readonly name: string;
  readonly keyPrefix: string;
  readonly input: NodeInput;
  readonly dialler: Dialler;
  readonly times: ConnectionTimes;
  readonly identity: () => string;
  readonly probeIdentity: string | undefined;
  readonly authority: Authority;
  /** Undefined before `open` and after `close`. */
  server: Server | undefined;
  isReady = false;
  lastError: Trouble = NOT_CONNECTED_YET;
  denialCause: Cause | undefined;
  session = 0;
  /** Called after `rejoin` has changed the server. */
  moved?: () => void;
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
    if (typeof input === "string")
      this.probeIdentity = identityOf([input, times.connectTimeoutMs, times.unref]);
    this.authority = {
      kind: this.dialler.sentinels === undefined ? "address" : "sentinel",
      confirm: (runId, knocks = false) => this.#confirm(runId, knocks),
      reachedAgoMs: () =>
        this.server?.authority.kind === "address" ? this.server.authority.reachedAgoMs() : Infinity,
    };
  }

  /** That of the shared connection, except that a link which joins inherits neither its session nor its failures unchecked. */
  get phase(): ConnectionPhase {
    if (this.server === undefined) return this.#events === undefined ? "connecting" : "closed";
    const shared = this.server.connection.phase;
    if (this.isReady) return shared;
    if (this.lastError === NOT_CONNECTED_YET) return "connecting";
    return shared === "down" ? "down" : "reconnecting";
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
    return isAdapter(input) ? input : new IoredisDialler(input, this.#servers.clock(this.times.unref));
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

  rejoin(): void {
    const wasReady = this.isReady;
    void this.close();
    this.server = this.#servers.join(this);
    if (this.#channel !== undefined) this.server.notices.add(this.#channel);
    this.moved?.();
    if (wasReady) this.down(otherTrouble("its options have changed, connecting again"));
  }

  redial(cause?: Cause): void {
    this.server?.redial(cause);
  }

  run(script: Script, call: Wire, answered: Answered, failed: Failed): void {
    if (this.server === undefined) nextMicrotask(() => failed(new ConnectionEndedError()));
    else this.server.connection.run(script, call, answered, failed, this.server.queue.sending);
  }

  call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.server?.connection.call(command, ...args) ?? Promise.reject(new ConnectionEndedError());
  }

  read<T>(reading: Reading<T>, maxAgeMs?: number): Promise<T> {
    return this.server?.read(reading, maxAgeMs) ?? Promise.reject(new ConnectionEndedError());
  }

  /** The lockers that ask in one turn share the question. */
  async #confirm(runId: string, knocks: boolean): Promise<AuthorityReply> {
    const { server } = this;
    const ask = (): Promise<AuthorityReply> =>
      server?.connection.isReady === true
        ? server.authority.confirm(runId, knocks)
        : Promise.resolve(NOT_CONNECTED);
    const own = server?.probeIfEdited(runId, knocks, this);
    if (own !== undefined) return own;
    const reply = await (server?.read({ name: `mandate ${runId} ${knocks}`, ask }) ?? ask());
    this.denialCause = reply.cause;
    // The edit may have come before the dial read the options.
    return server?.probeIfEdited(runId, knocks, this) ?? reply;
  }

  /** `heard` gets released keys, without the client's prefix. Does nothing if the link listens already. */
  listen(waiter: string, heard: (key: string) => void, ready: () => void): void {
    if (this.#channel !== undefined) return;
    const { keyPrefix } = this;
    const unprefixed = (key: string) => heard(key.startsWith(keyPrefix) ? key.slice(keyPrefix.length) : key);
    this.#channel = { name: noticeChannel(waiter), heard: unprefixed, ready };
    this.server?.notices.add(this.#channel);
  }

  /** Does nothing if the subscription would need a connection of its own. */
  label(text: string): () => void {
    const notices = this.dialler.sharesChannels === true ? this.server?.notices : undefined;
    const channel = { name: noticeChannel(text), heard: () => {}, ready: () => {} };
    notices?.add(channel);
    return () => notices?.remove(channel);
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
