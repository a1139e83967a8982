import type { Instant, Paced } from "./clock.ts";

/** A node's offset at one moment, in µs of node time minus client time: somewhere between `low` and `high`. */
export interface Offset {
  readonly low: number;
  readonly high: number;
  readonly at: Instant;
}

/** Quartz and NTP's own corrections stay within a tenth of this, and the validity allows for it (`driftFactor`). */
const RATE_NOISE = 0.01;
/** A Linux kernel slews by 10 % at most, this client's clock one way and the nodes' the other way. */
const PACE_MAX = 1.25;
/** A baseline is long enough when the uncertainty of its two offsets is less than this part of its length. */
const UNCERTAINTY_MAX = 0.005;
const BASELINE_MS_MIN = 1_000;
/** A baseline of this length ends whatever its uncertainty is. */
const BASELINE_MS_MAX = 10_000;
/** A rate that was measured longer ago says nothing of the present. */
const MEASURE_TTL_MS = 30_000;

/** How much faster than the client's clock a node's clock has run, as a fraction: surely at least `low` and at most `high`. */
interface Gain {
  readonly low: number;
  readonly high: number;
  readonly at: Instant;
  readonly baselineMs: number;
}

/** The client's clock was put forward by `lostMs`, which it had lost over the last `baselineMs`. */
export interface Forward {
  readonly lostMs: number;
  readonly baselineMs: number;
}

/**
 * Detects that the client's elapsed clock runs slower than the nodes' clocks (rule K6), and speeds it up to theirs. On Linux NTP slews
 * together all clocks that a program without native code can read: while chrony slews them by its default limit, a second lasts 1.09 s of
 * true time on each clock, and nothing inside the machine shows it. The time in the nodes' replies does.
 *
 * A reply bounds its node's offset on both sides, so two replies bound the rate between them; only a proven rate counts. A quorum decides:
 * so many nodes must have run faster, which a minority with wrong clocks cannot fake. Where most nodes are wrong (stepped together, or a
 * single node was), leases end early by a bounded factor, which is safe.
 */
export class RateWatch {
  readonly #quorum: number;
  readonly #clock: Paced;
  readonly #changed: (rate: number) => void;
  /** By node: where its baseline begins, and the client's pace then, since no rate can be measured across a change of pace. */
  readonly #begins: ((Offset & { readonly pace: number }) | undefined)[];
  readonly #gains: (Gain | undefined)[];
  /** By node: its replies before this instant are ignored. Most replies cost this comparison and no more. */
  readonly #ignoredUntil: Instant[];

  /** `quorum`: how many nodes must agree. `changed` gets every new rate of the nodes' clocks, 1 where the client's clock is as fast again. */
  constructor(nodes: number, quorum: number, clock: Paced, changed: (rate: number) => void) {
    this.#quorum = quorum;
    this.#clock = clock;
    this.#changed = changed;
    this.#begins = Array.from({ length: nodes }, () => undefined);
    this.#gains = Array.from({ length: nodes }, () => undefined);
    this.#ignoredUntil = Array.from({ length: nodes }, () => -Infinity);
  }

  /** A reply of node `index` came at `end.at`. Returns the step where the client's clock was put forward. */
  observe(index: number, end: Offset): Forward | undefined {
    if (end.at < (this.#ignoredUntil[index] ?? Infinity)) return undefined;
    const { pace } = this.#clock;
    const last = this.#begins[index];
    const begin = last?.pace === pace ? last : undefined;
    const endsAt = begin === undefined ? end.at : begin.at + baselineForMs(begin, end);
    const isLongEnough = end.at >= endsAt;
    this.#ignoredUntil[index] = isLongEnough ? end.at + BASELINE_MS_MIN : endsAt;
    if (!isLongEnough) return undefined;
    this.#begins[index] = { ...end, pace };
    this.#gains[index] = begin && gainBetween(begin, end);
    return this.#decide(end.at);
  }

  /** The pace rises as soon as a quorum proves a faster rate; it falls only where a quorum proves that the nodes run slower than the client. */
  #decide(now: Instant): Forward | undefined {
    const recent = this.#gains.filter((gain): gain is Gain => !!gain && now - gain.at <= MEASURE_TTL_MS);
    const faster = recent.toSorted((a, b) => b.low - a.low)[this.#quorum - 1];
    if (faster === undefined) return undefined;
    if (faster.low > RATE_NOISE) return this.#follow(faster.low, faster.baselineMs);
    const gain = recent.toSorted((a, b) => a.high - b.high)[this.#quorum - 1]?.high ?? 0;
    return this.#clock.pace > 1 && gain < -RATE_NOISE / 2 ? this.#follow(gain, 0) : undefined;
  }

  #follow(gain: number, baselineMs: number): Forward | undefined {
    const before = this.#clock.pace;
    const proven = before * (1 + gain);
    // A pace close to the machine's own is set to 1: the allowance covers the rest.
    const pace = proven < 1 + RATE_NOISE / 2 ? 1 : Math.min(proven, PACE_MAX);
    if (pace === before) return undefined;
    const lostMs = Math.max(0, (pace / before - 1) * baselineMs);
    this.#clock.follow(pace, lostMs);
    this.#gains.fill(undefined);
    this.#changed(pace);
    return lostMs > 0 ? { lostMs, baselineMs } : undefined;
  }
}

/** How long a baseline must be for the uncertainty of its two offsets. */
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
