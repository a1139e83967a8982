/** One locker's requests to one server: which share a call, when they are sent, and when their server counts as silent. */
import { type Clock, type Instant, nextMicrotask, ROUNDING_MS, type Timer } from "../clock/clock.ts";
import { deadline } from "../clock/running-time.ts";
import type { Link } from "../redis/link.ts";
import { outside } from "../support/callbacks.ts";
import { type Listed, listOf, removeFrom } from "../support/unordered.ts";
import { canShareCall, canShareRelease } from "../table/calls.ts";
import type { Ballot, Fault, Releaser } from "./voter.ts";

/** A call blocks its server for a few µs for each lock. A larger one would delay other clients. */
const BATCH_MAX = 64;
/** Lua's stack has room for about 8,000, and one lock may have half of that. */
const BATCH_KEYS_MAX = 2_000;

/** An attempt and its release may be overdue. With fewer, a server that is always slow would get no second attempt. */
const OVERDUE_MAX = 2;

export type Batch<Each> = [Each, ...Each[]];

/** A request whose reply has yet to come. */
export interface Open extends Listed {
  readonly sentAt: Instant;
  /** Called at most once, if the server is silent. */
  timeOut: ((fault: Fault) => void) | undefined;
}

interface Sender {
  sendBallots(ballots: Batch<Ballot>): void;
  sendReleases(releasers: Batch<Releaser>): void;
  /** Called when `isSilent` changes. */
  update(): void;
}

export class Outbox {
  isSilent = false;
  /** How many calls have timed out, and still have no reply. */
  #overdue = 0;
  #timeout: Fault | undefined;
  readonly #sender: Sender;
  readonly #link: Link;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** In the order of sending, so that no extension follows its lock's release, and a key's next lock does. */
  #renewals: Batch<Ballot>[] = [];
  #releases: Batch<Releaser>[] = [];
  #locks: Batch<Ballot>[] = [];
  #isFlushDue = false;
  readonly #open: Open[] = [];
  #watch: Timer | undefined;
  #hasExcusedPause = false;

  constructor(sender: Sender, link: Link, clock: Clock, timeoutMs: number) {
    this.#sender = sender;
    this.#link = link;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#open.length;
  }

  /** What a new lock gets instead of being sent. Its repeats and releases would let an overloaded server fall ever further behind. */
  get backlog(): Fault | undefined {
    return this.#overdue > OVERDUE_MAX ? this.#timeout : undefined;
  }

  /** An idle server gets a new lock at once. Renewals are due together, and nobody waits for them. */
  take(ballot: Ballot): void {
    if (ballot.kind !== "lock") this.#plan(add(this.#renewals, ballot, canShareCall));
    else if (this.#open.length === 0 && !this.#isFlushDue) this.#sender.sendBallots(listOf(ballot));
    else this.#plan(add(this.#locks, ballot, canShareCall));
  }

  /** It gets a release at once too, since an exit handler has no next microtask. */
  give(releaser: Releaser): void {
    if (this.#open.length === 0 && !this.#isFlushDue) this.#sender.sendReleases(listOf(releaser));
    else this.#plan(add(this.#releases, releaser, canShareRelease));
  }

  readonly flush = (): void => {
    const renewals = this.#renewals;
    const releases = this.#releases;
    const locks = this.#locks;
    this.#isFlushDue = false;
    if (renewals.length > 0) this.#renewals = [];
    if (releases.length > 0) this.#releases = [];
    if (locks.length > 0) this.#locks = [];
    for (const batch of renewals) this.#sender.sendBallots(batch);
    for (const batch of releases) this.#sender.sendReleases(batch);
    for (const batch of locks) this.#sender.sendBallots(batch);
  };

  /** Call with each request that is sent, and `end` with its reply. */
  begin(timeOut: Open["timeOut"]): Open {
    const open = { sentAt: this.#clock.coarseNow(), timeOut, index: this.#open.length };
    this.#open.push(open);
    this.#watch ??= this.#watchUntil(open.sentAt + this.#timeoutMs);
    return open;
  }

  end(open: Open): void {
    if (open.index < 0) return;
    removeFrom(this.#open, open);
    if (open.timeOut === undefined) this.#overdue--;
    open.timeOut = undefined;
    if (!this.isSilent) return;
    this.isSilent = false;
    this.#sender.update();
  }

  close(): void {
    this.#watch?.cancel();
  }

  /** The requests of one microtask turn share a call. A full one leaves at once, so that the server works while the next fills. */
  #plan(length: number): void {
    if (length >= BATCH_MAX) return this.flush();
    if (!this.#isFlushDue) nextMicrotask(this.flush);
    this.#isFlushDue = true;
  }

  #watchUntil(dueAt: Instant): Timer {
    return outside(() => deadline(this.#clock, dueAt, () => this.#look(dueAt)));
  }

  /** A server that replies to any request is only busy. And after a pause, this process may only just have written its request. */
  #look(dueAt: Instant): void {
    const now = this.#clock.coarseNow();
    const wasPaused = now - dueAt > this.#timeoutMs / 4 && !this.#hasExcusedPause;
    const wasSilent = this.isSilent;
    this.#hasExcusedPause = wasPaused;
    const nextAt = this.#timeOutAll(now, wasPaused ? now : now - this.#link.quietForMs);
    this.#watch =
      this.#open.length > 0 ? this.#watchUntil(Math.min(nextAt, now + this.#timeoutMs)) : undefined;
    if (this.isSilent && !wasSilent) this.#sender.update();
  }

  /** Returns when the next request times out. */
  #timeOutAll(now: Instant, heardAt: Instant): Instant {
    const fault = {
      reason: "timeout",
      detail:
        distanceText(this.#timeoutMs, this.#link) ?? `no answer within ${Math.round(this.#timeoutMs)} ms`,
    } as const;
    let nextAt = Infinity;
    for (const open of this.#open.toSorted((a, b) => a.sentAt - b.sentAt)) {
      const { sentAt, timeOut } = open;
      const endsAt = Math.max(sentAt, heardAt) + this.#timeoutMs;
      if (timeOut === undefined) continue;
      if (endsAt > now + ROUNDING_MS) nextAt = Math.min(nextAt, endsAt);
      else {
        [this.isSilent, open.timeOut] = [true, undefined];
        this.#overdue++;
        this.#timeout = fault;
        timeOut(fault);
      }
    }
    return nextAt;
  }
}

/** Undefined unless a round trip to the server takes longer than the node timeout. */
export function distanceText(timeoutMs: number, { server }: Link): string | undefined {
  const tripMs = Math.ceil(server?.connection.health?.roundTripMs ?? 0);
  const advice = `set clockWindowMs to ${tripMs} on a quorum, and nodeTimeoutMs to ${2 * tripMs}`;
  return tripMs > timeoutMs && tripMs < Infinity
    ? `it is too far: a round trip takes ${tripMs} ms, so ${advice}`
    : undefined;
}

/** Returns the length of the batch that has got the request. */
function add<Each extends { readonly keys: readonly string[] }>(
  batches: Batch<Each>[],
  each: Each,
  canShare: (one: Each, other: Each) => boolean,
): number {
  const { length } = each.keys;
  for (const batch of batches)
    if (
      batch[0].keys.length === length &&
      (batch.length + 1) * length <= BATCH_KEYS_MAX &&
      canShare(batch[0], each)
    )
      return batch.push(each);
  batches.push(listOf(each));
  return 1;
}
