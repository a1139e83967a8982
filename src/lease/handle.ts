/**
 * Warns when a program has dropped a lease that renews by default. The program gets a `Lease` of its own, which the library
 * references only weakly once it is being renewed.
 */
import { warn } from "../support/callbacks.ts";
import { quoted } from "../support/text.ts";
import type { Lease } from "./lease.ts";

/** For each shard of a locker. More would flood the log of a busy route. */
const WARNINGS_MAX = 10;

const warnings = new WeakMap<object, number>();

export class Handle {
  /** Strong at first: a `WeakRef` keeps its target until the event loop turns, which a loop in memory mode never lets it. */
  #lease: Lease | WeakRef<Lease> | undefined;

  constructor(lease: Lease) {
    this.#lease = lease;
  }

  /** Undefined once it has been collected. */
  get lease(): Lease | undefined {
    return this.#lease instanceof WeakRef ? this.#lease.deref() : this.#lease;
  }

  /** Call with each renewal. */
  warnIfDropped(keys: readonly string[], shard: object): void {
    if (!(this.#lease instanceof WeakRef)) this.#lease &&= new WeakRef(this.#lease);
    else if (this.#lease.deref() === undefined) {
      this.#lease = undefined;
      warnOfDropped(keys, shard);
    }
  }
}

function warnOfDropped(keys: readonly string[], shard: object): void {
  const count = (warnings.get(shard) ?? 0) + 1;
  warnings.set(shard, count);
  if (count > WARNINGS_MAX) return;
  warn(
    `the lease of ${quoted(keys)} was garbage-collected without a release. It stays locked until the locker closes, or its maxHoldMs ends. ` +
      "Release it in a finally block, or pass autoExtend: true if you mean to keep it" +
      (count === WARNINGS_MAX ? ". Further warnings of this kind are suppressed" : ""),
    "HOLDFAST_DROPPED_LEASE",
  );
}
