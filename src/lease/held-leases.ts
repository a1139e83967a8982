/** The leases of one shard, from their grant until their lock is released or left on the servers. */
import type { ReleaseReport } from "../quorum/lock.ts";
import type { FleetContext } from "../quorum/shared.ts";
import { removeFrom } from "../support/unordered.ts";
import { slotIn } from "../table/names.ts";
import type { Instant } from "../clock/clock.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { KeptLocks } from "./kept-locks.ts";
import type { Holding, LeaseControl } from "./lease-control.ts";
import type { Work } from "./terms.ts";

/** A client whose release has told a waiter leaves it the key for so many of the release's round trips. */
const YIELD_TRIPS = 3;
/** Meanwhile its own next call has no place in the servers' lines, so a distant client would lose turns to later calls. */
const YIELD_MS_MAX = 25;
/** Beyond this many unconfirmed releases, every caller waits for its own, which bounds their memory. */
const UNCONFIRMED_MAX = 1_024;

export class HeldLeases {
  readonly kept: KeptLocks;
  /** Calls of `extend`. A release doesn't end them, so a closing locker waits for their answers. */
  readonly extending: OpenCalls = new OpenCalls();
  readonly #held: Holding[] = [];
  #isClosed = false;

  constructor(context: Pick<FleetContext, "background" | "clock">) {
    this.kept = new KeptLocks(context);
  }

  /** Every lease that is neither lost nor released. */
  get all(): LeaseControl[] {
    return this.#held.flatMap(({ control }) => control ?? []);
  }

  get isBusy(): boolean {
    return this.#held.length > 0 || this.kept.storing.count > 0;
  }

  add(holding: Holding): void {
    holding.index = this.#held.push(holding) - 1;
  }

  remove(holding: Holding): void {
    removeFrom(this.#held, holding);
  }

  /** Call when a server has returned, and may lack the lock of any key that it `has`. */
  restoreAll(has: (nodeKeys: readonly string[]) => boolean): void {
    for (const control of this.all)
      if (!control.terms.call.inThread && has(control.lock.nodeKeys)) control.renewal.restore();
    this.kept.restoreAll(has);
  }

  /** Never rejects. */
  release(control: LeaseControl, work: Work): Promise<ReleaseReport> {
    if (this.#isClosed) return Promise.resolve({ outcome: "uncertain", uncertain: control.lock.serverNames });
    const keptUntil = keptUntilOf(control, work);
    return keptUntil > -Infinity && keptUntil > control.clock.now()
      ? this.#keep(control, keptUntil)
      : this.#give(control);
  }

  async #keep(control: LeaseControl, until: Instant): Promise<ReleaseReport> {
    const { lock, terms } = control;
    const isDelay = terms.call.lockDelayMs > 0 && wasLost(control);
    terms.home.lines.leave(terms);
    const report = await this.kept.keep(lock, until);
    return isDelay ? { ...report, outcome: "expired" } : report;
  }

  #give(control: LeaseControl): Promise<ReleaseReport> {
    const { lock, terms, clock } = control;
    const {
      lines,
      open,
      fleets: { shared },
    } = terms.home;
    this.kept.forget(lock);
    const next = lines.successorOf(terms);
    const releasing = lock.release(next !== "at once");
    if (next !== "after others") lines.leave(terms);
    if (terms.onReleaseWritten !== undefined) this.#afterWrite(control, terms.onReleaseWritten);
    open.begin();
    shared.releases++;
    return releasing.decided.then(() => {
      shared.releases--;
      if (!releasing.isConfirmed) shared.unconfirmed = releasing;
      open.end();
      if (releasing.hasTold) lines.holdBack(lock.nodeKeys, yieldMs(clock.coarseNow() - control.endedAt));
      if (next === "after others") lines.leave(terms);
      return { outcome: releasing.isConfirmed ? "released" : "uncertain", uncertain: releasing.uncertain };
    });
  }

  /** For `awaitRelease: false`. Some clients write only in a later turn of the event loop. */
  #afterWrite({ clock, lock }: LeaseControl, run: () => void): void {
    if (lock.fleet.canRenew && lock.fleet.shared.releases < UNCONFIRMED_MAX)
      clock.whenRead(() => clock.whenRead(run));
  }

  close(): void {
    this.#isClosed = true;
    this.kept.close();
  }
}

function yieldMs(tripMs: number): number {
  return Math.min(YIELD_TRIPS * tripMs, YIELD_MS_MAX);
}

/** A lock outlives its lease for `lockDelayMs` after a loss, and for finished work. A permit does for any call that was made. */
function keptUntilOf(control: LeaseControl, work: Work): Instant {
  const { call, doneUntil, handedOutAt } = control.terms;
  const { holdAtLeastMs, lockDelayMs, keys } = call;
  if (holdAtLeastMs === 0 && lockDelayMs === 0 && doneUntil === undefined) return -Infinity;
  if (lockDelayMs > 0 && wasLost(control)) return control.grantedUntil + lockDelayMs;
  const stays =
    slotIn(keys[0] ?? "") === undefined ? work === "done" && !wasLost(control) : work !== "unused";
  return stays && control.lock.releasing === undefined
    ? (doneUntil ?? handedOutAt + holdAtLeastMs)
    : -Infinity;
}

function wasLost(control: LeaseControl): boolean {
  return control.loss() !== undefined || control.clock.now() >= control.grantedUntil;
}
