/** Merges the views of the running clients: a node counts as quarantined while one sees it so, and none has seen it vote since. */
import type { Condition } from "../../history/history.ts";
import type { NodeSighting } from "../client/terms.ts";
import type { Journal } from "../run/journal.ts";
import { monotonicMs } from "../machine/monotonic.ts";

const CONDITIONS: Readonly<Record<string, Condition>> = { unadmitted: "empty", quarantined: "quarantined" };

export class Sightings {
  readonly #journal: Journal;
  /** By node and client. */
  readonly #states = new Map<string, Map<string, Condition | undefined>>();

  constructor(journal: Journal) {
    this.#journal = journal;
  }

  saw(client: string, { node, state }: NodeSighting): void {
    const states = this.#states.get(node) ?? new Map<string, Condition | undefined>();
    if (state === "admitted") states.clear();
    this.#states.set(node, states.set(client, CONDITIONS[state]));
    this.#record(node, states);
  }

  /** Forgets the view of a client that is dead or stopped. */
  gone(client: string): void {
    for (const [node, states] of this.#states) if (states.delete(client)) this.#record(node, states);
  }

  #record(node: string, states: Map<string, Condition | undefined>): void {
    const seen = [...states.values()];
    for (const condition of Object.values(CONDITIONS))
      this.#journal.condition(monotonicMs(), node, condition, seen.includes(condition));
  }
}
