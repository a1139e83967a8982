/**
 * Locks that outlive their lease: a finished job's, and those of `holdAtLeastMs` and `lockDelayMs`. The servers get the whole remaining
 * time, so such a lock ends on time whatever becomes of this process. While that lives, it puts the lock back on a server that returns.
 */
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import type { HeldLock, ReleaseReport } from "../quorum/lock.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import { retryMs } from "../waiting/patience.ts";

type Context = Pick<FleetContext, "background" | "clock">;

export class KeptLocks {
  /** Locks whose end too few servers know. A closing locker waits for them. */
  readonly storing: OpenCalls = new OpenCalls();
  readonly #context: Context;
  readonly #locks = new Map<HeldLock, { readonly until: Instant | undefined; readonly timer: Timer }>();
  #isClosed = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves once a quorum knows the end, so that the process may exit, or once the lock has expired without that. */
  keep(lock: HeldLock, until: Instant): Promise<ReleaseReport> {
    this.#locks.set(lock, { until, timer: this.#context.background.at(until, () => this.forget(lock)) });
    return this.storing.during(this.#store(lock, until));
  }

  /** For a lost lease. Until its end or release, its plain key still keeps other libraries out. */
  protect(lock: HeldLock): void {
    const timer = this.#context.background.at(lock.endsAt, () => this.forget(lock));
    this.#locks.set(lock, { until: undefined, timer });
    lock.mend();
  }

  restoreAll(has: (nodeKeys: readonly string[]) => boolean): void {
    for (const [lock, { until }] of this.#locks) {
      if (!has(lock.nodeKeys)) continue;
      if (until === undefined) lock.mend();
      else void this.#ask(lock, until);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const lock of this.#locks.keys()) this.forget(lock);
  }

  async #store(lock: HeldLock, until: Instant): Promise<ReleaseReport> {
    const { clock } = this.#context;
    for (let repeats = 0; ; repeats++) {
      const { votes, answers } = await this.#ask(lock, until);
      const { fleet } = lock;
      if (votes.length >= fleet.quorum) return { outcome: "detached", uncertain: [] };
      const leftMs = Math.min(until, lock.endsAt) - clock.now();
      const uncertain = fleet.voters
        .filter((_, server) => !("nowUs" in (answers[server] ?? {})))
        .map(({ name }) => name);
      if (leftMs <= 0 || this.#isClosed || !this.#locks.has(lock))
        return { outcome: uncertain.length > 0 ? "uncertain" : "expired", uncertain };
      await sleep(clock, Math.min(leftMs, retryMs(repeats)), [fleet.change]);
    }
  }

  async #ask(lock: HeldLock, until: Instant): Promise<Round> {
    const { fleet } = lock;
    const turn = fleet.shared.gate.enter("renewal");
    if (turn !== undefined) await turn;
    const round = lock.keep(until - fleet.clock.now());
    await round.decided;
    fleet.shared.gate.leave("renewal");
    // It was released by force, or has had another holder.
    if (round.refusals > fleet.voters.length - fleet.quorum) this.forget(lock);
    return round;
  }

  forget(lock: HeldLock): void {
    // Hashing a lock would cost every release.
    if (this.#locks.size === 0) return;
    this.#locks.get(lock)?.timer.cancel();
    this.#locks.delete(lock);
  }
}
