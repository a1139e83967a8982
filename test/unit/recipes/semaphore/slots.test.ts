import { expect, test } from "vitest";

import { PERMITS_MAX } from "../../../../src/locker/call.ts";
import { Slots } from "../../../../src/recipes/semaphore/slots.ts";

test("for any number of permits, the samples have every other slot once, and the first at most 32", () => {
  for (let permits = 1; permits <= PERMITS_MAX; permits++) {
    const samples = [...new Slots(permits, 0).samples(0)];
    const slots = samples.flat();
    expect([slots.length, new Set([0, ...slots]).size, Math.max(0, ...slots)]).toEqual([
      permits - 1,
      permits,
      permits - 1,
    ]);
    expect(samples[0]?.length ?? 0).toBe(Math.min(32, permits - 1));
  }
});
