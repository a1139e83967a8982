/**
 * Patience is how long a call goes on while the servers leave it undecided. It lasts through a quarantine, through an outage until that is
 * as old as a default wait, and for `PATIENCE_MS` of running time while they vote.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import { hasAborted, sleep } from "../clock/latch.ts";
import { pausedMs, TIMED_OUT } from "../clock/running-time.ts";
import { outageMsOf } from "../options/settings.ts";
import type { Fleet, Outlook, Pause } from "../quorum/fleet.ts";

/**
 * How long a single try or an extension is repeated while the servers vote and leave it undecided. Stalls and late packets can follow one
 * another, and each can cost an attempt and the release of its votes. With half of this, a single try failed on a simulated day.
 */
export const PATIENCE_MS: number = 10_000;
/** However short its `waitMs`, a single try gets the time to tell a holder from a rival. */
const PATIENCE_MS_MIN = 500;
/** Enough for near rivals to settle a split vote. A distant client would lose the repeats too, and queue many round trips later. */
const BRIEF_PATIENCE_MS = 10;
/** Login, loading, INFO and admission may each take one connect timeout. */
const CONTACT_STEPS = 4;
/** A call ignores a pause that begins later than this many waits after it, so that it settles even while a server keeps restarting. */
const WAITS_MAX = 3;
/** Before a repeat. The least keeps a request that fails at once from becoming a busy loop. */
const RETRY_MS: { readonly least: number; readonly most: number } = { least: 10, most: 250 };

export interface Timeouts {
  readonly nodeTimeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly hasNodeTimeout: boolean;
  readonly defaultWaitMs: number;
}

export interface Wait {
  readonly began: Instant;
  /** For holders. */
  readonly waitMs: number;
  /** The user has given a positive `waitMs`, which also bounds the wait for servers. */
  readonly isBounded: boolean;
  /** It waits for no holder, whatever its `waitMs`. */
  readonly once: boolean;
  /** The age at which an outage fails it. */
  readonly outageMs: number;
}

type Limits = Pick<Wait, "waitMs" | "isBounded" | "outageMs">;

/** For a call that has better things to do than to wait for servers. */
export function atMost(ms: number): Limits {
  return { waitMs: ms, isBounded: true, outageMs: ms };
}

/** Of a single try, while the servers vote. */
export function patienceMsOf({ isBounded, isBrief, waitMs }: Wait & { readonly isBrief?: boolean }): number {
  if (isBrief === true) return BRIEF_PATIENCE_MS;
  return isBounded ? Math.min(PATIENCE_MS, Math.max(waitMs, PATIENCE_MS_MIN)) : PATIENCE_MS;
}

/** The delay before an attempt, a round or a read that too few servers have answered, after so many `repeats` of it. */
export function retryMs(repeats: number): number {
  return Math.min(RETRY_MS.least * 2 ** repeats, RETRY_MS.most);
}

/** When the call began, or when the servers last became able to vote, which is in the future during a quarantine. */
export function startOf(
  { began, isBounded, waitMs }: Pick<Wait, "began" | "isBounded" | "waitMs">,
  pause: Pause | undefined,
  { defaultWaitMs }: Timeouts,
): Instant {
  if (isBounded || pause === undefined) return began;
  const patientMs = pause.isEndless === true ? 0 : WAITS_MAX * Math.max(defaultWaitMs, waitMs);
  return pause.noticedAt > began + patientMs ? began : Math.max(began, pause.endsAt);
}

