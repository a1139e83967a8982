/** Who waits for a key. A queue keeps a killed client until its turn, so only those count that still listen for notices (Q3). */
import { parseLabel, type WaiterLabel } from "../node/client-name.ts";
import { ownerIn } from "../node/holder-parts.ts";
import { OPEN_TIME } from "../node/format/queue.ts";

export interface Waiter {
  /** The name of its locker in the queue. */
  readonly waiter: string;
  readonly owner: string | undefined;
  readonly waitedMs: number;
  /** Set if no node would say whether it still listens. */
  readonly mayBeDead?: true;
}

export type QueueEntry = readonly [waiter: string, sinceUs: number];

/** The clients that listen on one node. */
export class Listeners {
  readonly #names: ReadonlySet<string> | undefined;
  /** By waiter. */
  readonly #labels = new Map<string, WaiterLabel[]>();

  /** `names`: the notice channels without their prefix; undefined if the node hides them. */
  constructor(names: readonly string[] | undefined) {
    this.#names = names && new Set(names);
    for (const label of names?.flatMap((name) => parseLabel(name) ?? []) ?? [])
      this.#labels.set(label.waiter, [...(this.#labels.get(label.waiter) ?? []), label]);
  }

  /** The living waiters of a queue, each under its call's owner. The member that stores an open time is none (Q10). */
  waitersIn(queue: readonly QueueEntry[], nodeKey: string, nowUs: number): Waiter[] {
    return queue.flatMap(([waiter, sinceUs]) => {
      if (waiter === OPEN_TIME || this.#names?.has(waiter) === false) return [];
      const labels = this.#labels.get(waiter)?.filter(({ nodeKeys }) => nodeKeys.includes(nodeKey)) ?? [];
      const owners = labels.length > 0 ? labels.map(({ owner }) => owner) : [ownerIn(waiter)];
      const waitedMs = Math.max(0, (nowUs - sinceUs) / 1_000);
      return owners.map((owner) => ({ waiter, owner, waitedMs, ...(!this.#names && { mayBeDead: true }) }));
    });
  }
}

/** A client is queued on every node that denied it, and for every permit of a semaphore. It counts once, with its longest wait. */
export function mergeWaiters(all: readonly Waiter[]): Waiter[] {
  const isLabeled = ({ waiter, owner }: Waiter) => owner !== ownerIn(waiter);
  const labeled = new Set(all.filter(isLabeled).map(({ waiter }) => waiter));
  const merged = new Map<string, Waiter>();
  for (const each of all.toSorted((a, b) => b.waitedMs - a.waitedMs)) {
    const id = `${each.waiter} ${each.owner}`;
    // Some nodes may not have its label yet.
    if (!merged.has(id) && (isLabeled(each) || !labeled.has(each.waiter))) merged.set(id, each);
  }
  return [...merged.values()];
}
