/**
 * Notices when a program has dropped a lease that renews by default (K15). The program gets a `Lease` of its own, which the library
 * references only weakly.
 */
import { getEventListeners } from "node:events";

import { updatedBy, warn } from "../support/callbacks.ts";
import { quoted } from "../support/text.ts";
import type { Lease } from "./lease.ts";

/** For each shard of a locker. More would flood the log of a busy route. */
const WARNINGS_MAX = 10;

const warnings = new WeakMap<object, number>();

/** A `WeakRef` keeps its target until the event loop turns, which a loop in memory mode never lets it. So the target is emptied at the end. */
interface Box {
  lease: Lease | undefined;
}

/** A lease and its signal keep the box, and so the lease. */
const boxes = new WeakMap<Lease | AbortSignal, Box | undefined>();

export class Handle {
  readonly #box: WeakRef<Box>;
  #signal: WeakRef<AbortSignal> | undefined;

  constructor(lease: Lease) {
    const box = { lease };
    boxes.set(lease, box);
    this.#box = new WeakRef(box);
  }

  /** Undefined once it has been collected, or has ended. */
  get lease(): Lease | undefined {
    return this.#box.deref()?.lease;
  }

  /**
   * A signal that keeps the lease from being collected. `source` can't be that signal: the library must keep it, to abort whatever
   * `AbortSignal.any` has derived from it.
   */
  signalOf(source: AbortSignal): AbortSignal {
    // Older versions of jsdom lack `any`. The lease then renews until its release.
    const signal = "any" in AbortSignal ? updatedBy(AbortSignal.any([source]), () => source.aborted) : source;
    boxes.set(signal, this.#box.deref());
    this.#signal = new WeakRef(signal);
    return signal;
  }

  /** Call when the signal has aborted or never will. Node keeps a derived signal for as long as it has a listener. */
  end(): void {
    const [box, signal] = [this.#box.deref(), this.#signal?.deref()];
    if (box !== undefined) box.lease = undefined;
    if (signal === undefined) return;
    for (const listener of getEventListeners(signal, "abort") as (() => void)[])
      for (const capture of [false, true]) signal.removeEventListener("abort", listener, { capture });
  }
}

export function warnOfDropped(keys: readonly string[], shard: object): void {
  const count = (warnings.get(shard) ?? 0) + 1;
  warnings.set(shard, count);
  if (count > WARNINGS_MAX) return;
  warn(
    `the lease of ${quoted(keys)} was garbage-collected without a release, so it is no longer extended and will expire. ` +
      "Release it in a finally block. To let a lock expire, pass ttlMs; to keep it until close(), pass autoExtend: true" +
      (count === WARNINGS_MAX ? ". Further warnings of this kind are suppressed" : ""),
    "HOLDFAST_DROPPED_LEASE",
  );
}
