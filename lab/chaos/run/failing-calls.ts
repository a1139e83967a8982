/** Keeps a fault up until a program's calls have failed, so that its error handling runs. */
import { OPEN_END } from "../../history/history.ts";
import { failuresIn } from "../judge/evidence.ts";
import { duration } from "../report/words.ts";
import type { LockFailure } from "../results/result.ts";
import { type Play, until } from "./conduct.ts";
import type { Cues } from "./cues.ts";
import { notesOf } from "./notes.ts";

/** A call may begin this long after the fault, or fail this long after its wait. */
const SLACK_MS = 3_000;
/** Left before the time limit, for the later steps, the recovery and the check. */
const RESERVE_MS = 25_000;
/** The timeout for the first failure, once the fault has outlasted the wait. */
const OVERDUE_MS = 10_000;
const MORE_TIME = "lower its wait for the test, or raise --time-limit";

export interface Lasting {
  readonly failure: LockFailure;
  /** The fault lasts at least this long, for a program that calls again before it gives up. */
  readonly leastMs: number;
  readonly withinMs: number;
  /** Whether a call of holdfast fails at once under this fault, whatever its wait. */
  readonly endsWaits: boolean;
}

/** Resolves to why some calls may not have failed; undefined if the fault has outlasted them all. */
export async function outlastCalls(play: Play, cues: Cues, lasting: Lasting): Promise<string | undefined> {
  const { world, placed, deadline } = play;
  const began = world.now();
  const leftMs = deadline - began;
  const mostMs = Math.min(lasting.withinMs, Math.max(leftMs - RESERVE_MS, leftMs / 3));
  const { known, hasUnknown } = waitsOf(play, lasting);
  const fitting = known.filter((ms) => ms + SLACK_MS <= mostMs);
  const leastMs = Math.min(mostMs, Math.max(lasting.leastMs, SLACK_MS + Math.max(0, ...fitting)));
  // An unknown wait may be endless, so it gets only half of the time.
  const patience = [hasUnknown ? lasting.withinMs / 2 : 0, ...fitting.map((ms) => ms + OVERDUE_MS)];
  const limitMs = Math.min(mostMs, Math.max(leastMs, ...patience));
  const hasFailed = () => failuresIn(world.notes, placed, began).includes(lasting.failure);
  const last = async (): Promise<void> => {
    await until(world, limitMs, hasFailed);
    const spentMs = world.now() - began;
    // Another library can be caught after a failed call only once it has shown how long a call takes.
    const endMs = hasUnknown ? Math.min(limitMs, 2 * spentMs) : 0;
    await world.sleep(Math.max(leastMs, endMs) - spentMs);
  };
  await cues.whileCatchingFailures(last());
  const [longestMs, lasted] = [Math.max(0, ...known), duration(world.now() - began)];
  if (longestMs === OPEN_END) return `a call that waits without a limit meets no ${lasting.failure}`;
  if (fitting.length < known.length)
    return `a call that waits for ${duration(longestMs)} met no ${lasting.failure} in ${lasted}: ${MORE_TIME}`;
  return hasFailed()
    ? undefined
    : `chaos saw no call end with this ${lasting.failure} in ${lasted}: if one waits longer, ${MORE_TIME}`;
}

/** The waits of the calls that have got a lock. Another library shows none. */
function waitsOf({ world }: Play, { endsWaits }: Lasting): { known: number[]; hasUnknown: boolean } {
  const own = notesOf(world.notes, "settings").filter(({ restartGuard }) => restartGuard !== undefined);
  const waits = own.map(({ waitMs }) => (endsWaits ? 0 : waitMs));
  return {
    known: waits.flatMap((ms) => ms ?? []),
    hasUnknown: own.length === 0 || waits.includes(undefined),
  };
}
