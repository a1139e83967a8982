/** What a scenario has shown: whether its faults met a holder at work, and whether another client wanted that key meanwhile. */
import { groupedBy, type History } from "../../history/history.ts";
import type { Span } from "../../history/spans.ts";
import { actionOf, isAboutClients } from "../definition/faults.ts";
import type { Fault } from "../definition/scenario.ts";
import { LOCK_FAILURES } from "../report/words.ts";
import type { Evidence, LockFailure } from "../results/result.ts";
import { type ClientNote, notesOf } from "../run/notes.ts";

/** A fault other than a repair, until it was repaired. */
export interface PlacedFault extends Span {
  readonly fault: Fault;
}

/** From the grant until the work or the validity ended. */
interface Hold extends Span {
  readonly op: string;
  readonly client: string;
  readonly keys: readonly string[];
}

/** A call for a key, or one request of a call that has not ended, which has no `op`. */
interface Call extends Span {
  readonly client: string;
  readonly key: string;
  readonly op?: string;
}

export interface Exposure {
  readonly placed: PlacedFault;
  /** The holds that the fault met. */
  readonly holds: readonly Hold[];
  /** The calls of other clients for their keys, by name. */
  readonly rivals: ReadonlySet<string>;
}

/** A holder learns of its grant later than the server refuses others. */
const GRANT_MS = 100;

/** `idle`: the holds that covered no work. */
export function exposuresOf(
  history: History,
  notes: readonly ClientNote[],
  faults: readonly PlacedFault[],
  idle: ReadonlySet<string>,
): Exposure[] {
  const working = holdsOf(history).filter(({ op }) => !idle.has(op));
  const calls = groupedBy(callsOf(history, notes), ({ key }) => key);
  return faults.map((placed) => {
    const { fault, from, to } = placed;
    const targets = "clients" in fault ? fault.clients?.map((number) => `c${number}`) : undefined;
    const holds = working.filter(
      (hold) => hold.from <= to && hold.to >= from && (targets?.includes(hold.client) ?? true),
    );
    return { placed, holds, rivals: rivalsOf(placed, holds, calls) };
  });
}

function rivalsOf(
  placed: PlacedFault,
  holds: readonly Hold[],
  calls: ReadonlyMap<string, readonly Call[]>,
): Set<string> {
  // Whoever takes the key of a killed holder finds its work half done, however much later, and even if it is the same copy.
  const isKill = placed.fault.do === "kill a client";
  const windows = holds.flatMap(({ client, keys, from, to }) => {
    const end = isKill ? Infinity : from <= placed.from ? Math.max(to, placed.to) : to;
    return keys.map((key) => ({ client, key, from: from - GRANT_MS, to: end }));
  });
  const rivals = [...groupedBy(windows, ({ key }) => key)].flatMap(([key, own]) => {
    const [first, last] = [own[0]?.from ?? 0, own.reduce((latest, { to }) => Math.max(latest, to), 0)];
    return (calls.get(key) ?? []).filter(
      ({ client, from, to }) =>
        to >= first &&
        from <= last &&
        own.some(
          (each) =>
            (client !== each.client || (isKill && from > placed.to)) && from <= each.to && to >= each.from,
        ),
    );
  });
  const withCalls = new Set(rivals.flatMap(({ op, client }) => (op === undefined ? [] : [client])));
  return new Set(
    rivals.flatMap(({ op, client }) => op ?? (withCalls.has(client) ? [] : `${client} at ${placed.from}`)),
  );
}

export function evidenceOf(exposures: readonly Exposure[]): Evidence {
  return {
    faults: exposures.length,
    faultsAtWork: exposures.filter(({ holds }) => holds.length > 0).length,
    faultsContended: exposures.filter(({ rivals }) => rivals.size > 0).length,
    rivalCalls: new Set(exposures.flatMap(({ rivals }) => [...rivals])).size,
  };
}

/** How a call ends that this fault outlasts. */
export function failureBy(fault: Fault): LockFailure {
  return actionOf(fault) === "take the keys" || isAboutClients(fault) ? "refusal" : "outage";
}

/** The failures that a program has had to handle. A call that it aborts during a fault has met that fault. */
export function failuresIn(
  notes: readonly ClientNote[],
  faults: readonly PlacedFault[],
  since: number = -Infinity,
): LockFailure[] {
  const met = notesOf(notes, "failed").flatMap(({ failure, at }) => {
    if (at < since) return [];
    if (failure !== "aborted") return failure;
    return faults.flatMap(({ fault, from, to }) => (from <= at && at <= to ? failureBy(fault) : []));
  });
  return LOCK_FAILURES.filter((failure) => met.includes(failure));
}

/** Beside faults of servers or the network, pausing or restarting a client only sets the stage. */
export function decisive(exposures: readonly Exposure[]): readonly Exposure[] {
  const others = exposures.filter(({ placed }) => !isAboutClients(placed.fault));
  return others.length > 0 ? others : exposures;
}

/** The keys that more than one client has wanted. */
export function sharedKeysOf(history: History, notes: readonly ClientNote[]): Set<string> {
  const calls = groupedBy(callsOf(history, notes), ({ key }) => key);
  return new Set(
    [...calls].flatMap(([key, all]) => (all.some(({ client }) => client !== all[0]?.client) ? [key] : [])),
  );
}

/** Unlike `leasesOf`, this counts a claim while its holder is paused: the work is then half done. */
function holdsOf(history: History): Hold[] {
  const holds: (Omit<Hold, "to"> & { to: number })[] = [];
  const open = new Map<string, (typeof holds)[number]>();
  const end = (op: string, at: number): void => {
    const hold = open.get(op);
    if (hold !== undefined) hold.to = Math.min(hold.to, at);
    open.delete(op);
  };
  const endAll = (client: string, at: number): void => {
    for (const hold of open.values()) if (hold.client === client) end(hold.op, at);
  };
  for (const event of history) {
    if (event.type === "acquired") {
      const hold = { op: event.op, client: event.client, keys: event.keys, from: event.at, to: event.until };
      holds.push(hold);
      open.set(event.op, hold);
    } else if (event.type === "extended") Object.assign(open.get(event.op) ?? {}, { to: event.until });
    else if (event.type === "releasing") end(event.op, event.at);
    else if (event.type === "crashed") endAll(event.client, event.at);
  }
  return holds;
}

function callsOf(history: History, notes: readonly ClientNote[]): Call[] {
  const ends = new Map(
    history.flatMap((event) =>
      event.type === "acquired" || event.type === "not-acquired" ? [[event.op, event.at] as const] : [],
    ),
  );
  return [
    ...history.flatMap((event) => {
      if (event.type !== "acquiring") return [];
      const { client, op, at } = event;
      return event.keys.map((key) => ({ client, op, key, from: at, to: ends.get(op) ?? at }));
    }),
    ...notesOf(notes, "wants").map(({ client, key, at }) => ({ client, key, from: at, to: at })),
  ];
}
