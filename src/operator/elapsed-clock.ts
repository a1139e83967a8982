import type { Clock } from "../clock/clock.ts";
import { MachineClocks } from "../clock/machine-clocks.ts";
import { SystemClock } from "../clock/system-clock.ts";

/** The clock by which leases end: unlike Node's timers, it counts a suspend of the machine. */
export function elapsedClock(): Pick<Clock, "now" | "at"> {
  return new SystemClock(new MachineClocks());
}
