/** A history is a list of facts, one JSON line each, timed in ms on a shared clock (virtual, or CLOCK_MONOTONIC). */
import { common, joined, lengthOf, type Span, without } from "./spans.ts";

/** The name of one call of acquire and of its lease, if it got one; unique in a history. */
export type Operation = string;

/** A fact of a run's history. A release may add kinds. */
export type HistoryEvent =
  | (ClientFact & {
      readonly type: "acquiring";
      readonly keys: readonly string[];
      readonly mustSucceed: boolean;
      /** The longest wait that the caller allowed, if it is known. */
      readonly waitMs?: number;
    })
  | (ClientFact & {
      readonly type: "acquired";
      readonly keys: readonly string[];
      readonly holder: string;
      readonly fence: number;
      readonly quorum: number;
      /** When the validity ends, if nothing extends or shortens it. */
      readonly until: number;
      /** The validity left when the grant was decided; a client that was paused since then has less. */
      readonly remainingMs: number;
      readonly minValidityMs: number;
      /** Of a program's lock, which may outlast a lease's validity. */
      readonly ttlMs?: number;
      /** The operation whose lease this one adopts, with the same holder and fence (T6). */
      readonly adopts?: Operation;
      readonly semaphore?: SemaphoreFact;
      /** The keys held in shared mode; default none. */
      readonly shared?: readonly string[];
    })
  /** The lease was downgraded to shared mode. */
  | (ClientFact & { readonly type: "shared" })
  /** The client detached the lease for another client to adopt, and no longer works under it. */
  | (ClientFact & { readonly type: "detached" })
  | (ClientFact & { readonly type: "not-acquired"; readonly code: string })
  /** The extension began in [startedAt, startedBy]: a client that was paused while it read its clock knows only these bounds. */
  | (ClientFact & {
      readonly type: "extended";
      readonly startedAt: number;
      readonly startedBy: number;
      readonly until: number;
    })
  /** The client's clock jumped: the validity ends earlier than the last fact said. */
  | (ClientFact & { readonly type: "shortened"; readonly until: number })
  | (ClientFact & { readonly type: "lost"; readonly cause: string; readonly until: number })
  /** The lease's answer to `isHeld()`. */
  | (ClientFact & { readonly type: "asked"; readonly isHeld: boolean })
  /** The client no longer works under the lease. `stepAt`: when a worker last began another `sleep` under it. */
  | (ClientFact & { readonly type: "releasing"; readonly stepAt?: number })
  | (ClientFact & { readonly type: "released"; readonly outcome: string })
  /** A write has come to the resource, which stored the write or refused its fence. */
  | (ClientFact & {
      readonly type: "write";
      readonly key: string;
      readonly fence: number;
      readonly isStored: boolean;
    })
  | { readonly at: number; readonly type: "crashed"; readonly client: string }
  /** How many nodes could have granted the lease's keys to another client, just before its validity ended; at least. */
  | {
      readonly at: number;
      readonly type: "open-nodes";
      readonly op: Operation;
      readonly open: number;
      readonly quorum: number;
    }
  | VoteFact
  /** The node must not grant from `at` to `silentUntil`, overriding earlier losses. An empty span means that its clock is wrong. */
  | {
      readonly at: number;
      readonly type: "memory-lost";
      readonly node: string;
      readonly silentUntil: number;
      /** C6: the node may extend or restore the lock of a lease meanwhile. */
      readonly mayExtend?: boolean;
    }
  | {
      readonly at: number;
      readonly type: "fault";
      readonly fault: string;
      readonly target: string;
      /** The servers stay as they are, so a steady time goes on. */
      readonly isHarmless?: boolean;
    }
  /** A condition of a node or a client begins or ends; a target without a condition is healthy. */
  | {
      readonly at: number;
      readonly type: "condition";
      readonly target: string;
      readonly condition: Condition;
      readonly isOn: boolean;
    }
  /** A client has read a counter that checks no fences, and stored one more. */
  | (ClientFact & { readonly type: "counted"; readonly key: string; readonly read: number })
  /** After all clients had stopped and all messages had arrived, a node still held this lock. */
  | {
      readonly at: number;
      readonly type: "left-behind";
      readonly node: string;
      readonly key: string;
      readonly holder: string;
    }
  /**
   * From here on the history has every condition of a node, and a free key that a client wants must be acquired within `promptMs` while `quorum`
   * of `nodes` can vote. A node can vote `returnMs` after its last condition. `lockMs`: how long a lock stays that no client released.
   */
  | {
      readonly at: number;
      readonly type: "pace";
      readonly nodes: readonly string[];
      readonly quorum: number;
      readonly promptMs: number;
      readonly returnMs: number;
      readonly lockMs: number;
    }
  /** From here on no fault is injected, and every earlier fault was healed. */
  | { readonly at: number; readonly type: "healed" }
  /** The properties whose assumptions this run respects. Without this fact, all are checked. */
  | { readonly at: number; readonly type: "promised"; readonly promises: readonly string[] }
  | SteadyFact
  | ProbeFact
  /** The text of an error that a call or `ready()` gave the client. `since`: when the first failed, if several calls fail as one. */
  | {
      readonly at: number;
      readonly type: "told";
      readonly client: string;
      readonly message: string;
      readonly since?: number;
    }
  /** A `node` event, and so the gauge, says that a node which could vote for the client no longer can. */
  | { readonly at: number; readonly type: "alarmed"; readonly client: string; readonly detail: string }
  /** An operator did something that waiting would not have brought about, such as correcting a password. */
  | { readonly at: number; readonly type: "repaired"; readonly action: string }
  /** What follows fits into the validity of this lease, which extends itself. It must not be lost before its release (L7). */
  | (ClientFact & { readonly type: "must-survive" });