/** When a call gives up that finds too few servers to vote. `askedAt`: when it first found that. */
export function patienceEnd(
  wait: Wait,
  { outlook, pause }: Pick<Fleet, "outlook" | "pause">,
  settings: Timeouts,
  askedAt: Instant,
): Instant {
  const { began, isBounded, once, outageMs, waitMs } = wait;
  const bound = isBounded ? began + waitMs : Infinity;
  if (isBounded && !once) return bound;
  const holderMs = once ? 0 : waitMs;
  const start = startOf({ began, waitMs: holderMs, isBounded: false }, pause, settings);
  const isOvertaken = pause?.isEndless === true && pause.noticedAt > began;
  if (outlook === "quarantined")
    return start < bound && !isOvertaken ? Math.min(bound, start + holderMs + settings.defaultWaitMs) : began;
  const since = Math.min(pause?.outSince ?? Infinity, Math.max(askedAt, start + holderMs));
  return Math.min(bound, since + outageMs);
}

/** The end of a wait that makes no attempts of its own, such as one in the local queue: for the servers in an outage, and otherwise for holders. */
export function deadlineOf(
  wait: Wait,
  fleet: Pick<Fleet, "outlook" | "pause">,
  { clock, settings }: Omit<ReadContext, "closing">,
): Instant {
  if (wait.isBounded) return wait.began + wait.waitMs;
  const [{ pause }, now] = [fleet, clock.coarseNow()];
  const deadline = startOf(wait, pause, settings) + wait.waitMs;
  const isOut = pause?.outSince !== undefined || (now >= deadline && fleet.outlook === "away");
  return isOut ? patienceEnd(wait, fleet, settings, wait.began) : deadline;
}

/** How long a call waits for a new connection. */
export function contactMsOf({ nodeTimeoutMs, connectTimeoutMs }: Timeouts): number {
  return Math.max(nodeTimeoutMs, CONTACT_STEPS * connectTimeoutMs);
}

interface ReadContext {
  readonly clock: Clock;
  readonly closing: AbortSignal;
  readonly settings: Timeouts;
}

/** A read of the nodes. */
export interface Question<T> {
  readonly ask: () => Promise<T>;
  readonly isDecided: (result: T) => boolean;
  readonly signal?: AbortSignal | undefined;
  /** After this time, no answer would be of use. */
  readonly withinMs?: number;
}

/** Repeats a question like a single try, while a pause of the servers leaves it undecided. Resolves to the last result. */
export async function despitePauses<T>(
  { clock, closing, settings }: ReadContext,
  fleetOf: () => Pick<Fleet, "outlook" | "pause">,
  { ask, isDecided, signal, withinMs = Infinity }: Question<T>,
): Promise<T> {
  const [began, ends] = [clock.now(), [signal, closing]];
  const outageMs = Math.min(withinMs, outageMsOf(settings));
  const wait = { began, once: true, ...atMost(withinMs), outageMs };
  for (let askedAt = Infinity, repeats = 0; ; repeats++) {
    const wasHindered = watchRead({ clock, settings }, () => fleetOf().outlook);
    const result = await ask();
    if (isDecided(result)) return result;
    const now = clock.now();
    askedAt = Math.min(askedAt, now);
    const isRecovering =
      fleetOf().outlook === "recovering" && now < began + Math.min(withinMs, contactMsOf(settings));
    if (!isRecovering && (!wasHindered() || now >= patienceEnd(wait, fleetOf(), settings, askedAt)))
      return result;
    await sleep(clock, retryMs(repeats), ends);
    if (hasAborted(ends)) return result;
    askedAt += pausedMs(now + retryMs(repeats), clock.now());
  }
}

/** Call before a read. The result tells afterwards whether it has met nodes that were silent, away or in quarantine, and may vote soon. */
function watchRead(
  { clock, settings }: Omit<ReadContext, "closing">,
  outlook: () => Outlook | undefined,
): () => boolean {
  const [askedAt, before = "votes"] = [clock.coarseNow(), outlook()];
  return () => {
    const after = outlook() ?? "votes";
    if (settings.hasNodeTimeout || after === "out") return after === "quarantined";
    return (
      before !== "votes" ||
      after !== "votes" ||
      clock.coarseNow() - askedAt >= TIMED_OUT * settings.nodeTimeoutMs
    );
  };
}
