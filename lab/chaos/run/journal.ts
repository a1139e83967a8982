/** Collects the history of a run and notifies listeners of each event. */
import type { Condition, History, HistoryEvent } from "../../history/history.ts";
import { ResourceState } from "../client/resource.ts";
import { targetOf, wordsOf } from "../definition/faults.ts";
import type { Fault } from "../definition/scenario.ts";

export class Journal {
  #events: HistoryEvent[] = [];
  readonly #conditions = new Set<string>();
  readonly #listeners = new Set<(event: HistoryEvent) => void>();

  /** Also serves as a cursor for reading later events. */
  get length(): number {
    return this.#events.length;
  }

  add(event: HistoryEvent): void {
    this.#events.push(event);
    for (const listener of this.#listeners) listener(event);
  }

  fault(at: number, fault: Fault): void {
    this.add({ at, type: "fault", fault: wordsOf(fault), target: targetOf(fault) });
  }

  /** Records a fact once, however often it is reported. */
  condition(at: number, target: string, condition: Condition, isOn: boolean): void {
    const name = `${target} ${condition}`;
    if (this.#conditions.has(name) === isOn) return;
    if (isOn) this.#conditions.add(name);
    else this.#conditions.delete(name);
    this.add({ at, type: "condition", target, condition, isOn });
  }

  is(target: string, condition: Condition): boolean {
    return this.#conditions.has(`${target} ${condition}`);
  }

  /** A resource whose writes are recorded here. */
  resource(now: () => number): ResourceState {
    return new ResourceState((write, isStored) =>
      this.add({ at: now(), type: "write", client: clientOf(write.op), ...write, isStored }),
    );
  }

  forget(matches: (event: HistoryEvent) => boolean): void {
    this.#events = this.#events.filter((event) => !matches(event));
  }

  countSince(place: number, matches: (event: HistoryEvent) => boolean): number {
    return this.#events.slice(place).filter(matches).length;
  }

  /** Returns a function that removes the listener. */
  listen(listener: (event: HistoryEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Sorted by time, since processes report events late. */
  history(): History {
    return this.#events.toSorted((a, b) => a.at - b.at);
  }
}

/** `c1#7` is an operation of c1, and `c1#58e16cc6` a holder of it. */
export function clientOf(name: string): string {
  return name.slice(0, name.indexOf("#"));
}
