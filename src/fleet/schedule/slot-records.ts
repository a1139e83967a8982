/**
 * A cluster's primary has a list of records for each hash slot (N11). A locker sweeps the slots that it has used, once their keys are due.
 * A slot with many keys is noted in one more list, where other lockers find it after its own has gone. No grant rests on this file.
 */
import type { Clock, Timer } from "../../clock/clock.ts";
import { within } from "../../clock/latch.ts";
import { decodeSpent, LIST_TTL_MS, spentCall } from "../../node/wire/upkeep-codec.ts";
import { type Connection, NotServedError } from "../../redis/connection.ts";
import type { NodeTerms } from "../guard/node-guard.ts";
import { runScript, SPENT } from "../scripts/node-scripts.ts";
import type { ServerMemory } from "../server-memory.ts";
import { type Asked, CLOSE_MS_MAX, Sweeper } from "./spent-records.ts";

/** A slot is crowded from this many keys in a turn on. Fewer are about its part of the budget. */
const CROWDED_KEYS = new Set([4, 16, 64]);
/** Beyond those, it is noted again after this many. */
const KEYS_APART = 256;
/** While the server has room, only records of an hour ago are due, and one sweep follows this many keys. */
const KEYS_PER_SWEEP_MAX = 256;
const SWEEPS_AT_ONCE = 16;

export class SlotRecords {
  readonly #connection: Connection;
  readonly #memory: ServerMemory;
  readonly #sweeper: Sweeper;
  readonly #clock: Clock;
  readonly #markerKeyOf: (slot: number) => string;
  /** By slot: the keys that were asked for in this turn, and in the one before. A turn lasts until its first keys are due. */
  #fresh = new Map<number, number>();
  #older = new Map<number, number>();
  #lastSlot = 0;
  /** The readings of the server's memory until this turn began. */
  #readings = 0;
  #turn: Timer | undefined;
  #sweeping: Promise<unknown> | undefined;
  #isClosed = false;

  constructor(
    connection: Connection,
    memory: ServerMemory,
    terms: NodeTerms & { readonly markerKeyOf: (slot: number) => string },
    clock: Clock,
  ) {
    this.#connection = connection;
    this.#memory = memory;
    this.#sweeper = new Sweeper(connection, memory, terms, clock);
    this.#clock = clock;
    this.#markerKeyOf = terms.markerKeyOf;
  }

  /** Call before the request is sent. */
  note(slot: number, request: Asked): void {
    if (this.#sweeper.keptMs === Infinity || this.#isClosed) return;
    const count = (this.#fresh.get(slot) ?? 0) + 1;
    this.#fresh.set(slot, count);
    this.#lastSlot = slot;
    if (this.#sweeper.add(request)) this.#sweepLast();
    if (CROWDED_KEYS.has(count) || count % KEYS_APART === 0) this.#noteCrowded(slot).catch(() => {}); // It does so again later.
    this.#turn ??= this.#planTurn();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#turn?.cancel();
    if (this.#sweeper.hasAdded) this.#sweepLast();
    if (this.#sweeping !== undefined) await within(this.#clock, CLOSE_MS_MAX, this.#sweeping);
  }

  #sweepLast(): void {
    if (this.#sweeping !== undefined) return;
    this.#sweeper.takeAdded();
    this.#sweeping = this.#sweep(this.#lastSlot).finally(() => (this.#sweeping = undefined));
  }

  /** After an error, the keys stay listed for the next sweep. */
  #sweep(slot: number): Promise<unknown> {
    return this.#sweeper.forgetDue(this.#markerKeyOf(slot), true).catch(() => {});
  }

  #planTurn(): Timer {
    const at = this.#clock.coarseNow() + this.#sweeper.limits().keptIfShortUs / 1_000;
    return this.#clock.at(at, () => {
      // Each slot gets one sweep, so only a reading from after its keys may show that there is room for them.
      const isKnown = this.#memory.mayExceedBudget || this.#memory.readings > this.#readings;
      if (isKnown) void this.#endTurn();
      else this.#turn = this.#planTurn();
    });
  }

  /** A sweep takes all that is due in its slot, whoever left it. So one for every few keys is enough, however many slots there are. */
  async #endTurn(): Promise<void> {
    const due = this.#older;
    this.#readings = this.#memory.readings;
    [this.#older, this.#fresh] = [this.#fresh, new Map<number, number>()];
    // The budget allows for expired locks, which take about twice the room of released ones.
    const keysPerSweep = Math.min(KEYS_PER_SWEEP_MAX, 2 * this.#sweeper.limits().keysPerList);
    const slots: number[] = [];
    let unswept = Infinity;
    for (const [slot, keys] of due) {
      unswept += keys;
      if (unswept < keysPerSweep) continue;
      slots.push(slot);
      unswept = 0;
    }
    while (slots.length > 0 && this.#connection.isReady)
      await Promise.all(slots.splice(0, SWEEPS_AT_ONCE).map((slot) => this.#sweep(slot)));
    const hasMore = this.#older.size + this.#fresh.size > 0 && !this.#isClosed;
    this.#turn = hasMore ? this.#planTurn() : undefined;
  }

  /** The list has the form of record-list.lua, with the slots' markers as names. A locker that crowds a slot also sweeps those of others. */
  async #noteCrowded(slot: number): Promise<void> {
    const list = this.#connection.slotsOfServer?.crowdedKey;
    if (list === undefined) return;
    const tauUs = this.#sweeper.tauUs();
    await Promise.all([
      this.#connection.call("ZADD", list, tauUs - (tauUs % 1_000), this.#markerKeyOf(slot)),
      this.#connection.call("PEXPIRE", list, LIST_TTL_MS),
      this.#memory.mayExceedBudget && this.#sweepLeft(list, tauUs),
    ]);
  }

  /** Sweeps the slots that nobody has noted lately. One that may still have too many keys stays listed. */
  async #sweepLeft(list: string, tauUs: number): Promise<void> {
    const ageUs = this.#sweeper.limits().keptIfShortUs;
    const call = spentCall({ tauUs, keysMax: 0, keptUs: ageUs, keptIfShortUs: ageUs }, list);
    const { entries } = decodeSpent(await runScript(this.#connection, SPENT, call));
    const sweepOne = async (markerKey: string): Promise<void> => {
      const stays = await this.#sweeper.forgetDue(markerKey, false).then(
        // While the server has room, no slot is short of it, however many keys it has.
        (isShort) => isShort || !this.#memory.mayExceedBudget,
        (error: unknown) => !(error instanceof NotServedError),
      );
      if (!stays) await this.#connection.call("ZREM", list, markerKey);
    };
    await Promise.all(entries.map(({ text }) => sweepOne(text)));
  }
}
