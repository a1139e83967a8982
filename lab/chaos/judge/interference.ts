/**
 * Whether a busy machine may have caused a failure. A stall never explains a wrong fence or two valid holdfast leases. It can explain a long wait,
 * and a claim that ends too late by no more than the stall.
 */
import type { Violation } from "../../history/checkers.ts";
import { type History, type LeaseRecord, leasesOf, OPEN_END, pausesOf } from "../../history/history.ts";
import { longestFree, type Overlap, overlapsOf } from "../../history/overlaps.ts";
import { joined, lengthOf, longestFirst, type Span, without } from "../../history/spans.ts";
import { type Stall, STALL_MS } from "../machine/stalls.ts";
import { CALMER_MACHINE, type Doubt, doubt } from "./doubt.ts";

/** The properties that are about time. */
const TIMING_PROPERTIES: ReadonlySet<string> = new Set(["S9", "L1", "L2", "L4"]);
/** One process must stall for this long to explain a 10 s timeout. */
const LONG_MS = 1_000;
/** Stalls must cover this share of the time a lock stayed free to explain it. */
const STARVED_SHARE = 0.25;
/** A round trip waits for a processor in the client, the proxy, the server and the client again. */
const HOPS = 4;
/** Stalls are sampled, so those this close to a span may belong to it. */
const NEAR_MS = 300;
/** Stalls that cover more of a measurement distort its figures. With less, one stall would mark most runs on two cores. */
const DISTORTING_SHARE = 0.05;

export interface Findings {
  readonly history: History;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly stalls: readonly Stall[];
  readonly violations: readonly Violation[];
  /** Timeouts of several seconds. */
  readonly waits: readonly string[];
  /** Errors of the programs under test, which no stall explains. */
  readonly defects: readonly string[];
}

/** The longest stall, if stalls may have caused every finding. */
export function explainingStall(findings: Findings): Stall | undefined {
  const { violations, waits, defects, history, endedAt } = findings;
  const stalls = unplannedStalls(findings);
  const overlaps = overlapsOf(history);
  const areLateClaims = overlaps.length > 0 && overlaps.every((overlap) => isLateClaim(overlap, stalls));
  const dependsOnTiming = ({ property }: Violation) =>
    TIMING_PROPERTIES.has(property) || (property === "S1" && areLateClaims);
  if (defects.length > 0 || !violations.every(dependsOnTiming)) return undefined;
  const hasWaited = waits.length > 0 || violations.some(({ property }) => property !== "S1");
  // The built-in scenarios keep the lock unavailable on purpose.
  const free = leasesOf(history).some(({ isClaim }) => isClaim) ? longestFree(history, endedAt) : undefined;
  const neededMs = Math.max(LONG_MS, free === undefined ? 0 : STARVED_SHARE * lengthOf(free));
  const totals = new Map<string, number>();
  for (const stall of stalls) totals.set(stall.who, (totals.get(stall.who) ?? 0) + lengthOf(stall));
  return hasWaited && Math.max(0, ...totals.values()) < neededMs ? undefined : longestFirst(stalls)[0];
}

/** Whether one of the two claims would have ended before the overlap, had its client not been delayed. */
export function isLateClaim({ from, first, second }: Overlap, stalls: readonly Stall[]): boolean {
  return [first, second].some(({ isClaim, client, invokedAt, acquiredAt, endedAt, until }: LeaseRecord) => {
    if (!isClaim) return false;
    const since = stalls.filter(({ to }) => to > invokedAt);
    const replyMs = Math.min(
      acquiredAt - invokedAt,
      delayOf(client, { from: acquiredAt, to: acquiredAt }, since),
    );
    if (until < OPEN_END / 2) return until - from <= replyMs;
    // A self-extending lock misses its extension, or reports its loss late.
    return endedAt - from <= delayOf(client, { from, to: endedAt }, since);
  });
}

/** The most that stalls can have delayed one request of the client during the span. */
export function delayOf(client: string, { from, to }: Span, stalls: readonly Stall[]): number {
  const onItsPath = stalls.filter(({ who }) => who === client || !/^c\d/.test(who));
  const near = onItsPath.filter((stall) => stall.to > from - NEAR_MS && stall.from < to + NEAR_MS);
  return lengthOf(...longestFirst(near).slice(0, HOPS));
}

/** Without the pauses that faults caused. */
export function unplannedStalls({
  history,
  startedAt,
  stalls,
}: Pick<Findings, "history" | "startedAt" | "stalls">): Stall[] {
  const conditions = history.filter(({ type }) => type === "condition");
  return stalls
    .flatMap((stall) =>
      without(stall, pausesOf(conditions, stall.who)).map((span) => ({ ...stall, ...span })),
    )
    .filter((stall) => stall.to > startedAt && lengthOf(stall) >= STALL_MS);
}

/** Whether unplanned stalls may have distorted what was measured in the span. */
export function isDistorted(span: Span, stalls: readonly Stall[]): boolean {
  return lengthOf(...without(span, joined(stalls))) < (1 - DISTORTING_SHARE) * lengthOf(span);
}

export function describeStall(stall: Stall): Doubt {
  const who = stall.who === "referee" ? "" : ` (${stall.who} got no CPU time)`;
  return doubt(`this machine stalled for ${Math.round(lengthOf(stall))} ms${who}`, CALMER_MACHINE);
}
