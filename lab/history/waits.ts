/** When clients waited for locks, and for how long they waited in vain. */
import { eventsOf, groupedBy, type History, leasesOf, type Operation, pausesOf } from "./history.ts";
import { joined, lengthOf, type Span, without } from "./spans.ts";

/** One call, from its start to its answer. */
export interface Wait extends Span {
  readonly op: Operation;
  readonly client: string;
  readonly keys: readonly string[];
  /** Undefined if the call ended with a lease. */
  readonly refusedWith: string | undefined;
}

/** Stands for the answer of a call whose client was killed, or that still waited at the end. */
const NEVER_ANSWERED = "never answered";

/** In the order of their start. */
export function waitsOf(history: History, end: number): Wait[] {
  const waits = new Map<Operation, Wait>();
  const open = new Set<Operation>();
  const close = (op: Operation, to: number, refusedWith: string | undefined): void => {
    const wait = waits.get(op);
    if (wait !== undefined && open.delete(op)) waits.set(op, { ...wait, to, refusedWith });
  };
  for (const event of history) {
    if (event.type === "acquiring") {
      const { op, client, keys, at } = event;
      waits.set(op, { op, client, keys, from: at, to: end, refusedWith: NEVER_ANSWERED });
      open.add(op);
    } else if (event.type === "acquired") close(event.op, event.at, undefined);
    else if (event.type === "not-acquired") close(event.op, event.at, event.code);
    else if (event.type === "crashed")
      for (const op of [...open].filter((each) => waits.get(each)?.client === event.client))
        close(op, event.at, NEVER_ANSWERED);
  }
  return [...waits.values()];
}

/** A permit counts as its semaphore. The built-in work asks for a permit without naming a key. */
function locksOf(keys: readonly string[]): string[] {
  return keys.length === 0 ? [""] : keys.map((key) => key.replaceAll(/[{}]|:permit:\w+$/g, ""));
}

/** By lock, when it had a holder. An empty lease is kept: its grant ends an outage too. */
function holdsOf(history: History, waits: readonly Wait[]): Map<string, Span[]> {
  const asked = new Map(waits.map(({ op, keys }) => [op, locksOf(keys)]));
  const holds = leasesOf(history).flatMap(({ op, keys, acquiredAt: from, endedAt }) =>
    [...locksOf(keys), ...(asked.get(op) ?? [])].map((lock) => ({ lock, from, to: Math.max(from, endedAt) })),
  );
  return new Map([...groupedBy(holds, ({ lock }) => lock)].map(([lock, spans]) => [lock, joined(spans)]));
}

/** A grant this soon after a refusal is that call's retry. After a longer pause, the lock may have been back for long. */
const RETRY_MS = 1_000;

/**
 * The longest time in which running clients waited for a lock that had no holder. A call for several keys counts only while
 * all are free. A client that polls never waits long, so a refusal of a free lock lasts until the next call for it, unless
 * that one comes more than `RETRY_MS` later and is granted.
 */
export function longestOutageMs(history: History, end: number): number {
  const waits = waitsOf(history, end);
  const holds = holdsOf(history, waits);
  const conditions = eventsOf(history, "condition");
  const pauses = new Map(
    [...new Set(waits.map(({ client }) => client))].map((each) => [each, pausesOf(conditions, each)]),
  );
  const pieces = waits.flatMap((wait) => {
    const locks = locksOf(wait.keys);
    const excuses = [pauses.get(wait.client), ...locks.map((lock) => holds.get(lock))];
    const taken = joined(excuses.flatMap((spans = []) => touching(spans, wait)));
    const isAnswered = wait.refusedWith !== NEVER_ANSWERED;
    // A refusal that took no time is evidence too.
    const free = taken.length === 0 ? [wait] : without(wait, taken);
    return free.flatMap(({ from, to }) => {
      const isRefused = isAnswered && wait.refusedWith !== undefined && to === wait.to;
      return locks.map((lock) => ({ lock, from, to, isRefused }));
    });
  });
  const outages = [...groupedBy(pieces, ({ lock }) => lock)].flatMap(([lock, own]) => {
    // By the hold that they follow.
    const periods = groupedBy(own, ({ from }) => firstAfter(holds.get(lock) ?? [], from));
    return [...periods.values()].flatMap(outagesIn);
  });
  return outages.reduce((longest, outage) => Math.max(longest, lengthOf(outage)), 0);
}

/** Joins the waits of one period without a holder. */
function outagesIn(waits: readonly (Span & { readonly isRefused: boolean })[]): Span[] {
  const outages: { from: number; to: number; isRefused: boolean }[] = [];
  for (const { from, to, isRefused } of waits.toSorted((a, b) => a.from - b.from)) {
    const last = outages.at(-1);
    const gapMs = last?.isRefused === true ? (isRefused ? Infinity : RETRY_MS) : 0;
    if (last === undefined || from > last.to + gapMs) outages.push({ from, to, isRefused });
    else if (to >= last.to) Object.assign(last, { to, isRefused });
  }
  return outages;
}

/** The index of the first of the sorted spans that begins after the time. A long run has too many for a linear search. */
function firstAfter(spans: readonly Span[], time: number): number {
  let [low, high] = [0, spans.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (Number(spans[middle]?.from) > time) high = middle;
    else low = middle + 1;
  }
  return low;
}

function touching(spans: readonly Span[], { from, to }: Span): Span[] {
  return spans
    .slice(Math.max(0, firstAfter(spans, from) - 1), firstAfter(spans, to))
    .filter((span) => span.to >= from);
}

/** A call that is granted this soon has not waited for a recovery. */
const PROMPT_MS = 250;

/**
 * From the healing until every client that asked for a lock has had one. A client that got none counts until the end of its
 * last call. NaN without a healing, or a call after it.
 */
export function recoveryMs(history: History, end: number): number {
  const healedAt = eventsOf(history, "healed")[0]?.at ?? Infinity;
  const later = waitsOf(history, end).filter(({ to }) => to >= healedAt);
  // Chaos confirms the recovery when the scenario ends, so a prompt grant to an idle client only shows the scenario's length.
  const confirming = new Set(
    eventsOf(history, "acquiring").flatMap(({ op, mustSucceed }) => (mustSucceed ? op : [])),
  );
  const hasAsked = (wait: Wait) =>
    !confirming.has(wait.op) || wait.refusedWith !== undefined || lengthOf(wait) > PROMPT_MS;
  const clients = [...groupedBy(later, ({ client }) => client).values()].filter((own) => own.some(hasAsked));
  const times = clients.map((own) => {
    const granted = own.filter(({ refusedWith }) => refusedWith === undefined);
    const at =
      granted.length > 0 ? Math.min(...granted.map(({ to }) => to)) : Math.max(...own.map(({ to }) => to));
    return at - healedAt;
  });
  return times.length === 0 ? NaN : Math.max(...times);
}
