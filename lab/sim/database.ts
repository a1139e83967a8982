/** The keys of a simulated server. In a cluster, each hash slot has a marker of its own, and so the state of a whole node. */
import { slotOf } from "../../src/cluster/slots.ts";
import type { ServerFacts } from "../../src/node/format/admission.ts";
import { NodeState } from "../../src/node/memory/node-state.ts";
import type { Notify } from "../../src/node/memory/wait-queue.ts";

export class Database {
  readonly #facts: ServerFacts;
  readonly #notify: Notify;
  readonly #hasSlots: () => boolean;
  /** Outside a cluster, all keys are in slot 0. */
  readonly #slots = new Map<number, NodeState>();

  constructor(facts: ServerFacts, notify: Notify, hasSlots: () => boolean) {
    this.#facts = facts;
    this.#notify = notify;
    this.#hasSlots = hasSlots;
  }

  of(key: string): NodeState {
    const slot = this.#hasSlots() ? slotOf(key) : 0;
    const state = this.#slots.get(slot) ?? new NodeState(this.#facts, undefined, this.#notify);
    this.#slots.set(slot, state);
    return state;
  }

  /** A snapshot, or the data of a replica that has these facts. */
  copy(facts: ServerFacts = this.#facts, notify: Notify = this.#notify): Database {
    const copy = new Database(facts, notify, this.#hasSlots);
    for (const [slot, state] of this.#slots) copy.#slots.set(slot, state.copy(facts, notify));
    return copy;
  }

  /** Moves a slot here from another server. */
  take(slot: number, source: Database): void {
    const state = source.#slots.get(slot);
    source.#slots.delete(slot);
    if (state !== undefined) this.#slots.set(slot, state.copy(this.#facts, this.#notify));
  }

  sweep(nowUs: number): void {
    for (const state of this.#slots.values()) state.sweep(nowUs);
  }
}
