/** A hiccup is a silence of up to 2 s, as from a slow command, a fork or a lost packet (L10). By default it delays a call, and fails none. */
import type { Clock, Instant } from "../clock/clock.ts";
import { hasAborted, sleep, within } from "../clock/latch.ts";
import { type Fleet, type Outlook, votersOf } from "./fleet.ts";

/** A hiccup, and the time to reconnect after it. A server that is silent for longer is out. */
const HICCUP_MS = 2_500;
/**
 * How long a single try, an extension or a read goes on while it is undecided and a quorum is not out. Stalls and late packets can follow
 * one another, and each can cost an attempt and the release of its votes. With half of this, a single try failed on a simulated day.
 */
export const PATIENCE_MS: number = 4 * HICCUP_MS;
/** The default of `connectTimeoutMs`. */
export const CONNECT_TIMEOUT_MS = 1_000;
/** Login, loading, INFO and admission may each take one connect timeout. */
const CONTACT_STEPS = 4;
/** Keeps a request that fails at once from becoming a busy loop. */
const PAUSE_MS = 10;
/** What took this part of its timeout has met a silent server. Timers may be a little early. */
export const TIMED_OUT = 0.9;

export interface Timeouts {
  readonly nodeTimeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly hasNodeTimeout: boolean;
}

/** For how long a silent server is not yet out. A user who has chosen shorter timeouts wants to know sooner. */
export function hiccupMsOf({ connectTimeoutMs, hasNodeTimeout }: Timeouts): number {
  return hasNodeTimeout ? 0 : HICCUP_MS * Math.min(1, connectTimeoutMs / CONNECT_TIMEOUT_MS);
}

/** A wait that ends late shows a pause of this process, which uses up no patience. Timers are always a little late. */
export function patienceAfterWait(patientUntil: Instant, dueAt: Instant, now: Instant): Instant {
  return patientUntil + Math.max(0, now - dueAt - PAUSE_MS);
}

/** How long a call waits for a new connection. */
export function contactMsOf({ nodeTimeoutMs, connectTimeoutMs }: Timeouts): number {
  return Math.max(nodeTimeoutMs, CONTACT_STEPS * connectTimeoutMs);
}

interface HiccupContext {
  readonly clock: Clock;
  readonly closing: AbortSignal;
  readonly settings: Timeouts;
}

/** A read of the nodes. */
export interface Question<T> {
  readonly nodeKeys: readonly string[];
  readonly ask: () => Promise<T>;
  readonly isDecided: (result: T) => boolean;
  readonly signal?: AbortSignal | undefined;
  /** After this, no answer would be of use. */
  readonly until?: Instant;
}

/** Repeats a question while nodes that are silent or reconnecting leave it undecided. Resolves to the last result. */
export async function despiteHiccups<T>(
  { clock, closing, settings }: HiccupContext,
  fleet: Pick<Fleet, "outlook" | "recovery" | "partFor">,
  { nodeKeys, ask, isDecided, signal, until = Infinity }: Question<T>,
): Promise<T> {
  for (let patientUntil = Infinity; ;) {
    const wasHindered = watchRead({ clock, settings }, () => votersOf(fleet, nodeKeys).outlook);
    const result = await ask();
    if (isDecided(result)) return result;
    const [now, voters, ends] = [clock.now(), votersOf(fleet, nodeKeys), [signal, closing]];
    if (!wasHindered()) return result;
    await sleep(clock, PAUSE_MS, ends);
    patientUntil = patienceAfterWait(Math.min(patientUntil, now + PATIENCE_MS), now + PAUSE_MS, clock.now());
    const endsAt = Math.min(until, patientUntil);
    await within(clock, Math.max(0, endsAt - clock.now()), Promise.resolve(voters.recovery?.()), ends);
    if (hasAborted(ends) || clock.now() >= endsAt) return result;
  }
}

/** Call before a read. The result tells afterwards whether it has met a hiccup, or nodes that were reconnecting. */
export function watchRead(
  { clock, settings }: Omit<HiccupContext, "closing">,
  outlook: () => Outlook | undefined,
): () => boolean {
  const [askedAt, before = "votes"] = [clock.coarseNow(), outlook()];
  return () => {
    const after = outlook() ?? "votes";
    if (settings.hasNodeTimeout || after === "out") return false;
    return (
      before !== "votes" ||
      after !== "votes" ||
      clock.coarseNow() - askedAt >= TIMED_OUT * settings.nodeTimeoutMs
    );
  };
}
