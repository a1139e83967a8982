/**
 * The mandate of a cluster (P1, D1). A primary has one for a slot while a majority of the primaries names it, and may begin that slot's
 * quarantine only while all of them do.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";
import { quorumOf } from "../../node/majority.ts";
import { type Confirmation, mandateEnd } from "./authority.ts";

/** Slots of one primary, which `id` names. */
export type OwnedSlots = Readonly<{ first: number; last: number; id: string }>;

/** One server's reply to CLUSTER SLOTS. */
export type SlotMap = Readonly<{ ranges: readonly OwnedSlots[]; askedAt: Instant }>;

/** The winner of an election announces itself at once, so a map usually has every promotion from this long before it was read. */
export const SETTLE_MS = 500;

export function ownerIn(ranges: readonly OwnedSlots[], slot: number): string | undefined {
  return ranges.find(({ first, last }) => first <= slot && slot <= last)?.id;
}

export class ClusterMandate {
  readonly #mapOf: (id: string) => SlotMap | undefined;
  readonly #driftFactor: number;

  /** `mapOf` returns the last map of the primary with this ID. */
  constructor(mapOf: (id: string) => SlotMap | undefined, driftFactor: number) {
    this.#mapOf = mapOf;
    this.#driftFactor = driftFactor;
  }

  /** The mandate of the primary `id` for this slot. */
  confirm(slot: number, id: string, now: Instant): Confirmation {
    const dates = this.#datesOfWitnesses(slot, id, now);
    const askedAt = dates.toSorted((a, b) => b - a)[quorumOf(this.#primariesKnownTo(id).length) - 1];
    if (askedAt !== undefined) return { epoch: 0, askedAt };
    return { fault: "a majority of the masters has not confirmed lately that it still serves the slot" };
  }

  /**
   * A winner and its predecessor each count themselves, so two majorities need not overlap. But once all primaries name the winner, the
   * predecessor has no witness left beside itself. `readAt`: when the incarnation was read. An earlier map may mean an earlier term.
   */
  confirmAdmission(slot: number, id: string, now: Instant, readAt: Instant): Confirmation {
    const { length } = this.#datesOfWitnesses(slot, id, now).filter((date) => date >= readAt - SETTLE_MS);
    if (length > 0 && length === this.#primariesKnownTo(id).length) return { epoch: 0 };
    return { fault: "not every master of the cluster has confirmed lately that it serves the slot" };
  }

  /** The witnesses are the primaries that name `id`, in a map that can still give a mandate. */
  #datesOfWitnesses(slot: number, id: string, now: Instant): Instant[] {
    return this.#primariesKnownTo(id).flatMap((witness) => {
      const map = this.#mapOf(witness);
      if (map === undefined || ownerIn(map.ranges, slot) !== id) return [];
      const date = map.askedAt - SETTLE_MS;
      return now <= mandateEnd(date, this.#driftFactor) ? [date] : [];
    });
  }

  /** By the server's own map. Another map may still list a primary that was replaced long ago, and has heard nothing since. */
  #primariesKnownTo(id: string): string[] {
    return [...new Set(this.#mapOf(id)?.ranges.map((range) => range.id))];
  }
}