/**
 * Conditions of nodes: a node that is `down` has no process, `hung` answers nothing, `empty` has lost its data and is not admitted yet,
 * `quarantined` is admitted and silent, `cut off` is behind a broken network, `slow` behind a slow one, `clock off` tells a wrong time,
 * `demoted` is a replica, `full` stores nothing new, `locked` refuses clients. Conditions of clients: `stopped`, `blocked`, `down`, `clock off`.
 */
export type Condition =
  | "down"
  | "hung"
  | "empty"
  | "quarantined"
  | "cut off"
  | "slow"
  | "clock off"
  | "demoted"
  | "full"
  | "locked"
  | "stopped"
  | "blocked";

/** The lease is one permit of a semaphore. */
export interface SemaphoreFact {
  readonly key: string;
  /** The number of permits, as configured by this holder. */
  readonly permits: number;
}

interface ClientFact {
  readonly at: number;
  readonly client: string;
  readonly op: Operation;
}

/** A node executed a request. */
export interface VoteFact {
  readonly at: number;
  /** The node executed the request between `at` and `by`, where only the client was watched. */
  readonly by?: number;
  readonly type: "vote";
  readonly node: string;
  readonly request: "acquire" | "extend" | "release";
  readonly keys: readonly string[];
  readonly holder: string;
  /** A _top-up_: an extension that puts the lock of a lease back on the node (T3). */
  readonly isTopUp?: true;
  /** Only of a top-up: the node has lost data since it last had the lock. It counts for a round that every node grants (C6). */
  readonly isReclaim?: true;
  /** `granted`, or the reason of the refusal. */
  readonly vote: string;
  /** The holder of each key before and after the request; null for a free key. */
  readonly before: readonly (string | null)[];
  readonly after: readonly (string | null)[];
}

/** The servers stay as they are, from here to the next `fault` or `steady` fact. */
export interface SteadyFact {
  readonly at: number;
  readonly type: "steady";
  /** Whether the servers can grant locks to every process, once their quarantine has ended. */
  readonly isFit: boolean;
  /** How long a process may take to connect, or to notice that its connection is dead. */
  readonly settleMs: number;
  /** If they are fit: the documented time until locks are back, which includes `settleMs`. */
  readonly returnMs: number;
  /** M5: only a process that knew the previous server may take this one for a new primary, whose quarantine is longer. */
  readonly hidesFailovers?: boolean;
}

/** Whether a locker can lock, by each way of asking it. */
export type Readiness = Readonly<Partial<Record<"ready" | "nodes" | "gauge", boolean>>>;

/** One call for a key that no other call uses. It ended at `at`. */
export interface ProbeFact {
  readonly at: number;
  readonly type: "probed";
  readonly client: string;
  /** Whether the process was in use, had been idle for long, or had just started. */
  readonly age: "running" | "idle" | "new";
  /** The same for calls of different processes that began together and had the same `waitMs`. */
  readonly round?: number;
  readonly startedAt: number;
  /** Absent for the default wait. */
  readonly waitMs?: number;
  /** The call ran during a routine operation, which must cost no call. */
  readonly mustSucceed: boolean;
  readonly isGranted: boolean;
  /** What the locker said right before and right after a call that does not wait. */
  readonly before?: Readiness;
  readonly after?: Readiness;
}

export type History = readonly HistoryEvent[];

/** The history as a file: a line of JSON for each fact. */
export function linesOf(history: History): string {
  return history.map((event) => `${JSON.stringify(event)}\n`).join("");
}

export interface ConditionSpan extends Span {
  readonly condition: Condition;
}

type Of<T extends HistoryEvent["type"]> = HistoryEvent & { type: T };

export function eventsOf<T extends HistoryEvent["type"]>(history: History, type: T): Of<T>[] {
  return history.filter((event): event is Of<T> => event.type === type);
}

export function groupedBy<T, K>(values: readonly T[], keyOf: (value: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const value of values) {
    const group = groups.get(keyOf(value));
    if (group === undefined) groups.set(keyOf(value), [value]);
    else group.push(value);
  }
  return groups;
}

