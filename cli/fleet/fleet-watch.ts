/**
 * Polls a fleet for `top` and `serve`. Each poll reads the nodes and the known locks. New locks come from the fence feed and from
 * a background scan, which pauses to limit the load on servers with millions of keys.
 */
import { setTimeout as sleep } from "node:timers/promises";

import type { FleetReader } from "./fleet-reader.ts";
import type { FleetView } from "./fleet-view.ts";
import { LastKnown } from "./last-known.ts";

/** A slower node is shown as silent, and does not delay the next poll. */
const TIMEOUT_MS = 500;

/** The first view waits up to this time for the first scan. */
const FIRST_VIEW_MS = 200;

export class FleetWatch {
  readonly #reader: FleetReader;
  readonly #everyMs: number;
  readonly #onView: (view: FleetView) => void;
  readonly #stopped = new AbortController();
  #wake = new AbortController();

  constructor(reader: FleetReader, everyMs: number, onView: (view: FleetView) => void) {
    this.#reader = reader;
    this.#everyMs = everyMs;
    this.#onView = onView;
  }

  /** Runs until `stop`. Rejects only on a bug in the reader. */
  async run(): Promise<void> {
    await this.#reader.opened();
    const firstScan = this.#scan();
    await Promise.race([firstScan, this.#pause(FIRST_VIEW_MS, this.#stopped.signal)]);
    await Promise.all([firstScan.then((tookMs) => this.#scanLoop(tookMs)), this.#pollLoop()]);
  }

  refresh(): void {
    this.#wake.abort();
  }

  stop(): void {
    this.#stopped.abort();
    this.#wake.abort();
  }

  async #scanLoop(firstTookMs: number): Promise<void> {
    // Show the result of the first scan without waiting for the next poll.
    this.refresh();
    let tookMs = firstTookMs;
    let ended = performance.now();
    while (await this.#pause(this.#everyMs, this.#stopped.signal)) {
      // Checked at every poll, since the pause shrinks if a feed closes.
      if (performance.now() - ended < this.#reader.pauseMs(tookMs)) continue;
      tookMs = await this.#scan();
      ended = performance.now();
    }
  }

  /** Resolves to the duration of the scan in ms. */
  async #scan(): Promise<number> {
    const began = performance.now();
    await this.#reader.scan({ signal: this.#stopped.signal, opensFeed: true });
    return performance.now() - began;
  }

  async #pollLoop(): Promise<void> {
    const lastKnown = new LastKnown(this.#reader);
    do {
      this.#wake = new AbortController();
      const view = await lastKnown.completed(await this.#reader.poll(TIMEOUT_MS));
      if (this.#stopped.signal.aborted) return;
      this.#onView(view);
      await this.#pause(this.#everyMs, this.#wake.signal);
    } while (!this.#stopped.signal.aborted);
  }

  /** Resolves to false after `stop`. */
  async #pause(ms: number, signal: AbortSignal): Promise<boolean> {
    await sleep(ms, undefined, { signal }).catch(() => {});
    return !this.#stopped.signal.aborted;
  }
}
