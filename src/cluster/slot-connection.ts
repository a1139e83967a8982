/**
 * The connection of one hash slot: to whichever server serves the slot now. A slot that moves is like a name that leads to another server, for
 * which the guard has all rules. Refusals of a cluster are translated, since they say nothing about the lock: the server executed nothing.
 */
import { type Clock, type Instant, nextMicrotask, type Timer } from "../clock/clock.ts";
import type { Wire } from "../node/wire.ts";
import {
  type Answered,
  type Connection,
  ConnectionEndedError,
  type ConnectionEvents,
  type Failed,
  lacksRight,
  NOT_CONNECTED_YET,
  NotServedError,
  refusesEntry,
  type Script,
} from "../redis/connection.ts";
import { messageOf } from "../text.ts";
import type { ServerLink } from "./server-link.ts";
import type { SlotUser, Topology } from "./topology.ts";

/** The pause before a server that is of no use is asked again who it is. */
const AGAIN_MS = 500;

export class SlotConnection implements Connection, SlotUser {
  readonly slot: number;
  readonly keyPrefix: string;
  session = 0;
  readonly #topology: Topology;
  readonly #clock: Clock;
  readonly #events: ConnectionEvents;
  #link: ServerLink | undefined;
  #isUp = false;
  #lastError = NOT_CONNECTED_YET;
  #again: Timer | undefined;

  constructor(slot: number, keyPrefix: string, topology: Topology, clock: Clock, events: ConnectionEvents) {
    this.slot = slot;
    this.keyPrefix = keyPrefix;
    this.#topology = topology;
    this.#clock = clock;
    this.#events = events;
  }

  get name(): string {
    return this.#link?.name ?? `slot ${this.slot}`;
  }

  get isReady(): boolean {
    return this.#isUp && this.#topology.hasMandate;
  }

  get isSilent(): boolean {
    return this.#link?.connection.isSilent === true;
  }

  get heardAt(): Instant {
    return this.#link?.connection.heardAt ?? -Infinity;
  }

  get lastError(): string {
    if (this.#isUp && !this.#topology.hasMandate)
      return "a majority of the masters has not confirmed lately that it still serves the slot";
    return this.#lastError;
  }

  open(): void {
    this.#topology.attach(this);
  }

  servedBy(link: ServerLink | undefined): void {
    if (this.#isUp) this.down(`slot ${this.slot} is served by ${link?.name ?? "no server"} now`);
    this.#link = link;
    if (link === undefined) this.#lastError = `no server of the cluster serves slot ${this.slot}`;
    else if (link.isReady) nextMicrotask(() => link === this.#link && link.isReady && this.up());
    else this.#lastError = link.connection.lastError;
  }

  up(): void {
    this.#isUp = true;
    this.session++;
    this.mandateChanged();
  }

  mandateChanged(): void {
    if (!this.#isUp) return;
    if (this.#topology.lacksMandate) this.#events.down(this.lastError);
    else this.#events.up();
  }

  down(detail: string): void {
    this.#isUp = false;
    this.#lastError = detail;
    this.#events.down(detail);
  }

  /** The server is of no use: another one may serve the slot now, or the server may let a new session in. */
  redial(reason: string): void {
    if (refusesEntry(reason) || lacksRight(reason)) this.#link?.connection.redial(reason);
    this.#topology.noteMove();
    this.#again ??= this.#clock.at(this.#clock.coarseNow() + AGAIN_MS, () => {
      this.#again = undefined;
      if (this.#isUp) this.up();
    });
  }

  async call(command: string, ...args: (string | number)[]): Promise<unknown> {
    if (this.#link === undefined || !this.#isUp) throw new ConnectionEndedError();
    try {
      return await this.#link.call(command, ...args);
    } catch (error) {
      throw this.#translated(error);
    }
  }

  run(script: Script, call: Wire, answered: Answered, failed: Failed): void {
    if (this.#link === undefined || !this.#isUp)
      return nextMicrotask(() => failed(new ConnectionEndedError()));
    this.#link.connection.run(script, call, answered, (error) => failed(this.#translated(error)));
  }

  /** The server's connection stays: other slots use it. */
  close(): Promise<void> {
    this.#isUp = false;
    this.#again?.cancel();
    this.#topology.detach(this);
    return Promise.resolve();
  }

  #translated(error: unknown): unknown {
    const [word = ""] = messageOf(error).split(" ");
    const meaning = REFUSALS[word];
    if (meaning === undefined) return error;
    this.#topology.noteMove();
    return new NotServedError(`${meaning} (slot ${this.slot})`);
  }
}

/** By the first word of the server's error. */
const REFUSALS: Readonly<Record<string, string>> = {
  MOVED: "another server of the cluster serves the key now",
  ASK: "the key is being moved to another server of the cluster",
  TRYAGAIN: "the key is being moved to another server of the cluster",
  CLUSTERDOWN: "the cluster is down: it has lost a part of its slots, or most of its masters",
};
