/** What most likely repairs a user's code after a failed scenario. A check says only that data is wrong, so this goes by what else happened. */
import { eventsOf } from "../../history/history.ts";
import type { PlayedScenario } from "../results/result.ts";
import type { Overrun } from "./overruns.ts";

export interface Symptoms extends Pick<
  PlayedScenario,
  "history" | "violations" | "figures" | "evidence" | "used"
> {
  readonly late: readonly Overrun[];
  readonly leavesWork: boolean;
}

const FENCE =
  "send the lease's fence with every write, and let the store refuse an older one (docs/once.md#fencing)";
const FENCING_LOCK =
  "only a fence stops that: use a lock that has one, and let the store refuse an older fence (docs/once.md#fencing)";
const STRICT =
  'set restartGuard: "strict", so that a server that may have lost a lock grants none until it has expired';

/** For two holders or no recovery, which the referee sees without a check. Other failures are their own advice. */
export function remedyForLocks(symptoms: Symptoms, waits: readonly string[]): string | undefined {
  const { violations, used } = symptoms;
  if (violations.some(({ property }) => property === "S1") && used?.library === "holdfast")
    return used.restartGuards.includes("trust")
      ? STRICT
      : "give all lockers the same mode and nodes; if they have them, report this run's history as a bug of holdfast";
  return waits.some((words) => words.includes("after everything was repaired"))
    ? "give every lock a TTL, release it on every path, and let the Redis client reconnect without a limit"
    : undefined;
}

/** For a failed check: the two likeliest causes that the scenario gave a chance. */
export function remedyForData(symptoms: Symptoms): string {
  const [first, second] = causesOfDamage(symptoms);
  if (first === undefined)
    return "no fault explains it: read and write only under the lock, with one key for the same data, and start with clean test data";
  return second === undefined ? first : `${first}; or else, ${second}`;
}

function* causesOfDamage(symptoms: Symptoms): Generator<string> {
  const { history, evidence, late, leavesWork } = symptoms;
  const has = (name: string) => eventsOf(history, "fault").some(({ fault }) => fault === name);
  const hasNoLock = evidence?.met?.some((failure) => failure !== "lost lease") === true;
  const failsOpen =
    "the program may have worked without the lock after a call had failed: return the error, or try again later";
  if (leavesWork) yield "work went on after the function under the lock had returned: await it there";
  if (has("take the keys") && late.length === 0) yield failsOpen;
  yield* causesInLocks(symptoms, has("stop"));
  if (has("kill a client"))
    yield "a holder was killed halfway, and the next one found or repeated its work: write in one transaction, or use an idempotency key (docs/once.md)";
  if (has("take the keys") ? late.length > 0 : hasNoLock) yield failsOpen;
}

function* causesInLocks({ figures, used, late }: Symptoms, wasPaused: boolean): Generator<string> {
  const isOther = used?.library === "other";
  const fence = isOther ? FENCING_LOCK : FENCE;
  if (figures.overlapMs > 0 && used?.restartGuards.includes("trust") === true)
    yield `the lock had two holders: ${STRICT}`;
  if (late.some(({ isUnfinished }) => isUnfinished))
    yield `a holder went on after its lease was lost: stop when its signal aborts, and ${fence}`;
  else if (wasPaused) yield `a paused holder may have written after its lock had passed to another; ${fence}`;
  else if (late.length > 0) yield `a holder may have written after its lock had expired; ${fence}`;
  if (figures.overlapMs > 0 && isOther)
    yield "the lock had two holders: release it only if it still has your token, and use a lock that survives a server's data loss";
}
