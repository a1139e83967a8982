/**
 * Estimates the nodes' clocks (C2). A node reads its clock between request and reply, which bounds its offset. The narrowest bound is kept
 * until a new one contradicts it, which means a clock step, or requests keep arriving later than it says, which means a slower network.
 * The estimate, τ (`tauUs`), is the median, so a minority of wrong clocks cannot move it. A pause of the client widens a bound at one end
 * only, so the estimate counts from the other: the sending of the request.
 * Kernel: mutual exclusion (S1) depends on this file, by which the restart guard compares clocks (spec/audit.md).
 */
import type { Instant } from "./clock.ts";
import type { ClockAdvance, Offset, RateWatch } from "./rate-watch.ts";
import { UNSLEWED } from "./validity.ts";

/** How fast a sample loses precision: 200 ppm, twice the error that NTP allows. */
const AGEING_US_PER_MS = 0.2;
/** Older replies do not vouch for another node's time: the clock may have been corrected since. */
const CONFIRMING_MS = 1_000;
/**
 * How far a clock may be from the estimated node time and still confirm it, in clock windows. A quarantine covers no more; less would
 * exclude distant nodes (G3).
 */
const CONFIRMING_WINDOWS = 2;
/** A node's distance is the fastest of this many round trips. With fewer, a run of stalls would look like distance. */
const TRIPS = 5;
/** Requests that are late for this long have met a lasting delay. A shorter time would take a busy server's backlog for one. */
const LASTING_MS = 2_000;

export class NodeTime {
  readonly #nodes: readonly HeardNode[];
  readonly #rate: RateWatch | undefined;
  readonly #lateUs: number;
  readonly #windowMs: number;
  #median: number | undefined;

