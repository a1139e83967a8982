/** The machine's clock on Node's own event loop. */
import { setImmediate as yieldOnce } from "node:timers/promises";

import { expect, test } from "vitest";

import { MachineClocks } from "../../src/clock/machine-clocks.ts";
import { SystemClock } from "../../src/clock/system-clock.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { stall } from "../harness/stall.ts";

const cleanUp = afterEachTest();

test("a timer runs although the program reads the clock after each step, as `isHeld()` does", async () => {
  const clock = new SystemClock(new MachineClocks());
  cleanUp(() => clock.close());
  // A turn that happens to take 1 ms would let a new alarm ring too, so one step proves little.
  for (let step = 0; step < 5; step++) {
    let hasRun = false;
    await yieldOnce();
    clock.at(clock.now() + 10, () => (hasRun = true));
    stall(400);
    clock.now();
    await yieldOnce();
    expect(hasRun).toBe(true);
  }
});
