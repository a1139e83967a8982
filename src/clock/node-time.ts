/**
 * C2: estimates the nodes' clocks. A node reads its clock between request and reply, which bounds its offset. The narrowest bound is kept
 * until a new one contradicts it, which means a clock step. The estimate is the median, so a minority of wrong clocks cannot move it.
 * Kernel: S1 hangs on this file, by which the restart guard compares clocks (docs/audit.md).
 */
import type { Instant } from "./clock.ts";
import type { ClockAdvance, Offset, RateWatch } from "./rate-watch.ts";
import { UNSLEWED } from "./validity.ts";

/** How fast a sample loses precision: 200 ppm, twice the error that NTP allows. */
const AGEING_US_PER_MS = 0.2;
/** Older replies do not vouch for another node's time: the clock may have been corrected since. */
export const WITNESS_MS = 1_000;
/** G3: how far a witness's clock may be from τ, in windows. A quarantine covers no more; less would exclude distant nodes. */
export const WITNESS_WINDOWS = 2;

export class NodeTime {
  readonly #nodes: readonly HeardNode[];
  readonly #rate: RateWatch | undefined;
  #median: number | undefined;

  constructor(nodes: number, rate?: RateWatch) {
    this.#rate = rate;
    this.#nodes = Array.from({ length: nodes }, () => ({
      sample: undefined,
      nodeUs: 0,
      askedAt: -Infinity,
      heardAt: -Infinity,
    }));
  }

  /** Whether it was made for such a fleet, and corrects the client's clock by it (K6). */
  watchesRateOf(nodes: number, quorum: number): boolean {
    return this.#nodes.length === nodes && this.#rate?.quorum === quorum;
  }

  observe(index: number, nodeUs: number, askedAt: Instant, answeredAt: Instant): void {
    const node = this.#nodes[index];
    if (node === undefined) return;
    node.nodeUs = nodeUs;
    node.askedAt = askedAt;
    node.heardAt = answeredAt;
    const offset = { low: nodeUs - answeredAt * 1_000, high: nodeUs - askedAt * 1_000, at: answeredAt };
    const forward = this.#rate?.observe(index, offset);
    if (isBetter(offset, node.sample)) {
      node.sample = offset;
      this.#median = medianOf(this.#offsetsUs());
    }
    if (forward !== undefined) this.#lowerOffsets(forward, answeredAt);
  }

  /** τ. It is 0 before the first reply: the nodes then refuse, and the retry has their time (C6). */
  estimateUs(now: Instant): number {
    return this.#median === undefined ? 0 : Math.round(now * 1_000 + this.#median);
  }

  nodeUs(index: number, now: Instant): number | undefined {
    const sample = this.#nodes[index]?.sample;
    return sample && now * 1_000 + middle(sample);
  }

  /** The node's distance from the median. */
  skewMs(index: number): number | undefined {
    const sample = this.#nodes[index]?.sample;
    return sample && this.#median !== undefined ? (middle(sample) - this.#median) / 1_000 : undefined;
  }

  /** How many recently heard nodes, including this one, seem to be within `windowMs` of its clock. */
  agreeing(index: number, windowMs: number, now: Instant): number {
    const own = this.#nodes[index]?.sample;
    return this.#nodes.filter((other) => agrees(other, own, windowMs * 1_000, now)).length;
  }

  /** G3: how many of those also confirm τ. */
  confirming(index: number, windowMs: number, now: Instant): number {
    const [own, tauUs, windowUs] = [this.#nodes[index]?.sample, this.estimateUs(now), windowMs * 1_000];
    return this.#nodes.filter(
      (other) => agrees(other, own, windowUs, now) && confirmsTau(other, tauUs, windowUs, now),
    ).length;
  }

  /** How many nodes replied within `WITNESS_MS`. */
  known(now: Instant): number {
    return this.#nodes.filter((node) => isRecent(node, now)).length;
  }

  /** Corrects the samples after the client's clock was advanced: the newer a sample, the more of `lostMs` it contains. */
  #lowerOffsets({ lostMs, baselineMs }: ClockAdvance, now: Instant): void {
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

interface HeardNode {
  sample: Offset | undefined;
  /** The last reply, which was consistent with the sample: the node's clock showed `nodeUs` between these instants. */
  nodeUs: number;
  askedAt: Instant;
  heardAt: Instant;
}

function isRecent({ heardAt }: HeardNode, now: Instant): boolean {
  return heardAt >= now - WITNESS_MS;
}

function agrees(node: HeardNode, other: Offset | undefined, windowUs: number, now: Instant): boolean {
  if (node.sample === undefined || other === undefined) return false;
  return isRecent(node, now) && Math.abs(middle(node.sample) - middle(other)) <= windowUs;
}

/**
 * G3: whether the node's clock is near τ at both ends of what is known of it. The middle won't do: a slow reply moves it by half the delay.
 * Both ends come from the last reply, which fits any older sample if it is slow enough.
 */
function confirmsTau(
  { nodeUs, askedAt, heardAt }: HeardNode,
  tauUs: number,
  windowUs: number,
  now: Instant,
): boolean {
  const earliestUs = nodeUs + (now - heardAt) * 1_000;
  const latestUs = nodeUs + ((now - askedAt) * 1_000) / (1 - UNSLEWED);
  return latestUs - tauUs <= WITNESS_WINDOWS * windowUs && tauUs - earliestUs <= WITNESS_WINDOWS * windowUs;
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

export function medianOf(values: readonly number[]): number | undefined {
  const sorted = values.toSorted((a, b) => a - b);
  const upper = sorted[sorted.length >> 1];
  const lower = sorted[(sorted.length - 1) >> 1];
  return upper === undefined || lower === undefined ? undefined : (lower + upper) / 2;
}
