/**
 * One lease in the thread that renews it. It is an ordinary adopted lease, which reports every change to the main thread.
 * Trusted: the kernel relies on this file to report the lease's own validity and loss.
 */
import type { Instant } from "../../clock/clock.ts";
import { controlOf, type LeaseControl } from "../../lease/lease-control.ts";
import type { Lease } from "../../lease/lease.ts";
import { PULSE_MS, type Request, type Standing } from "./messages.ts";

export class KeptLease {
  /** Resolves after the first report, or rejects with the error of the adoption. */
  readonly adopted: Promise<void>;
  readonly #maxBlockMs: number;
  readonly #report: (standing: Partial<Standing>) => void;
  readonly #onMainClock: (instant: Instant) => Instant;
  readonly #abandoned = new AbortController();
  /** Undefined until the adoption, and if that has failed. */
  #control: LeaseControl | undefined;
  #hasFailed = false;

  constructor(
    adopt: (signal: AbortSignal) => Promise<Lease>,
    maxBlockMs: number,
    onMainClock: (instant: Instant) => Instant,
    report: (standing: Partial<Standing>) => void,
  ) {
    this.#maxBlockMs = maxBlockMs;
    this.#onMainClock = onMainClock;
    this.#report = report;
    this.adopted = adopt(this.#abandoned.signal).then(
      (lease) => {
        this.#control = controlOf(lease);
        this.report();
      },
      (error: unknown) => {
        this.#hasFailed = true;
        throw error;
      },
    );
  }

  /** Its lock has expired on the nodes, so not even a release is left to do. */
  get isOver(): boolean {
    if (this.#control === undefined) return this.#hasFailed;
    const { clock, isOpen, lock } = this.#control;
    return !isOpen && clock.coarseNow() > lock.endsAt + lock.ttlMs;
  }

  /** Stops the renewal once the main thread has been silent for too long, and resumes it if the lease has outlived that. */
  noteSilence(ms: number): void {
    const control = this.#control;
    const isHung = ms > this.#maxBlockMs + PULSE_MS;
    if (control?.isOpen !== true || isHung === control.renewal.isPaused) return;
    control.renewal.pause(isHung);
    this.report();
  }

  report(): void {
    const control = this.#control;
    if (control === undefined || control.isReleased) return;
    const { lock, terms, extensions } = control;
    const cause = control.loss()?.lossCause;
    const [endsAt, validUntil] = [control.endsAt, control.validUntil];
    this.#report({
      endsAt: this.#onMainClock(endsAt) + terms.call.reserveMs,
      validUntil: this.#onMainClock(validUntil < endsAt ? validUntil : lock.validUntil),
      confirmedAt: this.#onMainClock(lock.confirmedAt),
      ttlMs: lock.ttlMs,
      waiters: lock.waiters,
      extensions,
      isAtLimit: endsAt < lock.endsAt - terms.call.reserveMs,
      loss:
        cause === undefined || cause === "released" ? undefined : { cause, isWarning: validUntil >= endsAt },
      explanation: control.renewal.isPaused
        ? hung(this.#maxBlockMs)
        : control.explain(cause === "expired" ? cause : "gone"),
    });
  }

  /** A request before the adoption can only be that of a call that was refused or has given up. */
  async serve(request: Request): Promise<unknown> {
    if (this.#control === undefined) {
      this.#abandoned.abort();
      await this.adopted;
    }
    if (this.#control === undefined) throw new Error("the lease was never adopted");
    try {
      return await serve(this.#control, request);
    } finally {
      this.report();
    }
  }
}

function serve(control: LeaseControl, request: Request): unknown {
  const { lease, terms, clock } = control;
  switch (request.op) {
    case "extend":
      return lease.extend(request.ttlMs);
    case "release":
      if (request.doneForMs !== undefined) terms.doneUntil = clock.now() + request.doneForMs;
      return control.release(request.work);
    case "lose":
      return control.lose(request.loss.cause, request.loss.isWarning);
    case "confirm":
      return control.resolveDoubt()?.then(() => {});
    case "refresh":
    case "downgrade":
    case "detach":
      return lease[request.op]();
  }
}

function hung(maxBlockMs: number): Standing["explanation"] {
  const what = `lost: the event loop was blocked for longer than the call's maxBlockMs of ${maxBlockMs} ms, so its renewal stopped`;
  return { nodes: [], what };
}
