/** What the soak measures in its own process, and when it calls that a leak. Each verdict is printed, and a bad one sets the exit code. */
import { EventEmitter } from "node:events";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { median, sum } from "../output.ts";

export const GAUGES = ["heapMb", "rssMb", "sockets", "timers", "listeners"] as const;
export type Gauges = Record<(typeof GAUGES)[number], number>;

const HANDLES = ["sockets", "timers", "listeners"] as const;

export function readGauges(): Gauges {
  globalThis.gc?.();
  const { heapUsed, rss } = process.memoryUsage();
  const active = process.getActiveResourcesInfo();
  const count = (kind: string): number => active.filter((each) => each === kind).length;
  return {
    heapMb: heapUsed / 1_048_576,
    rssMb: rss / 1_048_576,
    sockets: count("TCPSocketWrap") + count("TCPConnectWrap"),
    timers: count("Timeout"),
    listeners: sum([process, ...handles()].map(listenersOf)),
  };
}

/** Mostly sockets. The API is undocumented; without it, only the listeners of the process are counted. */
function handles(): readonly EventEmitter[] {
  const { _getActiveHandles: active } = process as unknown as { _getActiveHandles?: () => unknown[] };
  return (active?.call(process) ?? []).filter((each) => each instanceof EventEmitter);
}

function listenersOf(emitter: EventEmitter): number {
  return sum(emitter.eventNames().map((name) => emitter.listenerCount(name)));
}

/** Compares the last quarter with the second, to exclude the warm-up. */
export function judgeGrowth(minutes: readonly Gauges[]): void {
  const quarter = Math.floor(minutes.length / 4);
  for (const [name, gauge, slack] of [
    ["heap MB", "heapMb", 1.1],
    ["sockets", "sockets", 1.05],
    ["timers", "timers", 1.2],
    ["listeners", "listeners", 1.05],
  ] as const) {
    const middle = (some: readonly Gauges[]): number => median(some.map((sample) => sample[gauge]));
    const [early, late] = [middle(minutes.slice(quarter, 2 * quarter)), middle(minutes.slice(-quarter))];
    const isFlat = late <= early * slack + 1;
    console.log(
      `${name}: ${early.toFixed(1)} in the second quarter, ${late.toFixed(1)} in the last: ${isFlat ? "flat" : "GROWS"}`,
    );
    if (!isFlat) process.exitCode = 1;
  }
}

/** Without calls in flight the counts are exact, so this finds a single leaked handle. Unused subscriptions take seconds to close. */
export async function judgeReturn(before: Gauges, when: string): Promise<void> {
  let now = before;
  const isBack = (): boolean => {
    now = readGauges();
    return HANDLES.every((gauge) => now[gauge] <= before[gauge]);
  };
  const hasReturned = await waitFor(isBack, { what: "the handles are back", pollMs: 1_000 }).then(
    () => true,
    () => false,
  );
  const counts = HANDLES.map((gauge) => `${gauge} ${before[gauge]} to ${now[gauge]}`).join(", ");
  console.log(`${when}: ${counts}: ${hasReturned ? "none left" : "LEAKS"}`);
  if (!hasReturned) process.exitCode = 1;
}
