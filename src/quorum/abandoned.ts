/** The values of a locker's failed attempts that a silent node may have granted. Such a lock awaits its release, and is no holder (C10). */
import type { Tally } from "./tally.ts";

/** Bounds memory. A value matters only until its node is back and has had the release. */
const VALUES_MAX = 1_000;

export class Abandoned {
  readonly #values = new Set<string>();

  note(holder: string, { votes }: Pick<Tally, "votes">): void {
    if (!votes.some((vote) => vote?.kind === "faulted")) return;
    const [oldest] = this.#values;
    if (oldest !== undefined && this.#values.size >= VALUES_MAX) this.#values.delete(oldest);
    this.#values.add(holder);
  }

  has(value: string): boolean {
    return this.#values.has(value);
  }
}

const byRules = new WeakMap<object, Abandoned>();

/** `rules` stands for the locker: in a cluster, each slot has a protocol of its own. */
export function abandonedBy(rules: object): Abandoned {
  let abandoned = byRules.get(rules);
  if (abandoned === undefined) byRules.set(rules, (abandoned = new Abandoned()));
  return abandoned;
}
