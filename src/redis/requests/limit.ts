/**
 * How much may be under way at a server (C8)? Extensions go first, then releases, then attempts; lockers take turns.
 *
 * Operations wait here before they read the clock, because nodes refuse a request that is older than W (N8).
 * Without the limit, 20,000 acquires at once took 22 s instead of less than 1 s.
 */
import { assert } from "../../support/assert.ts";
import type { Clock, Instant, Timer } from "../../clock/clock.ts";
import { Fifo } from "../../clock/fifo.ts";
import { afterRunning } from "../../clock/running-time.ts";

type Kind = "extension" | "release" | "attempt";

/** Slow nodes answer this many operations in about 30 ms. */
const MAX = 1_024;
/**
 * `share`: the places of one locker. 256 attempts keep five nearby nodes busy, and 1,024 take 1.3 times the CPU. `least`: those that
 * neither a narrowing nor more urgent work takes, whose queue may not drain for seconds.
 */
const KINDS: Record<Kind, { readonly share: number; readonly least: number }> = {
  extension: { share: 256, least: 16 },
  release: { share: MAX, least: 64 },
  attempt: { share: 256, least: 4 },
};
/** Distant and silent nodes need more operations to stay busy: this many for each ms of the round trip. */
const PLACES_PER_MS = 64;
/** If no operation ends for 1 s, the window is not the bottleneck, and is doubled. */
const STALL_MS = 1_000;
/** Requests on the socket. A quorum goes on without its slowest node, so the operations alone do not bound them. */
export const WRITTEN_MAX: number = 2 * MAX;
/** Unwritten requests of one node: room for 100,000 releases at once, and 150 MB if the server hangs. */
export const UNWRITTEN_MAX = 250_000;

/** The operations of one kind at one server. As in TCP, a late one halves the size, and each timely one adds 1. */
class Window {
  readonly waiting: Set<Share> = new Set();
  readonly clock: Clock;
  size: number = Infinity;
  underWay = 0;
  ended = 0;
  narrowedAt: Instant = -Infinity;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Whether an operation of this age began after the last narrowing. An older one belongs to the burst that caused it. */
  counts(ageMs: number): boolean {
    return ageMs < this.clock.coarseNow() - this.narrowedAt;
  }

  widen(): void {
    this.size = this.size < MAX ? this.size + 1 : Infinity;
  }

  /** Lets waiting lockers take turns. One with more operations moves to the end of the set, so the loop reaches it again. */
  serve(): void {
    for (const share of this.waiting) {
      if (this.underWay >= this.size) return;
      if (share.hasRoom) share.admitNext();
    }
  }
}

/** The limit of one server. */
export type Limit = Readonly<Record<Kind, Window>>;

export function createLimit(clock: Clock): Limit {
  return { extension: new Window(clock), release: new Window(clock), attempt: new Window(clock) };
}

/** One locker's part of the limits of its servers. */
export interface Shares extends Record<`${Kind}Limit`, Share> {
  /** Uses the limits of these links' servers, and follows a link that moves to another. Without servers, uses a private limit. */
  readonly attachTo: (links: readonly { server: { limit: Limit } | undefined; moved?: () => void }[]) => void;
}

/**
 * `roundTripMs`: of the slowest server. A `closing` locker returns its places, since the timers that end its operations will stop.
 * `parts`: into how many the locker's attempts are divided, if it has such shares for each primary of a cluster.
 */
export function createShares(
  clock: Clock,
  closing?: AbortSignal,
  roundTripMs = (): number => Infinity,
  parts = (): number => 1,
): Shares {
  const extensionLimit = new Share("extension", clock, [], roundTripMs);
  const releaseLimit = new Share("release", clock, [extensionLimit], () => 0);
  const attemptLimit = new Share("attempt", clock, [extensionLimit, releaseLimit], roundTripMs, parts);
  let reattach: () => void; // With the latest links: a former master of a cluster may move too.
  const attachTo: Shares["attachTo"] = (links) => {
    const limits = closing?.aborted === true ? [] : links.flatMap(({ server }) => server?.limit ?? []);
    if (limits.length === 0) limits.push(createLimit(clock));
    for (const share of [extensionLimit, releaseLimit, attemptLimit]) share.moveTo(limits);
    reattach = () => attachTo(links);
    for (const link of links) link.moved = () => reattach();
  };
  attachTo([]);
  closing?.addEventListener("abort", () => attachTo([]), { once: true });
  return { extensionLimit, releaseLimit, attemptLimit, attachTo };
}

