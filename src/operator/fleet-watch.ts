/**
 * Polls a fleet for `top` and `serve`. Each poll reads the nodes and the known locks. New locks come from the fence feed and from
 * a background scan, which pauses to limit the load on servers with millions of keys.
 */
import { monotonicMs } from "../clock/machine-time.ts";
import { isInEveryQuorum, lockView } from "../listing/lock-view.ts";
import type { LockerOptions } from "../options/options.ts";
import { FleetReader } from "./fleet-reader.ts";
import type { FleetView } from "./fleet-view.ts";
import { type LastHolder, lastHolderOf } from "./last-holder.ts";
import { LastKnown } from "./last-known.ts";
import { sleep } from "./time.ts";
import { TrialRounds } from "./trial-rounds.ts";

/** A slower node is shown as silent, and does not delay the next poll. */
const TIMEOUT_MS = 500;

/** The first view waits up to this time for the first scan. */
const FIRST_VIEW_MS = 200;

/** Its node states come from repeated test locks. */
export class FleetWatch implements AsyncDisposable {
  readonly #rounds: TrialRounds;
  readonly #reader: FleetReader;
  readonly #everyMs: number;
  readonly #stopped = new AbortController();
  #wake = new AbortController();

  constructor(options: LockerOptions, everyMs: number) {
    this.#rounds = new TrialRounds(options);
    this.#reader = new FleetReader(this.#rounds);
    this.#everyMs = everyMs;
  }

  /** Runs until `stop`. Rejects only on a bug in the reader. */
  async run(onView: (view: FleetView) => void): Promise<void> {
    await this.#reader.opened();
    const firstScan = this.#scan();
    await Promise.race([firstScan, this.#pause(FIRST_VIEW_MS, this.#stopped.signal)]);
    await Promise.all([firstScan.then((tookMs) => this.#scanLoop(tookMs)), this.#pollLoop(onView)]);
  }

  /** Polls at once. */
  refresh(): void {
    this.#wake.abort();
  }

  stop(): void {
    this.#stopped.abort();
    this.#wake.abort();
  }

  /** For each key: null unless it is free, and the nodes remember its last lock. It never returns another program's value. */
  async lastHolders(keys: readonly string[], shardName: string): Promise<(LastHolder | null)[]> {
    return (await this.#reader.readKeys(keys, shardName)).map(({ key, shard, states, readings }) => {
      const { state = "minority" } = lockView(key, shard, states, readings) ?? {};
      return state === "minority" && isInEveryQuorum(readings, Boolean) ? lastHolderOf(readings) : null;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#reader[Symbol.asyncDispose]();
    await this.#rounds[Symbol.asyncDispose]();
  }

  async #scanLoop(firstTookMs: number): Promise<void> {
    // Show the result of the first scan without waiting for the next poll.
    this.refresh();
    let tookMs = firstTookMs;
    let ended = monotonicMs();
    while (await this.#pause(this.#everyMs, this.#stopped.signal)) {
      // Checked at every poll, since the pause shrinks if a feed closes.
      if (monotonicMs() - ended < this.#reader.pauseMs(tookMs)) continue;
      tookMs = await this.#scan();
      ended = monotonicMs();
    }
  }

  /** Resolves to the duration of the scan in ms. */
  async #scan(): Promise<number> {
    const began = monotonicMs();
    await this.#reader.scan({ signal: this.#stopped.signal, opensFeed: true });
    return monotonicMs() - began;
  }

  async #pollLoop(onView: (view: FleetView) => void): Promise<void> {
    const lastKnown = new LastKnown(this.#reader);
    do {
      this.#wake = new AbortController();
      const view = await lastKnown.completed(await this.#reader.poll(TIMEOUT_MS));
      if (this.#stopped.signal.aborted) return;
      onView(view);
      await this.#pause(this.#everyMs, this.#wake.signal);
    } while (!this.#stopped.signal.aborted);
  }

  /** Resolves to false after `stop`. */
  async #pause(ms: number, signal: AbortSignal): Promise<boolean> {
    await sleep(ms, signal);
    return !this.#stopped.signal.aborted;
  }
}
