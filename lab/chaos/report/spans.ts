/** Computes spans of time and marks from a history, before a timeline draws them as shapes. */
import { type History, leasesOf } from "../../history/history.ts";
import type { Span } from "../../history/spans.ts";
import type { PlayedScenario } from "../results/result.ts";

/** The time of the load, or else of the whole scenario. */
export function measuredSpanOf({ calls, startedAt, endedAt }: PlayedScenario): Span {
  return { from: calls?.[0]?.from ?? startedAt, to: calls?.at(-1)?.to ?? endedAt };
}

export interface Hold extends Span {
  readonly op: string;
  readonly fence: number;
  /** The end of the validity as last known. */
  readonly validUntil: number;
}

export function holdsOf(history: History, client: string): Hold[] {
  const validUntil = new Map<string, number>();
  for (const event of history) {
    if ("until" in event) validUntil.set(event.op, event.until);
    if (event.type === "releasing")
      validUntil.set(event.op, Math.min(event.at, validUntil.get(event.op) ?? Infinity));
  }
  return leasesOf(history)
    .filter((lease) => lease.client === client)
    .map(({ op, fence, acquiredAt, endedAt }) => ({
      op,
      fence,
      from: acquiredAt,
      to: endedAt,
      validUntil: validUntil.get(op) ?? endedAt,
    }));
}

/** Merges spans that are so short or so close that their drawings would overlap; for display only. */
export function merged<T extends Span>(spans: readonly T[], nearer: number): T[] {
  const result: T[] = [];
  for (const span of spans) {
    const last = result.at(-1);
    const isTiny = span.to - span.from < nearer;
    if (last !== undefined && isTiny && last.to - last.from < 8 * nearer && span.from - last.to < nearer)
      result[result.length - 1] = { ...last, to: span.to };
    else result.push(span);
  }
  return result;
}
