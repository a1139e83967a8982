/** Writes the history of a worker or adapter: from the events of its lockers, and from its claims to other locks. */
import { refusedKeys, type WatchedLease, watchLease } from "../../../src/for-lab.ts";
import type { HoldfastEvent, NodeReport } from "../../../src/index.ts";
import { type HistoryEvent, OPEN_END, type Operation } from "../../history/history.ts";
import type { LockFailure } from "../results/result.ts";
import type { Note } from "../run/notes.ts";
import type { HoldTerms, Worker } from "./worker.ts";
import type { UserCodeWatch } from "./user-code.ts";
import { WorkWatch } from "./work-watch.ts";

export interface HistoryTerms {
  readonly client: string;
  /** Starts at 1 and increases with each restart of the client. */
  readonly life: number;
  readonly now: () => number;
  readonly record: (event: HistoryEvent) => void;
  /** Distinguishes its operations from those of the client's ledger and of its other histories; default "w". */
  readonly prefix?: string;
  /** Defined for a user's code in a real process. No fault touches its locks on other servers, so they are not recorded. */
  readonly watch?: UserCodeWatch | undefined;
}

interface Held {
  readonly op: Operation;
  readonly watched: WatchedLease;
  readonly work: WorkWatch | undefined;
  isReleasing: boolean;
}

/** A lock that a client says it holds. */
export interface Claim {
  readonly op: Operation;
  readonly at: number;
  readonly until: number;
  readonly fence: number | undefined;
  readonly extend: (askedAt: number, until: number) => void;
  /** Only the first call counts. */
  readonly end: (why?: "lost", at?: number) => void;
}

interface ClaimTerms extends Pick<Claim, "at" | "until" | "fence"> {
  readonly key: string;
  readonly askedAt: number;
  /** Others may hold the key too. */
  readonly isShared?: boolean | undefined;
}

export class ClientHistory {
  readonly #terms: HistoryTerms;
  /** By key and fence: events name no operation. Readers, and leases of lockers with different prefixes, can share both. */
  readonly #held = new Map<string, readonly Held[]>();
  readonly #operationsByFence = new Map<number, Operation>();
  #operations = 0;
  locks = 0;
  #turnAt: number | undefined;
  /** Calls of `sleep` since the last grant, and the time of the last one. */
  #steps = { count: 0, at: 0 };

  constructor(terms: HistoryTerms) {
    this.#terms = terms;
  }

  /** Wraps the worker to record when each turn and each step begins. */
  timed(worker: Worker): Worker {
    return (world) => {
      this.#turnAt = this.#terms.now();
      const sleep = (ms: number): Promise<void> => {
        this.#steps = { count: this.#steps.count + 1, at: this.#terms.now() };
        return world.sleep(ms);
      };
      return worker({ ...world, sleep });
    };
  }

  /** The operation behind a write with this fence. */
  operationOf(fence: number): Operation {
    return this.#operationsByFence.get(fence) ?? `${this.#terms.client}#unknown`;
  }