/** One locker's operations of one kind. Each takes a place at all servers of the locker. */
class Share {
  readonly #kind: Kind;
  #windows: readonly Window[] = [];
  /** Of all kinds, by urgency. */
  #allWindows: readonly Window[] = [];
  readonly #clock: Clock;
  readonly #moreUrgent: readonly Share[];
  readonly #roundTripMs: () => number;
  readonly #parts: () => number;
  readonly #queue = new Fifo<() => void>();
  #underWay = 0;
  #watch: Timer | undefined;

  constructor(kind: Kind, clock: Clock, moreUrgent: Share[], roundTripMs: () => number, parts = () => 1) {
    this.#kind = kind;
    this.#clock = clock;
    this.#moreUrgent = moreUrgent;
    this.#roundTripMs = roundTripMs;
    this.#parts = parts;
  }

  get hasRoom(): boolean {
    for (const { underWay, size } of this.#windows) if (underWay >= size) return false;
    if (this.#underWay < KINDS[this.#kind].least) return true;
    // More urgent work waits, in this locker or at an overloaded server.
    for (const share of this.#moreUrgent) {
      if (share.#queue.size > 0) return false;
      for (const each of share.#windows)
        if (each.underWay >= each.size && each.waiting.size > 0) return false;
    }
    const load = this.#underWay * this.#parts();
    return load < KINDS[this.#kind].share || load < Math.min(MAX, PLACES_PER_MS * this.#roundTripMs());
  }

  takeSlot(weight = 1): void {
    this.#underWay += weight;
    for (const window of this.#windows) window.underWay += weight;
  }

  /** Needs no timeout: each operation ahead ends within a node timeout. */
  waitForSlot(weight = 1): Promise<void> {
    for (const window of this.#windows) window.waiting.add(this);
    if (this.#watch === undefined) this.#watch = this.#watchForStall();
    return new Promise((resolve) => this.#queue.push(() => resolve(this.takeSlot(weight))));
  }

  admitAll(): void {
    while (this.#queue.size > 0) this.admitNext();
  }

  admitNext(): void {
    this.#queue.shift()?.();
    for (const { waiting } of this.#windows) {
      waiting.delete(this);
      if (this.#queue.size > 0) waiting.add(this); // Behind the other lockers.
    }
  }

  freeSlot(began: Instant, weight = 1): void {
    assert(this.#underWay >= weight, "an attempt left that had not entered");
    this.#underWay -= weight;
    for (const window of this.#windows) {
      window.underWay -= weight;
      window.ended++;
      if (window.size < Infinity && window.counts(this.#clock.coarseNow() - began)) window.widen();
    }
    for (const window of this.#allWindows) if (window.waiting.size > 0) window.serve();
  }

  /** Narrows the windows of the servers that were `late`. Narrows all unless `late` has one entry per server, as it has not in a cluster. */
  narrow(began: Instant, late: readonly boolean[] = []): void {
    for (const [index, window] of this.#windows.entries()) {
      const isSpared = this.#windows.length === late.length && late[index] === false;
      if (isSpared || !window.counts(this.#clock.coarseNow() - began)) continue;
      window.narrowedAt = window.clock.coarseNow();
      window.size = Math.min(window.size, Math.max(KINDS[this.#kind].least, Math.floor(window.underWay / 2)));
    }
  }

  moveTo(limits: readonly Limit[]): void {
    const former = this.#allWindows;
    for (const window of this.#windows) {
      window.underWay -= this.#underWay;
      window.waiting.delete(this);
    }
    this.#windows = limits.map((limit) => limit[this.#kind]);
    this.#allWindows = limits.flatMap((limit) => Object.values(limit));
    for (const window of this.#windows) {
      window.underWay += this.#underWay;
      if (this.#queue.size > 0) window.waiting.add(this);
    }
    for (const window of [...former, ...this.#allWindows]) window.serve();
  }

  #watchForStall(): Timer {
    const before = this.#windows.map(({ ended }) => ended);
    return afterRunning(this.#clock, STALL_MS, () => {
      this.#windows.forEach((window, index) => {
        const isStalled = window.ended === before[index] && window.underWay >= window.size;
        if (isStalled && this.#queue.size > 0) window.size = 2 * window.underWay;
      });
      for (const window of this.#allWindows) window.serve();
      this.#watch = this.#queue.size > 0 ? this.#watchForStall() : undefined;
    });
  }
}
