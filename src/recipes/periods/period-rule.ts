/** Which period a run of `oncePer` belongs to, and when that period ends. Pure. All times are in ms, by the nodes' clocks. */

/** What the nodes remember of a job's timers. spec/keys.md describes how it is stored. */
export interface Schedule {
  readonly periodMs: number;
  /** When the last period with a run was due. The others are due whole periods later. */
  readonly dueMs: number;
  /** How long after they were due the last periods got their first run, oldest first. The least is 0. */
  readonly lateMs: readonly number[];
  /** A call was refused shortly before the end of that period, so an early call is only one of many. */
  readonly isPolled: boolean;
}

/** A period begins this share of its length before it is due, which allows for early timers, 23-hour days and 28-day months. */
export const EARLY = 0.1;
/** A run at the very end of its period is not repeated for this share, so that the same tick of another machine finds it done. */
const LEAST_HOLD = 0.04;
/** A refusal in this last share of a period shows other timers. It is wider than the gaps of timers that could drift forever. */
export const POLLED: number = 2 * EARLY;
/** A lock ends by each node's clock, so a caller may get the key this share before the period's end by their median. */
const SLACK = 0.01;
/** So many late periods in a row are a new schedule. */
const PERIODS_REMEMBERED = 7;

export interface Run {
  readonly schedule: Schedule;
  /** Once the job is done, its key stays locked until then. */
  readonly endsAtMs: number;
}

/** For a call that began at `calledMs`, and has the lock at `nowMs`. A repeat within a period returns `last` itself as the schedule. */
export function runAt(last: Schedule | undefined, periodMs: number, calledMs: number, nowMs: number): Run {
  const known = last ?? { periodMs, dueMs: calledMs, lateMs: [], isPolled: false };
  const called = periodAt(known, calledMs);
  // A call that the servers have delayed still makes up for its own period, if that has had no run and has only just ended.
  const graceMs = last === undefined || called > 0 ? LEAST_HOLD * periodMs : 0;
  const period = Math.max(called, periodAt(known, nowMs - graceMs));
  const lateMs = Math.min(calledMs - dueMsOf(known, called), nowMs - dueMsOf(known, period));
  const schedule = last !== undefined && period === 0 ? last : advanced(known, period, lateMs);
  const endsAtMs = Math.max(schedule.dueMs + (1 - EARLY) * periodMs, nowMs + LEAST_HOLD * periodMs);
  return { schedule, endsAtMs };
}

/** The schedule after a call was refused at `nowMs`; `last` itself if that changes nothing. */
export function refusalAt(last: Schedule, nowMs: number): Schedule {
  const isNearEnd = periodAt(last, nowMs) === 0 && nowMs >= last.dueMs + (1 - EARLY - POLLED) * last.periodMs;
  return isNearEnd && !last.isPolled ? { ...last, isPolled: true } : last;
}

/** The schedule follows the earliest of the remembered runs: at once if that is the new one, and otherwise when the earlier ones are forgotten. */
function advanced(known: Schedule, period: number, lateMs: number): Schedule {
  const isOneOfMany = known.isPolled && period === 1;
  const all = [...known.lateMs, Math.floor(isOneOfMany ? Math.max(0, lateMs) : lateMs)];
  const remembered = all.slice(-PERIODS_REMEMBERED);
  const shiftMs = Math.min(...remembered);
  return {
    periodMs: known.periodMs,
    dueMs: dueMsOf(known, period) + shiftMs,
    lateMs: remembered.map((each) => each - shiftMs),
    isPolled: false,
  };
}

/** 0 is the last period with a run. */
function periodAt({ dueMs, periodMs }: Schedule, atMs: number): number {
  return Math.floor((atMs - dueMs) / periodMs + EARLY + SLACK);
}

function dueMsOf({ dueMs, periodMs }: Schedule, period: number): number {
  return dueMs + period * periodMs;
}
