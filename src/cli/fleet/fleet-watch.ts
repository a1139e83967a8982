/**
 * Polls a fleet for `top` and `serve`. Each poll reads the nodes and the known locks. New locks come from the fence feed and from
 * a background scan, which pauses to limit the load on servers with millions of keys.
 */
import { setTimeout as sleep } from "node:timers/promises";

import type { FleetReader } from "./fleet-reader.ts";
import type { FleetView } from "./fleet-view.ts";

/** A slower node is shown as silent, and does not delay the next poll. */
const TIMEOUT_MS = 500;

/** The first view waits up to this time for the first scan. */
const FIRST_VIEW_MS = 200;

export class FleetWatch {
  readonly #reader: FleetReader;
  readonly #everyMs: number;
  readonly #seen: (view: FleetView) => void;
  readonly #end = new AbortController();
  #wake = new AbortController();

  constructor(reader: FleetReader, everyMs: number, seen: (view: FleetView) => void) {
    this.#reader = reader;
    this.#everyMs = everyMs;
    this.#seen = seen;
  }

  /** Runs until `stop`. Rejects only on a bug in the reader. */
  async run(): Promise<void> {
    await this.#reader.opened();
    const search = this.#scan();
    await Promise.race([search, this.#pause(FIRST_VIEW_MS, this.#end.signal)]);
    await Promise.all([search.then((tookMs) => this.#scanLoop(tookMs)), this.#pollLoop()]);
  }

  refresh(): void {
    this.#wake.abort();
  }

  stop(): void {
    this.#end.abort();
    this.#wake.abort();
  }

  async #scanLoop(firstTookMs: number): Promise<void> {
    // Show the result of the first scan without waiting for the next poll.
    this.refresh();
    let [tookMs, ended] = [firstTookMs, performance.now()];
    while (await this.#pause(this.#everyMs, this.#end.signal)) {
      // Checked at every poll, since the pause shrinks if a feed closes.
      if (performance.now() - ended < this.#reader.pauseMs(tookMs)) continue;
      tookMs = await this.#scan();
      ended = performance.now();
    }
  }

  /** Resolves to the duration of the scan in ms. */
  async #scan(): Promise<number> {
    const began = performance.now();
    await this.#reader.find({ signal: this.#end.signal, follows: true });
    return performance.now() - began;
  }

  async #pollLoop(): Promise<void> {
    do {
      this.#wake = new AbortController();
      const view = await this.#reader.poll(TIMEOUT_MS);
      if (this.#end.signal.aborted) return;
      this.#seen(view);
      await this.#pause(this.#everyMs, this.#wake.signal);
    } while (!this.#end.signal.aborted);
  }

  /** Resolves to false after `stop`. */
  async #pause(ms: number, signal: AbortSignal): Promise<boolean> {
    await sleep(ms, undefined, { signal }).catch(() => {});
    return !this.#end.signal.aborted;
  }
}
