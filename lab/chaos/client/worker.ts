/** Loads and runs a user's worker as a scenario's client. */

import type { Locker } from "../../../src/index.ts";
import { messageOf } from "../../../src/for-lab.ts";
import { defaultExportOf } from "../subject/user-module.ts";

/**
 * The default export of a worker module: one turn of your work, called repeatedly until the faults end. Each client has its own
 * process, except in a simulation. Errors from refused or lost locks are expected; any other error fails the scenario.
 */
export type Worker = (world: WorkerWorld) => Promise<unknown>;

/** A lock of another library, as its holder knows it. */
export interface HoldTerms {
  /** The key; default that of the scenario. */
  readonly key?: string | undefined;
  /** The fencing token, if the lock has one. */
  readonly fence?: number | undefined;
  /** How long the lock lasts from now on, if nothing ends it earlier. Default: until the release. */
  readonly forMs?: number | undefined;
}

/** The argument passed to a worker. */
export interface WorkerWorld {
  /** `c1`, `c2` … */
  readonly name: string;
  /** The key that all clients contend for. You may use others, too. */
  readonly key: string;
  /** The server addresses, routed through this client's faulty network. In a simulation they are only names. */
  readonly servers: readonly string[];
  /** A locker for these servers. Locks from lockers that you create in this process are also recorded. */
  readonly locker: Locker;
  /** Aborts when the work should end. */
  readonly signal: AbortSignal;
  /** Waits. In a simulation, no other timer counts. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Reports that you hold a lock of another library. Call the returned function before you release the lock, or with `"lost"`. */
  readonly holds: (terms?: HoldTerms) => (why?: "lost") => void;
  /** Writes to a resource that refuses fences smaller than the largest one so far. Resolves to whether it was stored. */
  readonly write: (fence: number) => Promise<boolean>;
}

/** `module`: a path from the current folder, or a `file:` URL. */
export async function workerIn(module: string): Promise<Worker> {
  const worker = await defaultExportOf(module);
  if (typeof worker !== "function") throw new TypeError(`${module} has no default export that is a function`);
  return worker as Worker;
}

const REST_MS = 10;
/**
 * Most locks are unfair, so without an occasional long rest one client would take every turn. The rest comes one turn after it is due:
 * a long turn may have ended with a late release, and an immediate acquire exposes what that release deleted.
 */
const LONG_REST = { ms: 600, everyMs: 3_000 };

/** A bug in the program under test, independent of machine load. */
export class Defect extends Error {}

/** Errors of a lock that was refused or lost, or of a connection, which faults cause. */
export function isExpected(error: unknown): boolean {
  const { code, cause } = (error ?? {}) as { code?: unknown; cause?: { code?: unknown } };
  // `fetch` reports a connection that a pause has broken as a TypeError.
  if (error instanceof TypeError && /^(?:ECONN|EPIPE|ETIMEDOUT|UND_ERR_)/.test(String(cause?.code)))
    return true;
  return !(
    error instanceof Defect ||
    error instanceof TypeError ||
    error instanceof ReferenceError ||
    error instanceof SyntaxError ||
    error instanceof RangeError ||
    code === "ERR_ASSERTION"
  );
}

/** Includes the source line that threw. */
export function describeDefect(name: string, error: unknown): string {
  const [, where = ""] = /\n\s+at (.*)/.exec((error as Error | undefined)?.stack ?? "") ?? [];
  const message = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  return `the worker of ${name} failed: ${message}${where === "" || error instanceof Defect ? "" : ` (at ${where})`}`;
}

/** What a scenario asks of each client. */
export interface Workload {
  begin(): void;
  /** Resolves when the current turn has ended. */
  end(): Promise<void>;
  /** Takes the lock once more, after all faults are healed. */
  confirm(waitMs: number): Promise<void>;
}

export interface TurnsTerms {
  readonly name: string;
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  /** Receives an expected error, worded as the end of a sentence. */
  readonly refused: (words: string) => void;
  readonly defective: (words: string) => void;
}

type Turn = (signal: AbortSignal) => Promise<unknown>;

/** Repeats a turn. `history` counts the locks that the client has held. */
export function inTurns(turn: Turn, history: { readonly locks: number }, terms: TurnsTerms): Workload {
  const { name, now, sleep, defective } = terms;
  const ending = new AbortController();
  let working: Promise<void> | undefined;
  return {
    begin() {
      working ??= repeat(turn, ending.signal, terms).catch((error: unknown) =>
        defective(describeDefect(name, error)),
      );
    },
    async end() {
      ending.abort();
      await working;
    },
    async confirm(waitMs) {
      const [before, end, done] = [history.locks, now() + waitMs, new AbortController()];
      let [lastError, hasFailed] = ["", false];
      const turns = repeat(turn, done.signal, { ...terms, refused: (words) => (lastError = words) });
      turns.catch(() => (hasFailed = true));
      while (history.locks === before && !hasFailed && now() < end) await sleep(REST_MS);
      done.abort();
      if (hasFailed || history.locks > before) return turns;
      throw new Error(
        `${name} got no lock for ${Math.round(waitMs)} ms after everything was repaired${lastError}`,
      );
    },
  };
}

/** Rejects with an error that no fault explains. */
async function repeat(turn: Turn, signal: AbortSignal, { now, sleep, refused }: TurnsTerms): Promise<void> {
  let [restedAt, wasDue] = [now(), false];
  while (!signal.aborted) {
    try {
      await turn(signal);
    } catch (error) {
      if (!isExpected(error)) throw error;
      refused(`; its last error: ${messageOf(error)}`);
    }
    const isDue = now() > restedAt + LONG_REST.everyMs;
    const isLong = isDue && wasDue;
    await sleep(isLong ? LONG_REST.ms : REST_MS);
    if (isLong) restedAt = now();
    wasDue = isDue && !isLong;
  }
}
