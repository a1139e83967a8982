/**
 * Measures how long a wanted key stays free (L2, L4) while a quorum of nodes can vote. A `pace` fact of the history gives the limit; a history
 * without such a fact is not checked. Pure.
 */
import { conditionsOf, eventsOf, type History, type HistoryEvent } from "./history.ts";
import { common, joined, type Span, without } from "./spans.ts";

/** A client wanted a free key in [from, to), a quorum could grant the key all the time, and no client got it. */
export interface Wait extends Span {
  readonly key: string;
  /** True where a node had just come back and completed the quorum (L4); false where the quorum had been there before (L2). */
  readonly isAfterReturn: boolean;
}

type Pace = HistoryEvent & { readonly type: "pace" };

/** The waits that were longer than the pace allows. */
export function longWaits(history: History): Wait[] {
  const pace = history.find((event): event is Pace => event.type === "pace");
  if (pace === undefined) return [];
  const events = [...history].sort((a, b) => a.at - b.at);
  const quorate = quorumSpans(events, pace);
  return [...wantedSpans(events)].flatMap(([key, wanted]) =>
    common(common(wanted, freeSpans(events, key, pace)), quorate)
      .filter(({ from, to }) => to - from > pace.promptMs)
      .map(({ from, to }) => ({ key, from, to, isAfterReturn: hasJustReturned(quorate, from, pace) })),
  );
}

/** Whether the wait began with the return of the node that completed the quorum. */
function hasJustReturned(quorate: readonly Span[], at: number, { at: began }: Pace): boolean {
  return quorate.some(({ from }) => from > began && from === at);
}

/** When a quorum of nodes had been healthy long enough for every client to reconnect. */
function quorumSpans(events: History, { at, nodes, quorum, returnMs }: Pace): Span[] {
  const unable = nodes.map((node) => nonVotingSpans(events, node, returnMs));
  const bounds = [...new Set([at, ...unable.flat().flatMap(({ from, to }) => [from, to])])]
    .filter((each) => each >= at)
    .sort((a, b) => a - b);
  const spans = bounds.map((from, index) => ({ from, to: bounds[index + 1] ?? Infinity }));
  return joined(
    spans.filter(({ from }) => nodes.length - unable.filter((each) => contains(each, from)).length >= quorum),
  );
}

/** When a node could not vote: conditions may overlap, and the node can vote `returnMs` after the end of the last one. */
function nonVotingSpans(events: History, node: string, returnMs: number): Span[] {
  const losses = eventsOf(events, "memory-lost").filter((event) => event.node === node);
  const silent = losses.map(({ at, silentUntil }) => ({ from: at, to: silentUntil }));
  return [...silent, ...conditionsOf(events, node, Infinity)].map(({ from, to }) => ({
    from,
    to: to + returnMs,
  }));
}

/** By key, when a client asked for this key and for no other. */
function wantedSpans(events: History): Map<string, Span[]> {
  const spans = new Map<string, Span[]>();
  for (const { key, from, to } of events.flatMap((event) => wantedSpan(event, events)))
    spans.set(key, joined([...(spans.get(key) ?? []), { from, to }]));
  return spans;
}

function wantedSpan(asked: HistoryEvent, events: History): (Span & { readonly key: string })[] {
  if (asked.type !== "acquiring" || asked.keys.length !== 1) return [];
  return asked.keys.map((key) => ({ key, ...callSpan(asked, events) }));
}

/** From the call to its answer, or to the end of its process. */
function callSpan(asked: HistoryEvent & { readonly type: "acquiring" }, events: History): Span {
  const end = events.find((event) => {
    if (event.type === "crashed") return event.client === asked.client && event.at >= asked.at;
    return (event.type === "acquired" || event.type === "not-acquired") && event.op === asked.op;
  });
  return { from: asked.at, to: end?.at ?? Infinity };
}

/** When no lease had the key, and no unreleased lock of an ended lease or a crashed process could be left. */
function freeSpans(events: History, key: string, { at, lockMs }: Pace): Span[] {
  const taken = events.flatMap((event) => {
    if (event.type === "crashed") return [{ from: event.at, to: event.at + lockMs }];
    // W2: a call for several keys may reserve this one while it waits for another.
    if (event.type === "acquiring")
      return event.keys.length > 1 && event.keys.includes(key) ? [callSpan(event, events)] : [];
    if (event.type !== "acquired" || !event.keys.includes(key)) return [];
    return [{ from: event.at, to: leftUntil(event, events, lockMs) }];
  });
  return without({ from: at, to: Infinity }, joined(taken));
}

/** The confirmed release of a lease, or the time after which no lock of it can be left. */
function leftUntil(
  { op, until }: HistoryEvent & { readonly type: "acquired" },
  events: History,
  lockMs: number,
): number {
  let last = until;
  for (const event of events) {
    if (!("op" in event) || event.op !== op) continue;
    if (event.type === "released" && event.outcome === "released") return event.at;
    if (event.type === "extended" || event.type === "shortened") last = Math.max(last, event.until);
  }
  return last + lockMs;
}

function contains(spans: readonly Span[], at: number): boolean {
  return spans.some(({ from, to }) => from <= at && at < to);
}
