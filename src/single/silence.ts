/** One locker's unanswered calls to one server, and when that counts as silent. */
import { type Clock, type Instant, ROUNDING_MS, type Timer } from "../clock/clock.ts";
import { deadline } from "../clock/running-time.ts";
import type { Link } from "../redis/link.ts";
import { outside } from "../support/callbacks.ts";
import { type Listed, removeFrom } from "../support/unordered.ts";
import type { Fault } from "./voter.ts";

/** An attempt and its release may be overdue. With fewer, a server that is always slow would get no second attempt. */
const OVERDUE_MAX = 2;

/** A request whose reply has yet to come. */
export interface Open extends Listed {
  readonly sentAt: Instant;
  /** Called at most once, if the server is silent. */
  timeOut: ((fault: Fault) => void) | undefined;
}

export class Silence {
  isSilent = false;
  /** How many calls have timed out, and still have no reply. */
  #overdue = 0;
  #timeout: Fault | undefined;
  readonly #onChange: () => void;
  readonly #link: Link;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #open: Open[] = [];
  #watch: Timer | undefined;
  #hasExcusedPause = false;

  /** `onChange` is called when `isSilent` changes. */
  constructor(link: Link, clock: Clock, timeoutMs: number, onChange: () => void) {
    this.#onChange = onChange;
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

  /** Call with each request that is sent, and `end` with its reply. */
  begin(sentAt: Instant, timeOut: Open["timeOut"]): Open {
    const open = { sentAt, timeOut, index: this.#open.length };
    this.#open.push(open);
    this.#watch ??= this.#watchUntil(open.sentAt + this.#timeoutMs);
    return open;
  }

  end(open: Open): void {
    if (open.index < 0) return;
    removeFrom(this.#open, open);
    if (open.timeOut === undefined) this.#overdue--;
    open.timeOut = undefined;
    this.#hasExcusedPause = false;
    if (!this.isSilent) return;
    this.isSilent = false;
    this.#onChange();
  }

  close(): void {
    this.#watch?.cancel();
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
    if (this.isSilent && !wasSilent) this.#onChange();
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
