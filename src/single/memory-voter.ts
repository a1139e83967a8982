/** The memory of this process as one locker's voter. It is always there, and never in quarantine. */
import { type Clock, nextMicrotask } from "../clock/clock.ts";
import { ServerClock } from "../clock/server-clock.ts";
import type { Order } from "../table/calls.ts";
import type { Snapshot } from "../table/snapshot.ts";
import type { Memory } from "./memory.ts";
import { type Standing, VOTES } from "./standing.ts";
import type { Ballot, Batch, Releaser, Scan, Voter } from "./voter.ts";

export class MemoryVoter implements Voter {
  readonly name = "memory";
  readonly clock: ServerClock = new ServerClock();
  readonly standing: Standing = { ...VOTES, detail: "in this thread of this process" };
  readonly isSilent = false;
  readonly isIdle = true;
  readonly backlog = undefined;
  readonly quietForMs = 0;
  readonly roundTripMs = 0;
  isListening = false;
  readonly #memory: Memory;
  readonly #waiter: string;
  readonly #own: Clock;

  constructor(memory: Memory, waiter: string, clock: Clock) {
    this.#memory = memory;
    this.#waiter = waiter;
    this.#own = clock;
    this.#noteTime(memory.read([]).nowUs);
  }

  take({ requests }: Batch<Ballot>): void {
    nextMicrotask(() => {
      for (const ballot of requests) {
        const answer = this.#memory.take(ballot, this.#waiter);
        ballot.hear(0, answer, this.#noteTime(answer.nowUs));
      }
    });
  }

  give({ requests }: Batch<Releaser>): void {
    nextMicrotask(() => {
      for (const releaser of requests) releaser.hear(0, this.#memory.give(releaser) ? "told" : undefined);
    });
  }

  async order(order: Order): Promise<undefined> {
    await Promise.resolve();
    this.#memory.order(order, this.#waiter);
    return undefined;
  }

  read(keys: readonly string[]): Promise<Snapshot> {
    return Promise.resolve().then(() => this.#memory.read(keys));
  }

  async scan(prefix: string): Promise<Scan> {
    const names = this.#memory.keys().filter((key) => key.startsWith(prefix));
    const { mark, keys } = await this.read(names);
    return { mark, keys: new Map(keys.map((found, at) => [names[at] ?? "", found])), listeners: undefined };
  }

  listen(heard: (key: string) => void, ready: () => void): void {
    this.isListening = true;
    this.#memory.listen(this.#waiter, heard);
    nextMicrotask(ready);
  }

  stopListening(): void {
    this.isListening = false;
    this.#memory.listen(this.#waiter);
  }

  #noteTime(nowUs: number): number {
    const at = this.#own.coarseNow();
    this.clock.observe({ low: nowUs - at * 1_000, high: nowUs - at * 1_000, at });
    return at;
  }
}
