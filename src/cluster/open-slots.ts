/** Finds the hash slots that stay half moved, so that `ready()` and `doctor` can name them (M8). */
import type { Clock, Instant } from "../clock/clock.ts";
import { type Ends, hasAborted, sleep } from "../clock/latch.ts";

/** An ordinary resharding moves a slot in less time. */
const STUCK_MS = 1_000;
const POLL_MS = 100;
/** A message names no more slots than this. */
const NAMED_MAX = 5;

export const OPEN_SLOT_ADVICE = "finish the resharding, or run `redis-cli --cluster fix`";

/** The slots that a server is migrating or importing, by its reply to CLUSTER NODES. */
function openSlotsIn(answer: unknown): number[] {
  return Array.from(String(answer).matchAll(/\[(\d+)-[<>]-/g), ([, slot]) => Number(slot));
}

/**
 * Waits for the moves that are under way now, and returns the slots that are still open at the deadline, or after a second if that is
 * later. `askNodes` sends CLUSTER NODES. If it fails, there are none.
 */
export async function stuckSlots(
  askNodes: () => Promise<unknown>,
  clock: Clock,
  deadline: Instant,
  ends: Ends = [],
): Promise<number[]> {
  const read = () => askNodes().then(openSlotsIn, (): number[] => []);
  const until = Math.max(deadline, clock.now() + STUCK_MS);
  let slots = await read();
  while (slots.length > 0 && clock.now() < until && !hasAborted(ends)) {
    await sleep(clock, Math.min(POLL_MS, until - clock.now()), ends);
    const open = new Set(await read());
    slots = slots.filter((slot) => open.has(slot));
  }
  return slots;
}

export function describeOpenSlots(slots: readonly number[]): string {
  const more = slots.length > NAMED_MAX ? ` and ${slots.length - NAMED_MAX} more` : "";
  const named =
    slots.length === 1 ? `slot ${slots[0]} is` : `slots ${slots.slice(0, NAMED_MAX).join(", ")}${more} are`;
  return `${named} being moved to another server, and no new lock is granted there meanwhile`;
}
