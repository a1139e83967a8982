/** The leases of one shard, from their grant until their lock is released, handed over or left on the nodes. */
import type { LeaseControl } from "../lease/lease-control.ts";
import { controlOf, type Lease } from "../lease/lease.ts";
import type { Work } from "../lease/terms.ts";
import type { ReleaseReport } from "../quorum/held-lock.ts";
import type { Acquisition } from "./acquirer.ts";
import { HandOver } from "./hand-over.ts";
import { KeptLocks } from "./kept-locks.ts";

export class HeldLeases {
  /** Made for the first lock that may outlive its lease. */
  kept: KeptLocks | undefined;
  readonly #handOver = new HandOver();
  /** Not a Set: its discarded tables keep leases alive, which cost a third of the client's time at 200 locks. */
  readonly #held: Acquisition[] = [];
  #isClosed = false;

  /** Whether a lease is held, or a kept lock still needs extensions. */
  get isBusy(): boolean {
    if ((this.kept?.extending.count ?? 0) > 0) return true;
    return this.#held.some(({ lease }) => lease !== undefined && controlOf(lease).isLive);
  }

  /** Every lease that is neither lost nor released. */
  leases(): readonly Lease[] {
    return this.#held.flatMap(({ lease }) => lease ?? []);
  }

  add(acquisition: Acquisition): void {
    acquisition.index = this.#held.push(acquisition) - 1;
  }

  /** Moves the last lease into the gap. */
  remove(acquisition: Acquisition): void {
    const last = acquisition.index < 0 ? undefined : this.#held.pop();
    if (last !== undefined && last !== acquisition) {
      last.index = acquisition.index;
      this.#held[last.index] = last;
    }
    acquisition.index = -1;
  }

  release(acquisition: Acquisition, control: LeaseControl, work: Work): Promise<ReleaseReport> {
    const { call, doneUntil, home } = acquisition;
    const { lock } = control;
    if (this.#isClosed) return Promise.resolve(lock.report(home.clock.now(), false)); // No connection is left.
    if (call.holdAtLeastMs > 0 || call.lockDelayMs > 0 || doneUntil !== undefined) {
      this.kept ??= new KeptLocks(home, this.#handOver);
      const kept = this.kept.keep(acquisition, control, work);
      if (kept !== undefined) return kept;
    }
    const round = control.lastRound();
    if (round === undefined) return this.#handOver.releaseOrHandOver(acquisition, lock);
    return home.open.during(round.then(() => this.#handOver.releaseOrHandOver(acquisition, lock)));
  }

  /** Call when a server has returned, and may lack any lock (K4). */
  restoreAll(): void {
    for (const { call, home, lease } of this.#held)
      if (lease !== undefined && !call.inThread) home.restoration.add(controlOf(lease).extender);
  }

  close(): void {
    this.#isClosed = true;
    this.kept?.close();
  }
}
