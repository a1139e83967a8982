/**
 * Estimates the nodes' wall clocks from the time in every reply (rule C2). A reply bounds its node's offset: the node read its clock
 * between the sending of the request and the arrival of the reply. The narrowest interval of each node is kept; a fresh interval that does
 * not fit the kept one shows that a clock was stepped. The estimate is the median of the nodes, which a minority of wrong clocks cannot
 * move. The same replies measure the round trips, and show whether the client's clock is as fast as the nodes' (`RateWatch`).
 */
import type { Instant } from "./clock.ts";
import type { Forward, Offset, RateWatch } from "./rate-watch.ts";

/** Two clocks may drift apart this much while a sample ages: 200 ppm, twice the error that NTP lets a clock have. */
const AGEING_US_PER_MS = 0.2;
/** Long enough for a check-up or two: a healthy node answers at least once in each period. */
const ROUND_TRIP_PERIOD_MS = 10_000;
/** A clock can have been wrong some seconds ago, and right now: only nodes that answered so recently are witnesses of another node's time. */
const WITNESS_MS = 1_000;

export class NodeTime {
  readonly #nodes: readonly HeardNode[];
  readonly #rate: RateWatch | undefined;
  #median: number | undefined;

  /** `rate` gets every reply, and may put the client's clock forward. */
  constructor(nodes: number, rate?: RateWatch) {
    this.#rate = rate;
    this.#nodes = Array.from({ length: nodes }, () => new HeardNode());
  }

  /** Node `index` read `nodeUs` on its clock at some moment between the two instants. */
  observe(index: number, nodeUs: number, askedAt: Instant, answeredAt: Instant): void {
    const node = this.#nodes[index];
    if (node === undefined) return;
    node.record(answeredAt - askedAt, answeredAt);
    const offset = { low: nodeUs - answeredAt * 1_000, high: nodeUs - askedAt * 1_000, at: answeredAt };
    const forward = this.#rate?.observe(index, offset);
    if (isBetter(offset, node.sample)) {
      node.sample = offset;
      this.#median = medianOf(this.#offsetsUs());
    }
    if (forward !== undefined) this.#lowerOffsets(forward, answeredAt);
  }

  /** τ, the nodes' time now; 0 before the first reply: the nodes then refuse, and the second attempt knows the time (C6). */
  estimateUs(now: Instant): number {
    return this.#median === undefined ? 0 : Math.round(now * 1_000 + this.#median);
  }

  /**
   * The quickest round trip to node `index` in about the last 20 s in which that node answered; undefined before its first reply. Not the
   * mean: the late answers of a node that hung for a while say nothing of its usual round trip.
   */
  roundTripMs(index: number): number | undefined {
    return this.#nodes[index]?.quickestMs();
  }

  /** The clock of node `index` now, in µs; undefined before its first reply. */
  nodeUs(index: number, now: Instant): number | undefined {
    const sample = this.#nodes[index]?.sample;
    return sample && now * 1_000 + middle(sample);
  }

  /** How far node `index` is from the median, in ms. */
  skewMs(index: number): number | undefined {
    const sample = this.#nodes[index]?.sample;
    return sample && this.#median !== undefined ? (middle(sample) - this.#median) / 1_000 : undefined;
  }

  /** G3: how many nodes that answered just now have a clock within `windowMs` of the clock of node `index`, this node included. */
  agreeing(index: number, windowMs: number, now: Instant): number {
    const sample = this.#nodes[index]?.sample;
    if (sample === undefined) return 0;
    const isNear = (other: Offset) => Math.abs(middle(other) - middle(sample)) <= windowMs * 1_000;
    return this.#witnesses(now).filter(isNear).length;
  }

  /** How many nodes answered just now. */
  known(now: Instant): number {
    return this.#witnesses(now).length;
  }

  #witnesses(now: Instant): Offset[] {
    return this.#nodes.flatMap(({ sample, heardAt }) =>
      sample !== undefined && heardAt >= now - WITNESS_MS ? [sample] : [],
    );
  }

  /** The client's clock was put forward, so every offset shrinks: a fresh sample's by all of `lostMs`, one as old as the baseline's by nothing. */
  #lowerOffsets({ lostMs, baselineMs }: Forward, now: Instant): void {
    for (const node of this.#nodes) {
      const { sample } = node;
      if (sample === undefined) continue;
      const us = 1_000 * lostMs * Math.max(0, 1 - (now - sample.at) / baselineMs);
      node.sample = { low: sample.low - us, high: sample.high - us, at: sample.at + lostMs };
    }
    this.#median = medianOf(this.#offsetsUs());
  }

  #offsetsUs(): number[] {
    return this.#nodes.flatMap(({ sample }) => (sample === undefined ? [] : [middle(sample)]));
  }
}

/** What the replies of one node have shown. */
class HeardNode {
  sample: Offset | undefined;
  /** Its last answer. The kept sample still held then. */
  heardAt: Instant = -Infinity;
  /** The minima of this period and the last one, so that old values are forgotten without a list. */
  #quickestMs = Infinity;
  #formerQuickestMs = Infinity;
  #periodBeganAt: Instant = -Infinity;

  record(roundTripMs: number, at: Instant): void {
    this.heardAt = at;
    if (at - this.#periodBeganAt > ROUND_TRIP_PERIOD_MS) {
      this.#periodBeganAt = at;
      this.#formerQuickestMs = this.#quickestMs;
      this.#quickestMs = roundTripMs;
    } else if (roundTripMs < this.#quickestMs) this.#quickestMs = roundTripMs;
  }

  quickestMs(): number | undefined {
    const ms = Math.min(this.#quickestMs, this.#formerQuickestMs);
    return ms === Infinity ? undefined : ms;
  }
}

function isBetter(fresh: Offset, old: Offset | undefined): boolean {
  if (old === undefined) return true;
  const age = (fresh.at - old.at) * AGEING_US_PER_MS;
  const low = old.low - age;
  const high = old.high + age;
  const wasStepped = fresh.low > high || fresh.high < low;
  return wasStepped || fresh.high - fresh.low <= high - low;
}

function middle(interval: Offset): number {
  return (interval.low + interval.high) / 2;
}

/** The median; the mean of the two middle values where their number is even; undefined for no values. */
export function medianOf(values: readonly number[]): number | undefined {
  const sorted = values.toSorted((a, b) => a - b);
  const upper = sorted[sorted.length >> 1];
  const lower = sorted[(sorted.length - 1) >> 1];
  return upper === undefined || lower === undefined ? undefined : (lower + upper) / 2;
}