  /** A request is late if it uses up half of the clock window. */
  constructor(nodes: number, rate?: RateWatch, windowMs = 0) {
    this.#rate = rate;
    this.#windowMs = windowMs;
    this.#lateUs = windowMs > 0 ? 500 * windowMs : Infinity;
    this.#nodes = Array.from({ length: nodes }, () => ({
      sample: undefined,
      tripsUs: [],
      tripUs: Infinity,
      nodeUs: 0,
      askedAt: -Infinity,
      heardAt: -Infinity,
      promptAt: -Infinity,
      lateSince: Infinity,
    }));
  }

  /** Whether it corrects the client's clock rate by a fleet of this size and quorum (K6). */
  watchesRateOf(nodes: number, quorum: number): boolean {
    return this.#nodes.length === nodes && this.#rate?.quorum === quorum;
  }

  observe(index: number, nodeUs: number, askedAt: Instant, answeredAt: Instant): void {
    const node = this.#nodes[index];
    if (node === undefined) return;
    node.nodeUs = nodeUs;
    node.askedAt = askedAt;
    node.heardAt = answeredAt;
    if (answeredAt - askedAt <= 2 * this.#windowMs) node.promptAt = answeredAt;
    const offset = { low: nodeUs - answeredAt * 1_000, high: nodeUs - askedAt * 1_000, at: answeredAt };
    const forward = this.#rate?.observe(index, offset);
    const isLate = offset.high > (node.sample?.high ?? Infinity) + this.#lateUs;
    node.lateSince = isLate ? Math.min(node.lateSince, answeredAt) : Infinity;
    if (askedAt >= node.lateSince + LASTING_MS || isBetter(offset, node.sample, node.tripUs)) {
      node.sample = offset;
      node.lateSince = Infinity;
      this.#median = medianOf(this.#offsetsUs());
    }
    if (forward !== undefined) this.#lowerOffsets(forward, answeredAt);
  }

  /** A round trip to the node, without the time for which its reply lay unread. */
  noteTrip(index: number, ms: number): void {
    const node = this.#nodes[index];
    if (node === undefined) return;
    node.tripsUs = [...node.tripsUs, ms * 1_000].slice(-TRIPS);
    node.tripUs = Math.min(...node.tripsUs);
    this.#median = medianOf(this.#offsetsUs());
  }

  /** When the node last replied within two clock windows, which is near enough to vote. */
  promptAt(index: number): Instant {
    return this.#nodes[index]?.promptAt ?? -Infinity;
  }

  /** The estimated time of the nodes, τ. It is 0 before the first reply: the nodes then refuse, and the retry has their time (C6). */
  estimateUs(now: Instant): number {
    return this.#median === undefined ? 0 : Math.round(now * 1_000 + this.#median);
  }

  /** One node's estimated time. A reply that was read late makes it too early, which only lengthens quarantines. */
  nodeUs(index: number, now: Instant): number | undefined {
    const sample = this.#nodes[index]?.sample;
    return sample && now * 1_000 + middle(sample);
  }

  /** The node's distance from the median. */
  skewMs(index: number): number | undefined {
    const own = guessOf(this.#nodes[index]);
    const middleUs = medianOf(this.#nodes.flatMap((node) => guessOf(node)?.middleUs ?? []));
    return own && apartUs(own, { middleUs: middleUs ?? NaN, likelyUs: this.#median ?? NaN }) / 1_000;
  }

  /** How many recently heard nodes, including this one, seem to be within `windowMs` of its clock. */
  agreeing(index: number, windowMs: number, now: Instant): number {
    const own = guessOf(this.#nodes[index]);
    return this.#nodes.filter((other) => agrees(other, own, windowMs * 1_000, now)).length;
  }

  /**
   * How many nodes agree with this one's clock, and also confirm the estimated time (G3). Only a promptly read reply shows that the
   * estimate is not ahead. `mayBeAhead` waives that check: a quarantine that begins too late only ends later.
   */
  confirming(index: number, windowMs: number, now: Instant, mayBeAhead: boolean = false): number {
    const [own, tauUs, windowUs] = [guessOf(this.#nodes[index]), this.estimateUs(now), windowMs * 1_000];
    return this.#nodes.filter(
      (other) => agrees(other, own, windowUs, now) && confirmsTau(other, tauUs, windowUs, now, mayBeAhead),
    ).length;
  }

  /** How many nodes replied within `CONFIRMING_MS`. */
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
    return this.#nodes.flatMap((node) => guessOf(node)?.likelyUs ?? []);
  }
}

interface HeardNode {
  sample: Offset | undefined;
  /** The last round trips, and the fastest of them. */
  tripsUs: readonly number[];
  tripUs: number;
  /** The last reply, which was consistent with the sample: the node's clock showed `nodeUs` between these instants. */
  nodeUs: number;
  askedAt: Instant;
  heardAt: Instant;
  promptAt: Instant;
  /** Since when every reply has shown a late request. */
  lateSince: Instant;
}

function isRecent({ heardAt }: HeardNode, now: Instant): boolean {
  return heardAt >= now - CONFIRMING_MS;
}

/** A node's offset if the request took half the time until its reply was read, or at most half a usual round trip. */
interface Guess {
  readonly middleUs: number;
  readonly likelyUs: number;
}

function guessOf(node: HeardNode | undefined): Guess | undefined {
  return node?.sample && guessFrom(node.sample, node.tripUs);
}

function guessFrom(sample: Offset, tripUs: number): Guess {
  return { middleUs: middle(sample), likelyUs: Math.max(middle(sample), sample.high - tripUs / 2) };
}

/** The distance between two clocks that both guesses support, so that neither latency nor a pause of the client looks like a wrong clock. */
function apartUs(a: Guess, b: Guess): number {
  const [byMiddle, byLikely] = [a.middleUs - b.middleUs, a.likelyUs - b.likelyUs];
  return Math.max(Math.min(byMiddle, byLikely), Math.min(Math.max(byMiddle, byLikely), 0));
}

function agrees(node: HeardNode, other: Guess | undefined, windowUs: number, now: Instant): boolean {
  if (node.sample === undefined || other === undefined) return false;
  return isRecent(node, now) && Math.abs(apartUs(guessFrom(node.sample, node.tripUs), other)) <= windowUs;
}

/**
 * Whether the earliest and the latest time that the node's clock may show are both near the estimate (G3). Their middle won't do: a slow
 * reply moves it by half the delay. Both bounds come from the last reply, which fits any older sample if it is slow enough.
 */
function confirmsTau(
  { nodeUs, askedAt, heardAt }: HeardNode,
  tauUs: number,
  windowUs: number,
  now: Instant,
  mayBeAhead: boolean,
): boolean {
  const reachUs = CONFIRMING_WINDOWS * windowUs;
  const ageUs = (now - askedAt) * 1_000;
  const latestUs = nodeUs + ageUs / (1 - UNSLEWED);
  const earliestUs = nodeUs + (mayBeAhead ? ageUs : (now - heardAt) * 1_000);
  return (
    ageUs <= CONFIRMING_MS * 1_000 + 2 * reachUs &&
    latestUs - tauUs <= reachUs &&
    tauUs - earliestUs <= reachUs
  );
}

/** A sample is also refuted if its request was late, which a later one shows by arriving a whole round trip sooner. */
function isBetter(fresh: Offset, old: Offset | undefined, tripUs: number): boolean {
  if (old === undefined) return true;
  const age = (fresh.at - old.at) * AGEING_US_PER_MS;
  const low = old.low - age;
  const high = old.high + age;
  const isRefuted = fresh.low > high || fresh.high < Math.max(low, old.high - tripUs - age);
  return isRefuted || fresh.high - fresh.low <= high - low;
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
