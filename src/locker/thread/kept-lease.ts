/**
 * One lease in the thread that renews it. It is an ordinary adopted lease (H1), which reports every change to the main thread (H2).
 * Trusted: the kernel relies on this file to report the lease's own validity and loss (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";
import { LeaseLostError } from "../../errors.ts";
import type { LeaseControl } from "../../lease/lease-control.ts";
import { controlOf, type Lease } from "../../lease/lease.ts";
import { messageOf } from "../../support/text.ts";
import { PULSE_MS, type Request, type Standing } from "./messages.ts";

export class KeptLease {
  readonly #maxBlockMs: number;
  readonly #report: (standing: Partial<Standing>) => void;
  readonly #onMainClock: (instant: Instant) => Instant;
  readonly #adopted: Promise<void>;
  /** Undefined until the adoption, and if that has failed. */
  #control: LeaseControl | undefined;
  #hasFailed = false;

  constructor(
    adoption: Promise<Lease>,
    maxBlockMs: number,
    onMainClock: (instant: Instant) => Instant,
    report: (standing: Partial<Standing>) => void,
  ) {
    this.#maxBlockMs = maxBlockMs;
    this.#onMainClock = onMainClock;
    this.#report = report;
    this.#adopted = adoption.then(
      (lease) => {
        this.#control = controlOf(lease);
        this.report();
      },
      (error: unknown) => {
        this.#hasFailed = true;
        report(failedAdoption(error));
      },
    );
  }

  /** Its lock has expired on the nodes, so not even a release is left to do. */
  get isOver(): boolean {
    if (this.#control === undefined) return this.#hasFailed;
    const { clock, isOpen, lock } = this.#control;
    return !isOpen && clock.coarseNow() > lock.endsAt + lock.ttlMs;
  }

  /** Stops the renewal once the main thread has been silent for too long, and resumes it if the lease has outlived that (H4). */
  noteSilence(ms: number): void {
    const control = this.#control;
    const isHung = ms > this.#maxBlockMs + PULSE_MS;
    if (control?.isOpen !== true || isHung === control.extender.isPaused) return;
    control.extender.pause(isHung);
    this.report();
  }

  report(): void {
    const control = this.#control;
    if (control === undefined || control.isReleased) return;
    const { lock, terms, extensions } = control;
    if (lock.isExposed) control.lose("gone");
    const cause = control.loss()?.lossCause;
    const [endsAt, validUntil] = [control.endsAt, control.validUntil];
    this.#report({
      endsAt: this.#onMainClock(endsAt) + terms.call.reserveMs,
      validUntil: this.#onMainClock(validUntil < endsAt ? validUntil : lock.validUntil),
      confirmedAt: this.#onMainClock(lock.confirmedAt),
      ttlMs: lock.ttlMs,
      waiting: lock.waiting,
      extensions,
      isAtLimit: endsAt < lock.endsAt - terms.call.reserveMs,
      loss:
        cause === undefined || cause === "released" ? undefined : { cause, isWarning: validUntil >= endsAt },
      explanation: control.extender.isPaused
        ? hung(this.#maxBlockMs)
        : control.explain(cause === "expired" ? cause : "gone"),
    });
  }

  async serve(request: Request): Promise<unknown> {
    if (this.#control === undefined) await this.#adopted;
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

/** Unless the lock is gone, the validity of its grant still stands. */
function failedAdoption(error: unknown): Partial<Standing> {
  if (error instanceof LeaseLostError)
    return { loss: { cause: "gone", isWarning: false }, explanation: { nodes: error.nodes } };
  const what = `lost: the thread for maxBlockMs could not take it over (${messageOf(error)})`;
  return { loss: { cause: "expired", isWarning: true }, explanation: { nodes: [], what } };
}

function hung(maxBlockMs: number): Standing["explanation"] {
  const what = `lost: the event loop was blocked for longer than the call's maxBlockMs of ${maxBlockMs} ms, so its renewal stopped`;
  return { nodes: [], what };
}
