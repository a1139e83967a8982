/**
 * Chooses the fence that an attempt proposes (C2, C6): the nodes' time in µs, or more if the key's last fence
 * is ahead of it. The nodes check each proposal, so one that is too small only costs a round trip.
 */
import { assert } from "../support/assert.ts";

/** Bounds memory. Fences are rarely ahead of the nodes' time, so only extreme load reaches it. */
const REMEMBERED_KEYS_MAX = 10_000;

export class Proposals {
  /** Reported fences and own proposals by key, while one is ahead of the nodes' time. */
  readonly #learnt = new Map<string, number>();
  readonly #made = new Map<string, number>();
  readonly #leadUs: number;
  #tick = 0;
  #floor = 0;
  /** Of both maps; Infinity while they are empty. */
  #largest = Infinity;

  /** `leadMs`: the nodes refuse any proposal that is further ahead of their time (N8). */
  constructor(leadMs: number) {
    this.#leadUs = 1_000 * leadMs;
  }

  next(keys: readonly string[], tauUs: number): number {
    const most = tauUs + this.#leadUs;
    // The client's clock had jumped, so an earlier estimate of the nodes' time was too far ahead.
    if (this.#tick >= most) this.#tick = 0;
    this.#tick = Math.max(this.#tick + 1, tauUs);
    if (this.#tick > this.#largest) this.#forget();
    // One node with a wild clock must not push proposals beyond the limit of all other nodes.
    let fence = this.#floor < most ? this.#floor : 0;
    let made = 0;
    for (const key of keys) {
      const learnt = this.#learnt.get(key) ?? 0;
      if (learnt < most) fence = Math.max(fence, learnt);
      made = Math.max(made, this.#made.get(key) ?? 0);
    }
    const least = Math.max(this.#tick, fence + 1);
    const proposal = made >= least && made < most ? made + 1 : least;
    assert(proposal > fence, "a proposal is not larger than a known fence");
    assert(proposal > made || made >= most, "a client would propose a fence twice");
    if (proposal > this.#tick) this.#remember(this.#made, keys, proposal);
    return proposal;
  }

  learn(keys: readonly string[], fence: number): void {
    if (fence >= this.#tick) this.#remember(this.#learnt, keys, fence);
  }

  /** A node grants no fence below its floor, for any key. */
  learnFloor(floor: number): void {
    this.#floor = Math.max(this.#floor, floor);
  }

  #remember(ahead: Map<string, number>, keys: readonly string[], value: number): void {
    if (ahead.size >= REMEMBERED_KEYS_MAX) ahead.clear();
    for (const key of keys) ahead.set(key, Math.max(value, ahead.get(key) ?? 0));
    this.#largest = this.#largest === Infinity ? value : Math.max(this.#largest, value);
  }

  #forget(): void {
    this.#learnt.clear();
    this.#made.clear();
    this.#largest = Infinity;
  }
}
