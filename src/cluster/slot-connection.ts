/**
 * Connects the hash slot that stands for a primary (D4) to the master that serves it now. To the restart guard, a moved slot is a name that leads to another server.
 * Trusted: the kernel relies on this file to tell a hash slot when its server changes, and to pass on the client's key prefix
 * (spec/audit.md).
 */
import type { Cause } from "../support/cause.ts";
import { type Clock, nextMicrotask, type Timer } from "../clock/clock.ts";
import type { Authority } from "../redis/mandate/authority.ts";
import {
  type Answered,
  type Connection,
  ConnectionEndedError,
  type ConnectionEvents,
  type ConnectionPhase,
  type Failed,
  NOT_CONNECTED_YET,
  NotServedError,
  type Reading,
  type Script,
} from "../redis/connection.ts";
import { CROWDED_SUFFIX } from "../node/key-names.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import type { Wire } from "../node/wire/wire.ts";
import type { Server } from "../redis/server.ts";
import { otherTrouble, refusesEntry, refusesLogin, type Trouble, troubleOf } from "../redis/trouble.ts";
import { tagOf } from "./slots.ts";
import type { Member, SlotUser, Topology } from "./topology.ts";

/** The pause before a server that refused is examined again. */
const AGAIN_MS = 500;

export class SlotConnection implements Connection, SlotUser {
  readonly slot: number;
  readonly keyPrefix: string;
  readonly authority: Authority;
  session = 0;
  readonly #topology: Topology;
  readonly #clock: Clock;
  #events: ConnectionEvents | undefined;
  #link: Member | undefined;
  #lastError: Trouble = NOT_CONNECTED_YET;
  #isUp = false;
  #again: Timer | undefined;

  constructor(slot: number, keyPrefix: string, topology: Topology, clock: Clock) {
    this.slot = slot;
    this.keyPrefix = keyPrefix;
    this.#topology = topology;
    this.#clock = clock;
    this.authority = {
      kind: "cluster",
      confirm: () => topology.confirm(slot, this.isReady ? this.#link : undefined),
      confirmAdmission: (incarnation) =>
        topology.confirmAdmission(slot, this.isReady ? this.#link : undefined, incarnation),
    };
  }

  get name(): string {
    return this.#link?.name ?? `slot ${this.slot}`;
  }

  /** The master that serves the slot. */
  get link(): Member | undefined {
    return this.#link;
  }

  get isReady(): boolean {
    return this.#isUp && this.#link?.isReady === true;
  }

  /** A slot that has just moved to a connected master is `reconnecting`. */
  get phase(): ConnectionPhase {
    const phase = this.#link?.phase ?? "down";
    if (this.isReady) return phase;
    if (this.session === 0 && this.#topology.seedFault === undefined) return "connecting";
    return phase === "down" || phase === "closed" ? "down" : "reconnecting";
  }

  get lastError(): Trouble {
    return this.#topology.seedFault ?? this.#lastError;
  }

  get server(): Server | undefined {
    return this.#link?.server;
  }

  get slotsOfServer(): Connection["slotsOfServer"] {
    const slots = this.#link === undefined ? [] : this.#topology.slotsOf(this.#link);
    const [first] = slots;
    if (first === undefined) return undefined;
    return { count: slots.length, crowdedKey: ownKeysOf(tagOf(first)).marker + CROWDED_SUFFIX };
  }

  /** A login at the master's replica counts too, since a failover would put it to use (T1). */
  get hasInheritedLogin(): boolean {
    if ((this.server?.connection.session ?? 0) > 0) return true;
    if (this.#link === undefined || !refusesLogin(this.lastError.cause)) return false;
    return this.#topology.replicasOf(this.#link).some(({ phase }) => phase !== "down");
  }

  open(events: ConnectionEvents): void {
    this.#events = events;
    this.#topology.attach(this);
  }

  servedBy(link: Member | undefined): void {
    if (this.#isUp)
      this.down(otherTrouble(`slot ${this.slot} is served by ${link?.name ?? "no server"} now`));
    this.#link = link;
    if (link === undefined)
      this.#lastError = otherTrouble(`no server of the cluster serves slot ${this.slot}`);
    else if (link.isReady) nextMicrotask(() => link === this.#link && link.isReady && this.up());
    else this.#lastError = link.lastError;
  }

  up(): void {
    this.#isUp = true;
    this.session++;
    this.#events?.up();
  }

  /** Ends the session, so that no later mandate covers its votes. */
  down(trouble: Trouble): void {
    this.#isUp = false;
    this.session++;
    this.#lastError = trouble;
    this.#events?.down(trouble);
  }

  /** Another master may serve the slot by now, or a new session may pass the login. */
  redial(cause: Cause = "other"): void {
    if (refusesEntry(cause) || cause === "no-permission") this.#link?.redial();
    this.#topology.noteMove();
    this.#again ??= this.#clock.at(this.#clock.coarseNow() + AGAIN_MS, () => {
      this.#again = undefined;
      if (this.#isUp) this.up();
    });
  }

  call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.#ask((link) => link.call(command, ...args));
  }

  async read<T>(reading: Reading<T>, maxAgeMs?: number): Promise<T> {
    try {
      return await this.#ask((link) => link.read(reading, maxAgeMs));
    } catch (error) {
      // Only the primary's own readings come here. Its slot is being moved, so another must stand for it.
      if (error instanceof SlotRefusal && error.refusal === "migrating") this.#topology.noteOpen(this.slot);
      throw error;
    }
  }

  async #ask<T>(ask: (link: Member) => Promise<T>): Promise<T> {
    if (this.#link === undefined || !this.#isUp) throw new ConnectionEndedError();
    try {
      return await ask(this.#link);
    } catch (error) {
      throw this.#translated(error);
    }
  }

  run(script: Script, call: Wire, answered: Answered, failed: Failed): void {
    if (this.#link === undefined || !this.#isUp)
      return nextMicrotask(() => failed(new ConnectionEndedError()));
    this.#link.run(script, call, answered, (error) => failed(this.#translated(error)));
  }

  close(): Promise<void> {
    this.#isUp = false;
    this.session++;
    this.#again?.cancel();
    this.#topology.detach(this);
    return Promise.resolve();
  }

  #translated(error: unknown): unknown {
    const { cause } = troubleOf(error);
    if (REFUSALS[cause] === undefined) return error;
    if (cause !== "migrating") this.#topology.noteMove();
    return new SlotRefusal(cause, this.slot);
  }
}

export class SlotRefusal extends NotServedError {
  readonly refusal: Cause;

  constructor(refusal: Cause, slot: number) {
    super(`${REFUSALS[refusal]} (slot ${slot})`);
    this.refusal = refusal;
  }
}

/** Errors by which a cluster's server says that it has not executed the request (D2). */
const REFUSALS: Partial<Record<Cause, string>> = {
  moved: "another server of the cluster serves the key now",
  migrating: "the key is being moved to another server of the cluster",
  "cluster-down": "the cluster is down: it has lost a part of its slots, or most of its masters",
};
