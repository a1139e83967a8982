/**
 * The main thread's side of a lease that a thread renews. It sends the nodes no round. Its rules are those of any lease, applied
 * to the times that the thread has last reported.
 * Trusted: the kernel relies on this file to read the thread's reports before each check.
 */
import { type Instant, nextMicrotask } from "../../clock/clock.ts";
import { QuorumUnreachableError } from "../../errors.ts";
import { type Holding, LeaseControl } from "../../lease/lease-control.ts";
import { noteWaiters } from "../../lease/lease-events.ts";
import type { Explanation } from "../../lease/loss-texts.ts";
import type { DetectedLoss, LeaseToken, Work } from "../../lease/terms.ts";
import type { HeldLock, ReleaseReport } from "../../quorum/lock.ts";
import { checkTtl } from "../../options/settings.ts";
import { quoted } from "../../support/text.ts";
import type { Reply, Request, Standing } from "./messages.ts";

/** What a lease needs of its `ThreadLink`. */
interface LeaseLink {
  ask(lease: number, request: Request): Promise<Omit<Reply, "id">>;
  receive(): void;
  remove(lease: number): void;
}

export class ThreadLease extends LeaseControl {
  readonly #link: LeaseLink;
  readonly #holding: Holding;
  readonly #id: number;
  #standing: Partial<Standing> = {};

  constructor(lock: HeldLock, holding: Holding, link: LeaseLink, id: number) {
    super(lock, holding);
    this.#link = link;
    this.#holding = holding;
    this.#id = id;
  }

  /** Takes a report of the thread. A check may be in progress, so what follows from it comes later. */
  note(standing: Partial<Standing>): void {
    this.#standing = { ...this.#standing, ...standing };
    this.extensions = standing.extensions ?? this.extensions;
    if (hasTimes(standing)) {
      const { endsAt, validUntil, confirmedAt, ttlMs, waiters } = standing;
      Object.assign(this.lock, { endsAt, validUntil, confirmedAt, ttlMs, waiters });
    }
    nextMicrotask(() => {
      if (this.loss() === undefined && this.isOpen) noteWaiters(this);
    });
  }

  override get endsAt(): Instant {
    // The constructor of the base class reads it too.
    if (#link in this) this.#link.receive();
    return super.endsAt;
  }

  override get isInDoubt(): boolean {
    this.#link.receive();
    return super.isInDoubt;
  }

  override remainingMs(): number {
    this.#loseIfReported();
    return super.remainingMs();
  }

  override isOpenAt(now: Instant): boolean {
    this.#loseIfReported();
    return super.isOpenAt(now);
  }

  override lose(found: DetectedLoss, isWarning: boolean = found === "closed"): void {
    if (!this.isOpen) return;
    const { loss, isAtLimit = false } = this.#standing;
    const cause =
      found === "expired" ? (loss?.cause ?? (isAtLimit && isWarning ? "max-hold" : found)) : found;
    void this.#link.ask(this.#id, { op: "lose", loss: { cause, isWarning } });
    super.lose(cause, isWarning);
  }

  /** A stall of this thread explains nothing, unless the other one has stood still too and has yet to report. */
  override explain(cause: DetectedLoss): Explanation {
    const { explanation } = this.#standing;
    if (cause !== "expired" && cause !== "gone") return { nodes: [] };
    return explanation?.what !== undefined || explanation?.nodes.length ? explanation : super.explain(cause);
  }

  override resolveDoubt(): Promise<unknown> | undefined {
    return this.isInDoubt ? this.#link.ask(this.#id, { op: "confirm" }) : undefined;
  }

  override async extend(ttlMs?: number): Promise<void> {
    if (ttlMs !== undefined) checkTtl(this.terms.home.settings, ttlMs);
    await this.#ask("extension", { op: "extend", ttlMs });
  }

  override refresh(): Promise<"extended" | "verified"> {
    return this.#ask("refresh", { op: "refresh" });
  }

  override async downgrade(): Promise<void> {
    this.throwIfEnded();
    this.share();
    await this.#ask("downgrade", { op: "downgrade" });
  }

  /** The thread's token has the latest stamps. */
  override async detach(): Promise<LeaseToken> {
    const token = await this.#ask<LeaseToken>("detach", { op: "detach" });
    this.#link.remove(this.#id);
    await super.detach();
    return token;
  }

  protected override releaseLock(work: Work): Promise<ReleaseReport> {
    const { doneUntil, home } = this.#holding;
    const doneForMs = doneUntil === undefined ? undefined : doneUntil - this.clock.now();
    const asked = this.#link.ask(this.#id, { op: "release", work, doneForMs });
    this.#link.remove(this.#id);
    return home.open.during(
      asked.then(({ value }) => {
        home.lines.leave(this.#holding);
        return (
          (value as ReleaseReport | undefined) ?? {
            outcome: "uncertain",
            uncertain: this.lock.fleet.namesOf(-1),
          }
        );
      }),
    );
  }

  #loseIfReported(): void {
    this.#link.receive();
    const { loss } = this.#standing;
    if (loss !== undefined) this.lose(loss.cause, loss.isWarning);
  }

  async #ask<T>(what: string, request: Request): Promise<T> {
    this.throwIfEnded();
    const { value, nodes } = await this.#link.ask(this.#id, request);
    if (nodes === undefined) return value as T;
    this.throwIfEnded();
    const failure = `${what} of ${quoted(this.lease.keys)} not confirmed`;
    throw new QuorumUnreachableError(failure, this.lock.fleet.quorum, nodes);
  }
}

function hasTimes(standing: Partial<Standing>): standing is Standing {
  return standing.endsAt !== undefined;
}
