import { expect, test } from "vitest";

import { SystemClock } from "../../../src/clock/system-clock.ts";
import { readMarker } from "../../../src/fleet/node-status.ts";

test("a reading counts a suspend that no timer has noticed, or the node's clock would look fast (K6)", async () => {
  let wallMs = 0;
  const clock = new SystemClock({
    monotonicMs: () => 0,
    wallMs: () => wallMs,
    bootMs: () => undefined,
    alarm: () => ({ cancel: () => {}, hold: () => {} }),
    close: () => {},
  });
  wallMs = 6_000;
  const reading = await readMarker(async () => [], clock, "marker");
  expect(reading).toMatchObject({ askedAt: 6_000, answeredAt: 6_000 });
});
