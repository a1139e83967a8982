/**
 * The terms of spec/algorithm.md, and the assumptions of S1. Nothing here comes from the source, so a change there can't weaken them.
 *
 * All times are in ms. A name that ends in `At` is a moment by the reference time R, one in `Now` is a reading of a node's clock, and one in
 * `Clock` is a reading of a client's. A name that nothing defines is an unknown: a real number, or a Boolean if it begins with `is` or `has`.
 */
import type { Definitions } from "../solver/translate.ts";

/** A claim holds if no values of the unknowns satisfy `given` and violate `proves`. */
export interface Claim {
  /** Begins with the numbers of its rules. */
  readonly title: string;
  /** By description. Without any one of them, the claim must fail. */
  readonly given: Readonly<Record<string, string>>;
  readonly proves: string;
}

export interface Model {
  readonly title: string;
  /** The excerpts of the source that it uses. Other models may use them too. */
  readonly definitions: Definitions;
  readonly claims: readonly Claim[];
}

/** What the options accept: ρ, W, H and `addressMoveMs`. */
export const OPTIONS = "0 <= rho && rho <= 0.25 && W >= 0 && H > 0 && addressMove >= 0";

export const TERMS: Definitions = {
  "implies(a, b)": "!a || b",
  "near(a, b, by)": "Math.abs(a - b) <= by",
  rho0: "Math.min(rho, 0.01)",
  B: "W > 0 ? W : 1000",
  /** The options, as the source names them. */
  options: "{ driftFactor: rho, clockWindowMs: W, horizonMs: H, addressMoveMs: addressMove }",

  /** As much of a TTL as its client relies on. */
  "relied(ttl)": "Math.min(ttl, H)",

  /** A node's clock is right. Without a window, it is R. */
  "isRight(now, at)": "near(now, at, W / 2)",
  /** A client's clock may be slow by ρ, but only by ρ₀ beside wrong node clocks. It may be fast without limit (K6). */
  "keepsPace(fromAt, fromClock, toAt, toClock)":
    "implies(fromAt <= toAt, toClock - fromClock >= (1 - (W > 0 ? rho0 : rho)) * (toAt - fromAt))",

  // What one model proves, and others take as given.
  /** quorums.ts: a grant counts only beside one from a node whose clock is right. */
  "isBeside(now, rightNow)": "near(now, rightNow, W)",
  /** nodes.ts: a lock lasts its TTL by the node's clock, which it reads in whole ms. */
  "lasts(end, now, ttl)": "end > now + ttl - 1",
  /** nodes.ts: a key has a lock with this end or a later one, or a fence above it. */
  "remembers(key, end)": "key.lock ? key.end >= end : key.fence >= end",
  /** nodes.ts: a node that remembers an end grants only a larger proposal, and none while it has that lock. */
  "respects(end, hasLock, now, proposal)": "proposal > end && implies(hasLock, now > end)",
  /** nodes.ts: a node accepts no proposal far ahead of its clock. */
  "isAcceptable(proposal, now)": "proposal <= now + B",
  /** failover.ts: a mandate lasts 2 s. Clients of the last release rely on that number too. */
  "isCovered(at)": "at <= askedAt + 2000",
  /** failover.ts: P4's addition to a quarantine reaches from the marker's start to 2 s and `move` after this time. */
  "outwaits(extra, from)": "since + extra >= from + 2000 + move",
  /** node-clocks.ts: a τ that q clocks confirm is not far behind. */
  "isConfirmed(tau, at)": "tau >= at - 2.5 * W",
};