export function conditionsOf(history: History, target: string, end: number): ConditionSpan[] {
  const since = new Map<Condition, number>();
  const spans: ConditionSpan[] = [];
  for (const event of eventsOf(history, "condition")) {
    if (event.target !== target) continue;
    const from = since.get(event.condition);
    if (event.isOn && from === undefined) since.set(event.condition, event.at);
    if (event.isOn || from === undefined) continue;
    spans.push({ condition: event.condition, from, to: event.at });
    since.delete(event.condition);
  }
  for (const [condition, from] of since) spans.push({ condition, from, to: end });
  return spans;
}

/** When a fault kept the client from running. */
export function pausesOf(history: History, client: string): Span[] {
  const spans = conditionsOf(history, client, Infinity);
  return joined(spans.filter(({ condition }) => condition === "stopped" || condition === "blocked"));
}

/** The `until` of a lock that lasts until it is released or lost: JSON has no Infinity. */
export const OPEN_END = 1e15;

/** A lease, derived from its facts. */
export interface LeaseRecord {
  readonly op: Operation;
  readonly client: string;
  readonly keys: readonly string[];
  readonly holder: string;
  readonly fence: number;
  readonly invokedAt: number;
  readonly acquiredAt: number;
  /** The client may have worked under the lease in [acquiredAt, endedAt). */
  readonly endedAt: number;
  /** When it would have expired without a release. */
  readonly until: number;
  /** A claim is known only from the report of a worker or adapter, not from the events of a locker. */
  readonly isClaim: boolean;
  readonly semaphore?: SemaphoreFact | undefined;
  /** The keys held in shared mode. */
  readonly shared: readonly string[];
}

/** All leases, in the order in which they were acquired. */
export function leasesOf(history: History): LeaseRecord[] {
  const conditions = eventsOf(history, "condition");
  return recordedLeases(history).flatMap((lease) =>
    lease.isClaim ? whileRunning(lease, pausesOf(conditions, lease.client)) : lease,
  );
}

/** A resumed process needs a timer and a round trip to notice that it has lost its lock. */
const RESUME_MS = 150;

/** A paused process claims nothing. Holdfast's own leases need no such allowance: S1 also covers a paused holder. */
function whileRunning(claim: LeaseRecord, pauses: readonly Span[]): LeaseRecord[] {
  const { invokedAt, acquiredAt, endedAt } = claim;
  // A process that was paused before it reported the grant counts its TTL from too late a time.
  const until = claim.until - lengthOf(...common(pauses, [{ from: invokedAt, to: acquiredAt }]));
  const absent = joined(pauses.map(({ from, to }) => ({ from, to: to + RESUME_MS })));
  const parts = without({ from: acquiredAt, to: Math.min(endedAt, until) }, absent);
  // The fence of an empty claim is still checked.
  if (parts.length === 0) return [{ ...claim, endedAt: acquiredAt }];
  return parts.map(({ from, to }) => ({ ...claim, until, acquiredAt: from, endedAt: to }));
}

type Draft = { -readonly [field in keyof LeaseRecord]: LeaseRecord[field] };

function recordedLeases(history: History): LeaseRecord[] {
  const invokedAt = new Map<Operation, number>();
  const drafts = new Map<Operation, Draft>();
  const living = new Map<Operation, Draft>();
  const downgraded: Draft[] = [];
  const begin = (draft: Draft): void => {
    drafts.set(draft.op, draft);
    living.set(draft.op, draft);
  };
  const end = (draft: Draft, at: number): void => {
    draft.endedAt = Math.min(draft.endedAt, at);
    living.delete(draft.op);
  };
  const update = (draft: Draft | undefined, event: HistoryEvent): void => {
    if (draft === undefined) return;
    if (event.type === "extended" || event.type === "shortened") draft.endedAt = draft.until = event.until;
    if (event.type === "releasing" || event.type === "detached") end(draft, event.at);
    if (event.type === "lost" && event.cause === "gone") end(draft, event.at);
    if (event.type === "crashed" && event.client === draft.client) end(draft, event.at);
    if (event.type !== "shared") return;
    // A writer that becomes a reader counts as two leases of the same lock.
    downgraded.push({ ...draft, endedAt: Math.min(draft.endedAt, event.at) });
    begin({ ...draft, acquiredAt: event.at, shared: draft.keys });
  };
  for (const event of history) {
    if (event.type === "acquiring") invokedAt.set(event.op, event.at);
    else if (event.type === "acquired") begin(draftOf(event, invokedAt.get(event.op) ?? event.at));
    else if (event.type === "crashed") for (const draft of living.values()) update(draft, event);
    else if ("op" in event) update(living.get(event.op), event);
  }
  return [...downgraded, ...drafts.values()];
}

function draftOf(event: Of<"acquired">, invokedAt: number): Draft {
  const { op, client, keys, holder, fence, at, until, semaphore, shared = [] } = event;
  const terms = { op, client, keys, holder, fence, semaphore, shared };
  return { ...terms, invokedAt, acquiredAt: at, endedAt: until, until, isClaim: holder === op };
}
