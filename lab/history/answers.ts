/** Judges what the calls of an ordinary day were told. It knows only the calls, and nothing of the library's rules. */
import type { Violation } from "./checkers.ts";
import { groupedBy } from "./history.ts";

export const REDLOCK = "plain Redlock";

export interface AnsweredCall {
  readonly client: string;
  /** Such as `tryAcquire`. The answers of a `REDLOCK` are not judged, but its leases count. */
  readonly form: string;
  readonly keys: readonly string[];
  /** 1 for a lock. */
  readonly permits: number;
  /** Whether it waits in the queue. Only a lease that outlasts its whole wait then excuses `held`. */
  readonly queues: boolean;
  readonly began: number;
  /** When the answer came. A lease begins then. */
  readonly ended: number;
  /** `free` and `unknown` come from calls that only look. */
  readonly answer: "granted" | "held" | "free" | "unknown" | "failed";
  readonly error?: string | undefined;
  /** For a lease: when its holder stopped relying on it. */
  readonly heldUntil?: number;
  /** For a lease: when the last server deleted it. */
  readonly goneAt?: number;
}

export interface Answers {
  readonly calls: readonly AnsweredCall[];
  /** Calls at the same time, on keys of their own. They are recorded under the keys that they mirror. */
  readonly controls: readonly AnsweredCall[];
  /** How long after a call was told "held" the winner may learn that it has won. */
  readonly graceMs: number;
}

export type Finding = Violation<
  "S1" | "false held" | "false free" | "failed" | "lost turns" | "behind Redlock"
>;

export function judgeAnswers({ calls, controls, graceMs }: Answers): Finding[] {
  return [
    ...extraHolders(calls),
    ...falseHelds(calls, graceMs),
    ...falseFrees(calls),
    ...failures(calls),
    ...lostTurns(calls, controls),
    ...behindRedlock(calls, controls),
  ];
}

function extraHolders(calls: readonly AnsweredCall[]): Finding[] {
  const leases = answered(calls, "granted");
  return leases.flatMap((call) => {
    const others = leases.filter((each) => each !== call && holdsThroughout(each, call.ended, call.ended));
    return fills(others, call) ? [finding("S1", call, "got a lease beside another holder")] : [];
  });
}

/** Among several callers of a free key, this demands a winner. */
function falseHelds(calls: readonly AnsweredCall[], graceMs: number): Finding[] {
  const leases = answered(calls, "granted");
  return answered(calls, "held").flatMap((call) => {
    const isNear = ({ began, ended, heldUntil = ended, goneAt = heldUntil }: AnsweredCall) =>
      began <= call.ended && ended <= call.ended + graceMs && Math.max(heldUntil, goneAt) >= call.began;
    if (call.form === REDLOCK || call.queues || fills(leases.filter(isNear), call)) return [];
    return [finding("false held", call, 'was told "held", but no caller had the lease')];
  });
}

function falseFrees(calls: readonly AnsweredCall[]): Finding[] {
  return answered(calls, "free")
    .filter((call) => isHeldThroughout(call, calls))
    .map((call) => finding("false free", call, 'was told "free" during a lease'));
}

function failures(calls: readonly AnsweredCall[]): Finding[] {
  const timedOut = answered(calls, "held").filter((call) => call.queues && !isHeldThroughout(call, calls));
  return [...answered(calls, "failed"), ...timedOut].map((call) =>
    finding("failed", call, `failed after ${Math.round(call.ended - call.began)} ms: ${call.error}`),
  );
}

/** Each form of call must get half of its control's turns. Turns are random, so a shortfall counts from three standard deviations. */
function lostTurns(calls: readonly AnsweredCall[], controls: readonly AnsweredCall[]): Finding[] {
  const turns = groupedBy(answered(calls, "granted"), nameOf);
  return [...groupedBy(answered(controls, "granted"), nameOf)].flatMap(([name, { length: control }]) => {
    const own = turns.get(name)?.length ?? 0;
    if (control / 2 - own <= 3 * Math.sqrt(own + control / 4)) return [];
    return [
      { property: "lost turns", at: 0, detail: `${name} had ${own} turns, and its control ${control}` },
    ];
  });
}

function behindRedlock(calls: readonly AnsweredCall[], controls: readonly AnsweredCall[]): Finding[] {
  const taken = new Set(answered(calls, "granted").flatMap(({ keys }) => keys));
  const missed = answered(controls, "granted").filter(
    ({ form, keys }) => form === REDLOCK && !keys.some((key) => taken.has(key)),
  );
  return missed.map((call) => finding("behind Redlock", call, "got its lock, and none of our callers did"));
}

function answered(calls: readonly AnsweredCall[], answer: AnsweredCall["answer"]): AnsweredCall[] {
  return calls.filter((call) => call.answer === answer);
}

function holdsThroughout({ ended, heldUntil = ended }: AnsweredCall, from: number, to: number): boolean {
  return ended <= from && heldUntil > to;
}

function isHeldThroughout(call: AnsweredCall, calls: readonly AnsweredCall[]): boolean {
  const leases = calls.filter((each) => holdsThroughout(each, call.began, call.ended));
  return fills(leases, call);
}

/** Whether the leases take all permits of one of the call's keys. */
function fills(leases: readonly AnsweredCall[], { keys, permits }: AnsweredCall): boolean {
  return keys.some((key) => leases.filter((lease) => lease.keys.includes(key)).length >= permits);
}

function nameOf({ form, keys }: AnsweredCall): string {
  return `${form} of ${keys.join(" and ")}`;
}

function finding(property: Finding["property"], call: AnsweredCall, what: string): Finding {
  return { property, at: call.ended, detail: `${call.client}: ${nameOf(call)} ${what}` };
}
