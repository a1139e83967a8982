/**
 * Measures the client's clock against the nodes' clocks.
 * Kernel: one holder depends on this file.
 */
import type { Instant, Paced } from "./clock.ts";

/** Bounds on node time minus client time, in µs. */
export interface Offset {
  readonly low: number;
  readonly high: number;
  readonly at: Instant;
}

/** Smaller differences in rate are covered by `driftFactor`. */
const RATE_NOISE = 0.01;
/** Linux slews by at most 10 %, and client and nodes may slew in opposite directions. */
const PACE_MAX = 1.25;
/** The error at which a rate is accepted. A baseline grows until it is reached, within the bounds below. */
const UNCERTAINTY_MAX = 0.005;
const BASELINE_MS_MIN = 1_000;
const BASELINE_MS_MAX = 10_000;
/** Older measurements are ignored. */
const MEASURE_TTL_MS = 30_000;

/** Bounds on how much faster a node's clock ran than the client's, as a fraction. */
interface Gain {
  readonly low: number;
  readonly high: number;
  readonly at: Instant;
  readonly baselineMs: number;
}

/**
 * Speeds up the client's clock if it runs slower than the nodes'. On Linux, NTP slews every clock that Node can read, by up to 9 %,
 * so only the times in replies reveal it. One measurement can't tell a rate from a jump (C8), so a quorum of nodes must prove it, or a lone
 * node twice in a row. If they are wrong, leases end early, which is safe.
 */
export class RateWatch {
  /** How many measurements must prove a rate. */
  readonly #proofs: number;
  readonly #clock: Paced;
  readonly #changed: (rate: number) => void;
  /** The start of each node's baseline. A change of pace invalidates it. */
  readonly #baselineStarts: ((Offset & { readonly pace: number }) | undefined)[];
  /** By node, the latest first. */
  readonly #gains: (readonly (Gain | undefined)[])[];
  readonly #ignoredUntil: Instant[];

  constructor(nodes: number, quorum: number, clock: Paced, changed: (rate: number) => void) {
    this.#proofs = Math.max(2, quorum);
    this.#clock = clock;
    this.#changed = changed;
    this.#baselineStarts = Array.from({ length: nodes }, () => undefined);
    this.#gains = Array.from({ length: nodes }, () => []);
    this.#ignoredUntil = Array.from({ length: nodes }, () => -Infinity);
  }

  observe(index: number, end: Offset): void {
    if (end.at >= (this.#ignoredUntil[index] ?? Infinity)) this.#measure(index, end);
  }

  #measure(index: number, end: Offset): void {
    const { pace } = this.#clock;
    const last = this.#baselineStarts[index];
    const begin = last?.pace === pace ? last : undefined;
    const endsAt = begin === undefined ? end.at : begin.at + baselineForMs(begin, end);
    const isLongEnough = end.at >= endsAt;
    this.#ignoredUntil[index] = isLongEnough ? end.at + BASELINE_MS_MIN : endsAt;
    if (!isLongEnough) return;
    this.#baselineStarts[index] = { ...end, pace };
    const gain = begin && gainBetween(begin, end);
    this.#gains[index] = this.#gains.length === 1 ? [gain, this.#gains[index]?.[0]] : [gain];
    this.#decide(end.at);
  }

  #decide(now: Instant): void {
    const recent = this.#gains
      .flat()
      .filter((gain): gain is Gain => !!gain && now - gain.at <= MEASURE_TTL_MS);
    const faster = recent.toSorted((a, b) => b.low - a.low)[this.#proofs - 1];
    if (faster === undefined) return;
    if (faster.low > RATE_NOISE) return this.#follow(faster.low, faster.baselineMs);
    const gain = recent.toSorted((a, b) => a.high - b.high)[this.#proofs - 1]?.high ?? 0;
    if (gain < -RATE_NOISE / 2) this.#follow(gain, 0);
  }

  #follow(gain: number, baselineMs: number): void {
    const before = this.#clock.pace;
    const proven = before * (1 + gain);
    // `driftFactor` covers a pace this close to 1.
    const pace = proven < 1 + RATE_NOISE / 2 ? 1 : Math.min(proven, PACE_MAX);
    if (pace === before) return;
    const lostMs = Math.max(0, (pace / before - 1) * baselineMs);
    this.#clock.follow(pace, lostMs);
    this.#gains.fill([]);
    this.#changed(pace);
  }
}

function baselineForMs(begin: Offset, end: Offset): number {
  const uncertainMs = (end.high - end.low + (begin.high - begin.low)) / 1_000;
  return Math.max(BASELINE_MS_MIN, Math.min(BASELINE_MS_MAX, uncertainMs / UNCERTAINTY_MAX));
}

function gainBetween(begin: Offset, end: Offset): Gain {
  const baselineMs = end.at - begin.at;
  return {
    low: (end.low - begin.high) / (baselineMs * 1_000),
    high: (end.high - begin.low) / (baselineMs * 1_000),
    at: end.at,
    baselineMs,
  };
}
