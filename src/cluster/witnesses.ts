/**
 * The mandate of a cluster (M7). A primary has one for a slot while a majority of the primaries names it, and may begin that slot's
 * quarantine only while all of them do.
 * Kernel: one holder depends on this file.
 */
import type { Instant } from "../clock/clock.ts";
import { quorumOf } from "../rules.ts";

/** Slots of one primary, which `id` names. */
export type OwnedSlots = Readonly<{ first: number; last: number; id: string }>;

/** One server's reply to CLUSTER SLOTS. */
export type SlotMap = Readonly<{ ranges: readonly OwnedSlots[]; askedAt: Instant }>;

/** The winner of an election announces itself at once, so a map usually has every promotion from this long before it was read. */
export const SETTLE_MS = 500;

export function ownerIn(ranges: readonly OwnedSlots[], slot: number): string | undefined {
  return ranges.find(({ first, last }) => first <= slot && slot <= last)?.id;
}

export class Witnesses {
  readonly #mapOf: (id: string) => SlotMap | undefined;

  /** `mapOf` returns the last map of the primary with this ID. */
  constructor(mapOf: (id: string) => SlotMap | undefined) {
    this.#mapOf = mapOf;
  }

  /** Since when a majority confirms the primary `id` for this slot; -Infinity if none does. */
  confirmedAt(slot: number, id: string): Instant {
    const dates = this.#askedAts(slot, id).toSorted((a, b) => b - a);
    return (dates[quorumOf(this.#primariesKnownTo(id).length) - 1] ?? -Infinity) - SETTLE_MS;
  }

  /**
   * A winner and its predecessor each count themselves, so two majorities need not overlap. But once all primaries name the winner, the
   * predecessor has no witness left beside itself. `readAt`: when the incarnation was read. An earlier map may mean an earlier term.
   */
  areUnanimous(slot: number, id: string, readAt: Instant): boolean {
    const { length } = this.#askedAts(slot, id).filter((askedAt) => askedAt >= readAt);
    return length > 0 && length === this.#primariesKnownTo(id).length;
  }

  /** Of the maps that name `id`. */
  #askedAts(slot: number, id: string): Instant[] {
    return this.#primariesKnownTo(id).flatMap((witness) => {
      const map = this.#mapOf(witness);
      return map === undefined || ownerIn(map.ranges, slot) !== id ? [] : [map.askedAt];
    });
  }

  /** By the server's own map. Another map may still list a primary that was replaced long ago, and has heard nothing since. */
  #primariesKnownTo(id: string): string[] {
    return [...new Set(this.#mapOf(id)?.ranges.map((range) => range.id))];
  }
}
