/** Writes the history of a worker or adapter: from the events of its lockers, and from its claims to other locks. */
import type { HoldfastEvent } from "../../../events.ts";
import { type HistoryEvent, OPEN_END, type Operation } from "../../history/history.ts";
import type { Worker } from "../worker.ts";

export interface WitnessTerms {
  readonly client: string;
  /** Starts at 1 and increases with each restart of the client. */
  readonly life: number;
  readonly now: () => number;
  readonly record: (event: HistoryEvent) => void;
}

/** A lock of another library, as its holder knows it. */
export interface HoldTerms {
  /** The key; default that of the scenario. */
  readonly key?: string | undefined;
  /** The fencing token, if the lock has one. */
  readonly fence?: number | undefined;
  /** How long the lock lasts from now on, if nothing ends it earlier. Default: until the release. */
  readonly forMs?: number | undefined;
}

/** A lock that a client says it holds. */
export interface Claim {
  readonly op: Operation;
  readonly at: number;
  readonly until: number;
  readonly fence: number | undefined;
  /** Only the first call counts. */
  readonly end: (why?: "lost", at?: number) => void;
}

type ClaimTerms = Pick<Claim, "at" | "until" | "fence"> & { readonly key: string; readonly askedAt: number };

/** Distinguishes these operations from those of the same client's ledger. */
const MARK = "w";

export class Witness {
  readonly #terms: WitnessTerms;
  /** By key and fence: events name no operation. */
  readonly #held = new Map<string, { readonly op: Operation; readonly since: number }>();
  readonly #operationsByFence = new Map<number, Operation>();
  #operations = 0;
  locks = 0;
  #turnAt: number | undefined;
  /** Calls of `sleep` since the last grant, and the time of the last one. */
  #steps = { count: 0, at: 0 };

  constructor(terms: WitnessTerms) {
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
    const now = this.#terms.now();
    if (event.type === "acquired") {
      const { keys, fence, holder, waitedMs, remainingMs } = event;
      const op = this.#began(now - waitedMs, keys);
      this.#got(op, { keys, fence, holder, at: now, until: now + remainingMs, remainingMs });
      this.#held.set(nameOf(keys, fence), { op, since: now });
    } else if (event.type === "acquire-failed") this.refused(now - event.waitedMs, event.keys, event.code);
    else if (event.type === "extended" || event.type === "lost" || event.type === "released")
      this.#changed(event, now);
  }

  refused(askedAt: number, keys: readonly string[], code: string): void {
    this.#terms.record({ ...this.#fact(this.#began(askedAt, keys)), type: "not-acquired", code });
  }

  /** `WorkerWorld.holds`. */
  holds({ fence, forMs = Infinity }: HoldTerms, key: string): (why?: "lost") => void {
    const at = this.#terms.now();
    const { end } = this.claim({ key, fence, askedAt: this.#turnAt ?? at, at, until: at + forMs });
    return (why) => end(why);
  }

  claim({ key, fence, askedAt, at, until: reported }: ClaimTerms): Claim {
    const op = this.#began(askedAt, [key]);
    const remainingMs = Math.max(0, Math.min(reported, OPEN_END) - at);
    const until = at + Math.max(0, remainingMs - Math.min(at - askedAt, REPLY_MS));
    // The time stands in for a missing fence: it always grows, so S2 and S3 hold trivially.
    this.#got(op, { keys: [key], fence: fence ?? at, holder: op, at, until, remainingMs });
    let hasEnded = false;
    const end: Claim["end"] = (why, now = this.#terms.now()) => {
      if (hasEnded) return;
      hasEnded = true;
      const fact = { ...this.#fact(op), at: Math.max(at, why === "lost" ? now - TIMER_MS : now) };
      if (why === "lost") this.#terms.record({ ...fact, type: "lost", cause: "gone", until: fact.at });
      else this.#released(op, fact.at, "released");
    };
    return { op, at, until, fence, end };
  }

  #released(op: Operation, beganAt: number, outcome: string): void {
    const { count, at } = this.#steps;
    this.#terms.record({
      ...this.#fact(op),
      at: beganAt,
      type: "releasing",
      ...(count > 1 && at <= beganAt && { stepAt: at }),
    });
    this.#terms.record({ ...this.#fact(op), type: "released", outcome });
  }

  #changed(event: HoldfastEvent & { type: "extended" | "lost" | "released" }, now: number): void {
    const name = nameOf(event.keys, event.fence);
    const { op, since = 0 } = this.#held.get(name) ?? {};
    if (op === undefined) return;
    const fact = { ...this.#fact(op), at: now };
    if (event.type === "extended") {
      const startedAt = now - event.durationMs;
      const until = now + event.remainingMs;
      this.#terms.record({ ...fact, type: "extended", startedAt, startedBy: startedAt, until });
    } else if (event.type === "lost")
      this.#terms.record({ ...fact, type: "lost", cause: event.cause, until: now + event.marginMs });
    else {
      this.#held.delete(name);
      // The locker's coarse clock could date an immediate release before its grant.
      this.#released(op, Math.max(since, now - event.durationMs), event.outcome);
    }
  }

  #began(at: number, keys: readonly string[]): Operation {
    const { client, life } = this.#terms;
    const op = `${client}#${MARK}${life > 1 ? `${life}:` : ""}${++this.#operations}`;
    this.#terms.record({ at, client, op, type: "acquiring", keys, mustSucceed: false });
    return op;
  }

  #got(op: Operation, grant: Grant): void {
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

function nameOf(keys: readonly string[], fence: number): string {
  return JSON.stringify([keys, fence]);
}
