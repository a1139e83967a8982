/**
 * Whether a server is too far for the locker's options, judged by the round trips of its readings. Only messages and `ready()` depend on it:
 * the server is still asked, and its own clock check (N8) decides.
 */
import type { Instant } from "../clock/clock.ts";
import type { ReplyWatch } from "../clock/running-time.ts";
import { validityMs } from "../clock/validity.ts";
import type { SafetyValues } from "../node/configuration.ts";
import type { MarkerReading } from "./guard/node-status.ts";

type Terms = Pick<SafetyValues, "clockWindowMs" | "nodeTimeoutMs" | "ttlMs" | "driftFactor">;

export interface TooFar {
  /** Beyond the clock window, no request is granted. Beyond only the node timeout, a retry is. */
  readonly refusesAll: boolean;
  readonly detail: string;
}

/** A distance repeats itself, and the delays of a busy process don't: this many round trips in a row must be alike. */
const ALIKE = 3;
const ALIKE_FACTOR = 1.5;
/** Steady work repeats itself too, such as the check-ups of many lockers. So the process must have waited for this share of each. */
const AWAITED_SHARE_MIN = 0.5;
/** The first readings of a server follow each other at once, until they show one or the other. */
const FIRST_READINGS_MAX = 6;
/** A server that has been near may only be busy. */
const NEAR_FOR_MS = 10_000;

export class Distance {
  tooFar: TooFar | undefined;
  /** The number of slow readings in a row. */
  slowReadings = 0;
  readonly #terms: Terms;
  readonly #watch: Pick<ReplyWatch, "start" | "stop">;
  readonly #noteTrip: (ms: number) => void;
  /** The last slow readings in a row, and whether the process waited for each. */
  #lastTrips: { readonly ms: number; readonly wasAwaited: boolean }[] = [];
  #nearAt = -Infinity;
  #readAt = -Infinity;

  /** `noteTrip` gets each round trip, without the pauses of this process. */
  constructor(terms: Terms, watch: Pick<ReplyWatch, "start" | "stop">, noteTrip: (ms: number) => void) {
    this.#terms = terms;
    this.#watch = watch;
    this.#noteTrip = noteTrip;
  }

  /** The first readings were slow, and are too few to tell why. */
  get isUnsure(): boolean {
    const isEarly = this.#nearAt === -Infinity && this.slowReadings < FIRST_READINGS_MAX;
    return this.slowReadings > 0 && isEarly && this.tooFar === undefined;
  }

  /** Whether its requests would be refused if those readings are typical. */
  get mayRefuseAll(): boolean {
    return this.isUnsure && this.#lastTrips.every(({ ms }) => ms > windowLimitMs(this.#terms));
  }

  /** Call before each reading. */
  noteRequest(): void {
    this.#watch.start();
  }

  /** `promptAt`: when any reply last came within the clock window. Readings are seconds apart, and a few can all meet a stall. */
  note(
    { askedAt, answeredAt }: Pick<MarkerReading, "askedAt" | "answeredAt">,
    promptAt: Instant = -Infinity,
  ): void {
    const waitedMs = this.#watch.stop(askedAt, answeredAt);
    if (answeredAt <= this.#readAt) return;
    this.#readAt = answeredAt;
    this.#noteTrip(waitedMs);
    const tripMs = answeredAt - askedAt;
    if (tripMs <= Math.min(windowLimitMs(this.#terms), this.#terms.nodeTimeoutMs)) {
      [this.tooFar, this.slowReadings, this.#lastTrips, this.#nearAt] = [undefined, 0, [], answeredAt];
      return;
    }
    this.slowReadings++;
    const trip = { ms: tripMs, wasAwaited: waitedMs >= AWAITED_SHARE_MIN * tripMs };
    this.#lastTrips = [...this.#lastTrips, trip].slice(-ALIKE);
    const trips = this.#lastTrips.filter(({ wasAwaited }) => wasAwaited).map(({ ms }) => ms);
    const isSteady = trips.length === ALIKE && Math.max(...trips) <= ALIKE_FACTOR * Math.min(...trips);
    if (!isSteady) return;
    const tooFar = tooFarFor(Math.min(...trips), this.#terms);
    const nearAt = tooFar.refusesAll ? Math.max(this.#nearAt, promptAt) : this.#nearAt;
    if (answeredAt >= nearAt + NEAR_FOR_MS) this.tooFar = tooFar;
  }
}

/** The longest usable round trip. A request must arrive within the clock window, and takes about half a round trip (N8). */
function windowLimitMs({ clockWindowMs }: Terms): number {
  return 2 * clockWindowMs || Infinity;
}

/** The advised values leave room for twice the round trip. */
function tooFarFor(tripMs: number, terms: Terms): TooFar {
  const refusesAll = tripMs > windowLimitMs(terms);
  const clockWindowMs = refusesAll ? roundedUp(tripMs) : terms.clockWindowMs;
  const nodeTimeoutMs = Math.max(terms.nodeTimeoutMs, roundedUp(2 * tripMs));
  const values = [refusesAll && `clockWindowMs to ${clockWindowMs} in every client`];
  if (nodeTimeoutMs > terms.nodeTimeoutMs) values.push(`nodeTimeoutMs to ${nodeTimeoutMs}`);
  // A lease must outlast the first third of its ttl (K3), and then a few extensions that fail.
  const isLongEnough = (ttlMs: number) =>
    validityMs(ttlMs, { ...terms, clockWindowMs }) >= ttlMs / 2 + 2 * nodeTimeoutMs;
  let { ttlMs } = terms;
  while (!isLongEnough(ttlMs)) ttlMs = 1_000 * (Math.floor(ttlMs / 1_000) + 1);
  if (ttlMs > terms.ttlMs) values.push(`ttlMs to at least ${ttlMs}`);
  const limit = refusesAll
    ? `clockWindowMs ${terms.clockWindowMs} allows ${windowLimitMs(terms)} ms, so it has no vote`
    : `nodeTimeoutMs is ${terms.nodeTimeoutMs}, so only a retry gets its vote`;
  const advice = values.filter(Boolean).join(", and ");
  return {
    refusesAll,
    detail: `it is too far: a round trip takes ${Math.round(tripMs)} ms, and ${limit}; set ${advice}`,
  };
}

function roundedUp(ms: number): number {
  return 50 * Math.ceil(ms / 50);
}
