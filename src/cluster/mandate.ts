/** D1: the slot map counts only while a majority of masters knows of no newer election. Otherwise a replaced master could still grant. */
import type { Clock, Instant } from "../clock/clock.ts";

/** Its last reply to CLUSTER INFO. */
interface Polled {
  readonly view: Readonly<{ epoch: number; ownEpoch: number; askedAt: Instant }> | undefined;
}

/** The winner of an election announces itself at once, so a map read this much later has it. */
export const SETTLE_MS = 500;

export class Mandate<Master extends Polled> {
  /** By slot. */
  owners: readonly (Master | undefined)[] = [];
  /** The latest election that any server reported. */
  epoch = 0;
  /** The map has every promotion before this instant; Infinity once the last election is decided. */
  mapCountsFrom: Instant = Infinity;
  readonly #mandateMs: number;
  readonly #clock: Clock;
  #masters: readonly (Master | undefined)[] = [];
  #epochSince: Instant = -Infinity;
  #mapEpoch = -1;
  #until: Instant = -Infinity;

  constructor(mandateMs: number, clock: Clock) {
    this.#mandateMs = mandateMs;
    this.#clock = clock;
  }

  get isMapCurrent(): boolean {
    return this.#mapEpoch === this.epoch;
  }

  get isValid(): boolean {
    return this.#mandateMs === 0 || this.#clock.now() <= this.#until;
  }

  covers(slot: number, master: Master | undefined): boolean {
    return this.owners[slot] === master && this.isValid;
  }

  heard(epoch: number): void {
    if (epoch > this.epoch) [this.epoch, this.#epochSince] = [epoch, this.#clock.now()];
  }

  /** Call before asking `source` for the map, and give the map to the returned function. */
  expectMap(source: Master): (owners: readonly (Master | undefined)[]) => void {
    const [epoch, askedAt] = [Math.min(this.epoch, source.view?.epoch ?? -1), this.#clock.now()];
    return (owners) => {
      this.owners = owners;
      this.#masters = [...new Set(owners)].filter(Boolean);
      const isWinner = (master?: Master) => master?.view?.ownEpoch === epoch;
      this.#mapEpoch = isWinner(source) || askedAt >= this.#epochSince + SETTLE_MS ? epoch : -1;
      // A replica may count its votes seconds after they were cast, and the epoch does not change then.
      const isOpen = this.#mandateMs > 0 && !this.#masters.some(isWinner);
      this.mapCountsFrom = isOpen ? askedAt - SETTLE_MS : Infinity;
    };
  }

  renew(): void {
    const views = this.#masters.flatMap((master) => master?.view ?? []);
    const asked = views.filter(({ epoch }) => epoch <= this.#mapEpoch).map(({ askedAt }) => askedAt);
    const since = asked.sort((a, b) => b - a)[Math.floor(this.#masters.length / 2)];
    if (since !== undefined && this.isMapCurrent)
      this.#until = Math.min(since, this.mapCountsFrom) + this.#mandateMs;
  }
}
