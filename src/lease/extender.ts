/** Runs the extensions of one lease, one at a time: on request, and automatically after a third of the ttl (K3). */
import { assert } from "../assert.ts";
import type { Instant, Timer } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { QuorumUnreachableError } from "../errors.ts";
import type { Renewal } from "../protocol/extend.ts";
import { reportsOfTally } from "../protocol/report.ts";
import { quoted } from "../text.ts";
import type { Beat } from "./beats.ts";
import type { LeaseControl } from "./lease-control.ts";
import { failedByClock, mayRestoreMore, mayRetry, mayWinLater, repeated } from "./rounds.ts";
import type { LeaseTerms } from "./terms.ts";

/** K3: the part of the ttl after which a lease is extended. */
export const BEAT_FRACTION: number = 1 / 3;
/** The retry delay, as a part of the remaining validity: larger allows fewer retries, smaller adds load. */
export const RETRY_FRACTION: number = 1 / 8;
const RETRY_MS_MIN = 10;
const REFRESH_INTERVAL_MS_MIN = 1_000;
const DOWNGRADE_RETRY_MS = 100;

export class Extender {
  readonly control: LeaseControl;
  /** The ttl of automatic extensions; `extend` can only raise it. */
  ttlMs: number;
  isStopped = false;
  /** The beat that it waits for, and its index there. */
  beat: Beat | undefined;
  index = 0;
  readonly #home: LeaseTerms["home"];
  #retry: Timer | undefined;

  constructor(control: LeaseControl) {
    this.control = control;
    this.#home = control.terms.home;
    this.ttlMs = control.terms.call.askedTtlMs ?? control.lock.ttlMs;
  }

