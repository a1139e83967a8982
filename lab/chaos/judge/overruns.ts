/** Work that went on after its lock had expired. */
import { eventsOf, type History, pausesOf } from "../../history/history.ts";
import { lengthOf, type Span, without } from "../../history/spans.ts";
import { type ClientNote, notesOf } from "../run/notes.ts";

/** From the end of the lock to the end of the work. */
export interface Overrun extends Span {
  readonly client: string;
  /** The part in which the process was not paused. */
  readonly runningMs: number;
  /** By how much that exceeds the allowance. The worker is at fault if this is positive. */
  readonly excessMs: number;
  /** Its function was still running when the process or the scenario ended. */
  readonly isUnfinished: boolean;
}

/** Allowed for finishing the step in progress, such as a request that is already sent. */
const STEP_MS = 250;
/** Allowed to a worker that begins another step after it could have known of the loss. */
const NEW_STEP_MS = 50;

/** Allowed to a function that never returned: the end of the scenario may have cut it short. */
const UNFINISHED_MS = 1_000;

/** The worst comes first. */
export function overrunsOf(history: History, notes: readonly ClientNote[], endedAt: number): Overrun[] {
  const [ends, signals] = [new Map<string, number>(), new Map<string, number>()];
  const overrun = (op: string, client: string, to: number, allowedMs: number) => {
    const from = ends.get(op) ?? Infinity;
    if (to <= from) return [];
    const runningMs = lengthOf(...without({ from, to }, pausesOf(history, client)));
    return [{ client, from, to, runningMs, excessMs: runningMs - allowedMs, isUnfinished: false }];
  };
  const finished = history.flatMap((event) => {
    if (event.type === "acquired") ends.set(event.op, event.at + event.remainingMs);
    if (event.type === "extended") ends.set(event.op, event.until);
    if (event.type === "lost") signals.set(event.op, event.at);
    if (event.type === "lost" && event.cause === "gone") ends.set(event.op, Math.min(event.at, event.until));
    if (event.type !== "releasing") return [];
    const { op, client, at, stepAt = -Infinity } = event;
    const knewAt = Math.max(ends.get(op) ?? Infinity, signals.get(op) ?? -Infinity);
    return overrun(op, client, at, stepAt > knewAt ? NEW_STEP_MS : STEP_MS);
  });
  const returned = new Set(notesOf(notes, "returned").map(({ op }) => op));
  const unfinished = notesOf(notes, "outlives")
    .filter(({ op }) => !returned.has(op))
    .flatMap(({ op, client }) => {
      const crash = eventsOf(history, "crashed").find(
        (each) => each.client === client && each.at >= (signals.get(op) ?? 0),
      );
      return overrun(op, client, crash?.at ?? endedAt, UNFINISHED_MS);
    })
    .filter(({ excessMs }) => excessMs > 0)
    .map((each) => ({ ...each, isUnfinished: true }));
  return [...unfinished, ...finished].sort(
    (a, b) => Number(b.isUnfinished) - Number(a.isUnfinished) || b.excessMs - a.excessMs,
  );
}