  heard(event: HoldfastEvent): void {
    if (event.type === "acquired") {
      if (this.#isOnScenarioServers(event.nodes)) this.#acquired(event);
    } else if (event.type === "acquire-failed") this.#failed(event);
    else if (event.type === "extended" || event.type === "lost" || event.type === "released")
      for (const held of this.#held.get(nameOf(event)) ?? []) this.#recordChange(held, event);
  }

  refused(askedAt: number, keys: readonly string[], code: string): void {
    this.#terms.record({ ...this.#fact(this.#recordCall(askedAt, keys)), type: "not-acquired", code });
  }

  /** `WorkerWorld.holds`. */
  holds({ fence, forMs = Infinity }: HoldTerms, key: string): (why?: "lost") => void {
    const at = this.#terms.now();
    const { end } = this.claim({ key, fence, askedAt: this.#turnAt ?? at, at, until: at + forMs });
    return (why) => end(why);
  }

  claim({ key, fence, askedAt, at, until: reported, isShared }: ClaimTerms): Claim {
    const op = this.#recordCall(askedAt, [key]);
    const remainingMs = Math.max(0, Math.min(reported, OPEN_END) - at);
    const until = at + Math.max(0, remainingMs - Math.min(at - askedAt, REPLY_MS));
    // The time stands in for a missing fence: it always grows, so S2 and S3 hold trivially.
    const grant = { keys: [key], fence: fence ?? at, holder: op, at, until, remainingMs };
    this.#recordGrant(op, { ...grant, ...(isShared && { shared: [key] }) });
    let hasEnded = false;
    const end: Claim["end"] = (why, now = this.#terms.now()) => {
      if (hasEnded) return;
      hasEnded = true;
      const fact = { ...this.#fact(op), at: Math.max(at, why === "lost" ? now - TIMER_MS : now) };
      if (why === "lost") this.#terms.record({ ...fact, type: "lost", cause: "gone", until: fact.at });
      else {
        this.#releasing(op, fact.at);
        this.#terms.record({ ...this.#fact(op), type: "released", outcome: "released" });
      }
    };
    const extend: Claim["extend"] = (startedAt, next) =>
      this.#terms.record({
        ...this.#fact(op),
        type: "extended",
        startedAt,
        startedBy: startedAt,
        until: Math.min(next, OPEN_END),
      });
    return { op, at, until, fence, extend, end };
  }

  /** A call that was aborted, or timed out in the local queue, names no node. */
  #failed(event: HoldfastEvent & { type: "acquire-failed" }): void {
    const { nodes, waitedMs, code } = event;
    const { watch, now } = this.#terms;
    const [isOurs, failure] = [this.#isOnScenarioServers(nodes), FAILURES[code]];
    // With their prefix, like those of a lease. Otherwise a held key would look free.
    if (isOurs) this.refused(now() - waitedMs, refusedKeys(event), code);
    if (failure === undefined || !(isOurs || nodes.length === 0)) return;
    watch?.failed(failure);
    watch?.trap?.refused();
  }

  #isOnScenarioServers(nodes: readonly NodeReport[]): boolean {
    const { watch } = this.#terms;
    if (watch === undefined) return nodes.length > 0;
    if (nodes.some(({ node }) => watch.isScenarioNode(node))) return true;
    for (const { node } of nodes) watch.noted({ type: "elsewhere", place: node });
    return false;
  }

  /**
   * A delay of this process can only shorten a lease in the history and lengthen its call: the clock is read before the validity and before
   * the age of the call, and the end is recorded before the release is sent.
   */
  #acquired(event: HoldfastEvent & { type: "acquired" }): void {
    const { fence, holder, waitedMs } = event;
    const { watch } = this.#terms;
    const watched = watchLease(event);
    if (watched === undefined) return watch?.noted({ type: "elsewhere", place: "an older copy of holdfast" });
    // With their prefix: lockers with different prefixes do not exclude each other.
    const { lease, keys, shared } = watched;
    const at = this.#terms.now();
    const remainingMs = lease.remainingMs();
    const op = this.#recordCall(at - waitedMs - watched.ageMs(), keys);
    this.#recordGrant(op, {
      keys,
      fence,
      holder,
      at,
      until: at + remainingMs,
      remainingMs,
      ttlMs: watched.ttlMs,
      ...(shared && { shared }),
    });
    watch?.noted({ type: "settings", ...settingsOf(watched) });
    // The trap may freeze the process here, which is no part of the work.
    watch?.trap?.granted(lease, keys);
    const held = { op, watched, work: watch && new WorkWatch(op, watched, watch), isReleasing: false };
    const name = nameOf(event);
    this.#held.set(name, [...(this.#held.get(name) ?? []), held]);
    watched.onYield((step) => {
      if (step === "downgrade") return this.#terms.record({ ...this.#fact(op), type: "shared" });
      held.isReleasing = true;
      held.work?.releasing();
      this.#releasing(op, this.#terms.now());
      watch?.trap?.ended(lease);
    });
  }

  #releasing(op: Operation, beganAt: number): void {
    const { count, at } = this.#steps;
    this.#terms.record({
      ...this.#fact(op),
      at: beganAt,
      type: "releasing",
      ...(count > 1 && at <= beganAt && { stepAt: at }),
    });
  }

  #recordChange(held: Held, event: HoldfastEvent & { type: "extended" | "lost" | "released" }): void {
    const { op, watched, isReleasing } = held;
    const fact = this.#fact(op);
    const until = fact.at + watched.lease.remainingMs();
    if (event.type === "released" && isReleasing) {
      const others = this.#held.get(nameOf(event))?.filter((each) => each !== held) ?? [];
      if (others.length > 0) this.#held.set(nameOf(event), others);
      else this.#held.delete(nameOf(event));
      this.#terms.record({ ...fact, type: "released", outcome: event.outcome });
    } else if (event.type === "extended" && until > fact.at) {
      const startedAt = fact.at - event.durationMs;
      this.#terms.record({ ...fact, type: "extended", startedAt, startedBy: startedAt, until });
    } else if (event.type === "lost" && watched.hasEnded() && !isReleasing) {
      this.#terms.record({ ...fact, type: "lost", cause: event.cause, until });
      held.work?.lost(event.cause);
    }
  }

  #recordCall(at: number, keys: readonly string[]): Operation {
    const { client, life, prefix = "w" } = this.#terms;
    const op = `${client}#${prefix}${life > 1 ? `${life}:` : ""}${++this.#operations}`;
    this.#terms.record({ at, client, op, type: "acquiring", keys, mustSucceed: false });
    return op;
  }

  #recordGrant(op: Operation, grant: Grant): void {
    this.locks++;
    this.#steps = { count: 0, at: 0 };
    this.#operationsByFence.set(grant.fence, op);
    // Votes are not observed here, so S6 asks for none.
    this.#terms.record({ ...this.#fact(op), type: "acquired", ...grant, quorum: 0, minValidityMs: 0 });
  }

  #fact(op: Operation): { at: number; client: string; op: Operation } {
    return { at: this.#terms.now(), client: this.#terms.client, op };
  }
}

type Grant = Omit<
  Extract<HistoryEvent, { type: "acquired" }>,
  "type" | "client" | "op" | "quorum" | "minValidityMs"
>;

/** The TTL starts before the reply arrives. Server, proxy and client can each be 40 ms late without a recorded stall. */
const REPLY_MS = 150;
/** A timer that reports a loss at the exact expiry may fire this late. */
const TIMER_MS = 50;

/** By the code of a failed call. */
const FAILURES: Readonly<Record<string, LockFailure | "aborted">> = {
  CONTENDED: "refusal",
  ACQUIRE_TIMEOUT: "refusal",
  QUORUM_UNREACHABLE: "outage",
  ABORTED: "aborted",
};

function nameOf({ keys, fence }: { readonly keys: readonly string[]; readonly fence: number }): string {
  return JSON.stringify([keys, fence]);
}

/** Read from the call itself, since a program's code can override its variables. */
function settingsOf({
  ttlMs,
  restartGuard,
  waitMs,
}: WatchedLease): Omit<Note & { type: "settings" }, "type"> {
  if (waitMs === undefined) return { ttlMs, restartGuard };
  // Rounded, since a program may compute its wait from a deadline.
  return { ttlMs, restartGuard, waitMs: Math.min(1_000 * Math.ceil(waitMs / 1_000), OPEN_END) };
}
