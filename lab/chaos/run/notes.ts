/** What the referee learns about a user's code besides its history. */
import type { Operation } from "../../history/history.ts";
import type { LockFailure } from "../results/result.ts";

export type Note =
  /** A Node.js process of its program has started. */
  | { readonly type: "started" }
  /** Its program failed by itself. */
  | { readonly type: "exit"; readonly words: string; readonly at: number }
  /** Its program ended with exit code 0, as a job does. */
  | { readonly type: "finished" }
  /** Its program accepts connections. */
  | { readonly type: "listens"; readonly port: number }
  /** It connected to a server of the scenario, or else to this place. */
  | { readonly type: "dialled"; readonly place?: string }
  /** A holdfast locker has a server of the scenario as its node. */
  | { readonly type: "locker" }
  /** It took a lock, but not on the scenario's servers. */
  | { readonly type: "elsewhere"; readonly place: string }
  /** What a lock was taken with. Only holdfast has a guard. `waitMs` is absent if unknown, and `OPEN_END` if endless. */
  | {
      readonly type: "settings";
      readonly ttlMs: number;
      readonly restartGuard?: string | undefined;
      readonly waitMs?: number | undefined;
    }
  /** A call ended without a lock, or a lease was lost. `aborted`: by the caller's signal, such as a timeout of its own. */
  | { readonly type: "failed"; readonly failure: LockFailure | "aborted"; readonly at: number }
  /** It sent a request for this lock. The history has a call only once it has ended. */
  | { readonly type: "wants"; readonly key: string; readonly at: number }
  /** The hold ended at once. `leavesWork`: its body had started a promise that was still pending. */
  | { readonly type: "empty"; readonly op: Operation; readonly leavesWork: boolean }
  /** The body was running when its lease was lost, and later returned. */
  | { readonly type: "outlives"; readonly op: Operation }
  | { readonly type: "returned"; readonly op: Operation }
  /** The copy gets requests on this port. `replies`: how many had each status or error, updated in place. */
  | { readonly type: "served"; readonly port: number; readonly replies: ReadonlyMap<string, number> }
  /** The load tool has started, or failed with these words. */
  | { readonly type: "load"; readonly failure?: string };

/** A note, with the client that it is about. */
export type ClientNote = Note & { readonly client: string };

export function notesOf<T extends Note["type"]>(
  notes: readonly ClientNote[],
  type: T,
): (ClientNote & { type: T })[] {
  return notes.filter((note): note is ClientNote & { type: T } => note.type === type);
}