  async extendBy(ttlMs: number = this.ttlMs): Promise<void> {
    const { control } = this;
    this.#home.checkTtl(ttlMs);
    const askedAt = this.#home.clock.coarseNow();
    const first = await this.#renew(ttlMs);
    // Most first rounds decide. Without the two async functions around them, one server extends about 10% more leases.
    const { kind, tally } = first.kind === "unknown" ? await this.#persist(first, askedAt, ttlMs) : first;
    if (kind !== "renewed") {
      control.throwIfEnded();
      const what = `extension of ${quoted(control.lease.keys)} not confirmed`;
      throw new QuorumUnreachableError(what, this.#home.quorum, reportsOfTally(tally, control.lock.nodeKeys));
    }
    // A release in the meantime is no error: programs call both without awaiting either.
    const loss = control.loss();
    if (loss !== undefined) throw loss;
    control.grant.tally = tally;
    this.ttlMs = Math.max(this.ttlMs, ttlMs);
  }

  async downgrade(): Promise<void> {
    const { lease, lock, terms } = this.control;
    while (this.control.extension !== undefined) await this.control.extension;
    lease.assertHeld();
    this.control.onYield?.("downgrade");
    lock.share();
    this.#home.queue.share(terms);
    for (;;) {
      const { kind } = await this.#renew(this.ttlMs);
      lease.assertHeld();
      if (kind === "renewed") return;
      await sleep(this.#home.clock, DOWNGRADE_RETRY_MS, [lease.signal, this.#home.closing]);
    }
  }

  async refresh(): Promise<"extended" | "verified"> {
    const { lease, lock } = this.control;
    if (this.#home.clock.now() - lock.extendedAt >= Math.max(this.ttlMs / 10, REFRESH_INTERVAL_MS_MIN))
      return this.extendBy().then(() => "extended");
    const finding = await lease.verify();
    if (finding === "lost" && lease.isHeld()) this.control.lose("gone");
    this.control.throwIfEnded();
    if (finding !== "unknown") return "verified";
    throw new QuorumUnreachableError(`${quoted(lease.keys)} not verified`, this.#home.quorum, []);
  }

  schedule(): void {
    const { lock, terms } = this.control;
    const ttlMs = lock.ttlMs - terms.call.lockDelayMs;
    if (!this.isStopped) this.#home.beats.add(this, lock.extendedAt + BEAT_FRACTION * ttlMs, ttlMs);
  }

  stop(): void {
    this.isStopped = true;
    this.#retry?.cancel();
    this.#home.beats.remove(this);
  }

  /** An automatic extension, retried until it succeeds or the lease ends. */
  extendAlone(): void {
    const { lock, terms } = this.control;
    const before = lock.extendedAt;
    void this.#renew(this.ttlMs).then(() => {
      if (this.isStopped) return;
      if (lock.extendedAt > before) return this.schedule();
      const now = this.#home.clock.now();
      const retryMs = Math.max(RETRY_MS_MIN, (lock.validUntil - terms.call.reserveMs - now) * RETRY_FRACTION);
      this.#retry = this.#home.clock.at(now + retryMs, () => this.extendAlone());
    });
  }

  noteExtended(beganAt: Instant): void {
    const { clock, events } = this.#home;
    this.control.extensions++;
    if (!events.isHeard) return;
    const { keys, fence } = this.control.lease;
    const durationMs = clock.coarseNow() - beganAt;
    events.emit(() => ({
      type: "extended",
      keys,
      fence,
      durationMs,
      remainingMs: this.control.remainingMs(),
    }));
    this.control.noteWaiters();
  }

  /** K4: puts the lock back on a restarted node, before the next one restarts. */
  async restore(): Promise<void> {
    const { control } = this;
    const ask = async (): Promise<Pick<Renewal, "tally">> => {
      while (control.extension !== undefined) await control.extension;
      if (this.isStopped || !control.isOpen) return {};
      const asked = control.lock.restore();
      control.extension = asked.then(() => (control.extension = undefined));
      return asked;
    };
    await repeated(await ask(), {
      home: this.#home,
      lock: control.lock,
      ask,
      needsAnother: mayRestoreMore,
    });
  }

  /** C6: a request that came late is repeated once. L10: so is one that met a hiccup, while that lasts. */
  async #persist(undecided: Renewal, askedAt: Instant, ttlMs: number): Promise<Renewal> {
    const { control } = this;
    const unlessLate = async (renewal: Renewal) => {
      const wasLate =
        failedByClock(renewal, control.lock) && (await mayRetry(renewal, control.lock, this.#home));
      return wasLate ? this.#renew(ttlMs) : renewal;
    };
    return this.#home.despiteHiccups({
      nodeKeys: control.lock.nodeKeys,
      until: control.grantedUntil,
      first: { askedAt, result: await unlessLate(undecided) },
      ask: () => this.#renew(ttlMs).then(unlessLate),
      isDecided: ({ kind }) => kind !== "unknown" || !control.isOpen,
    });
  }

  /** One round. Only a first one that fails enters the loop of rounds: on one server, that makes extensions about 7% faster. */
  #renew(ttlMs: number, isFirst = true): Promise<Renewal> {
    const { control } = this;
    if (control.extension !== undefined) return control.extension.then(() => this.#renew(ttlMs, isFirst));
    const beganAt = this.#home.clock.now();
    if (!control.isOpenAt(beganAt)) return Promise.resolve({ kind: "unknown" });
    const { maxHoldMs, lockDelayMs, reserveMs } = control.terms.call;
    const { grantedUntil } = control;
    const asked = control.lock.extend(ttlMs + lockDelayMs, control.acquiredAt + maxHoldMs + reserveMs);
    control.extension = asked;
    return asked.then((renewal) => {
      control.extension = undefined;
      assert(control.grantedUntil >= grantedUntil, "an extension shortened a lease");
      if (!control.isOpen) return renewal;
      if (renewal.kind === "renewed") this.noteExtended(beganAt);
      else this.#emitFailure(renewal.kind);
      if (renewal.kind === "lost") control.lose(renewal.cause);
      return isFirst && renewal.kind === "unknown" ? this.#repeat(renewal, ttlMs) : renewal;
    });
  }

  #repeat(failed: Renewal, ttlMs: number): Promise<Renewal> {
    const { control } = this;
    return repeated(failed, {
      home: this.#home,
      lock: control.lock,
      ask: () => this.#renew(ttlMs, false),
      needsAnother: (tally, lock) => control.isOpen && mayWinLater(tally, lock),
    });
  }

  #emitFailure(outcome: "lost" | "unknown"): void {
    const { lease, lock } = this.control;
    const { keys, fence } = lease;
    this.#home.events.emit(() => {
      const nodes = reportsOfTally(lock.failure, lock.nodeKeys);
      return { type: "extension-failed", keys, fence, outcome, remainingMs: lease.remainingMs(), nodes };
    });
  }
}
