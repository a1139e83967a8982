/** A locker's subscription to the servers' word that a key is free (W2). It lasts while calls wait, and a little longer. */
import type { Clock, Timer } from "../clock/clock.ts";
import type { Fleets } from "../quorum/fleet.ts";
import { outside } from "../support/callbacks.ts";
import type { Lines } from "./lines.ts";

export class Notices {
  /** How many calls and watches need it. */
  users = 0;
  /** By key: those that wait for it without taking it. */
  readonly watchers: Map<string, () => void> = new Map();
  readonly #fleets: Fleets;
  readonly #lines: Lines;
  readonly #clock: Clock;
  readonly #idleMs: number;
  #isOn = false;
  #idle: Timer | undefined;

  constructor(fleets: Fleets, lines: Lines, clock: Clock, idleMs: number) {
    this.#fleets = fleets;
    this.#lines = lines;
    this.#clock = clock;
    this.#idleMs = idleMs;
  }

  get isListening(): boolean {
    return this.#isOn && this.#fleets.isListening;
  }

  begin(): void {
    this.users++;
    this.#idle?.cancel();
    if (this.#isOn) return;
    this.#isOn = true;
    outside(() =>
      this.#fleets.listen(
        (key) => this.#hear(key),
        () => this.#onReady(),
      ),
    );
  }

  end(): void {
    if (--this.users > 0) return;
    if (this.#idleMs === 0) this.close();
    else this.#idle = this.#clock.at(this.#clock.coarseNow() + this.#idleMs, () => this.close(), true);
  }

  /** Unless another watcher has taken its place. */
  unwatch(key: string, watcher: () => void): void {
    if (this.watchers.get(key) === watcher) this.watchers.delete(key);
  }

  /** Gives up this locker's place, so that the next waiter hears of a free key. */
  leave(key: string): void {
    for (const voter of this.#fleets.of([key]).voters)
      void voter.order({ op: "queue", key, isWatcher: false });
  }

  close(): void {
    this.#idle?.cancel();
    this.#isOn = false;
    this.#fleets.stopListening();
  }

  #hear(key: string): void {
    if (key === "") return;
    this.watchers.get(key)?.();
    if (!this.#lines.notify(key) && !this.watchers.has(key)) this.leave(key);
  }

  /** Earlier notices were missed. */
  #onReady(): void {
    if (!this.isListening) return;
    this.#lines.notifyAll();
    for (const watcher of this.watchers.values()) watcher();
  }
}
