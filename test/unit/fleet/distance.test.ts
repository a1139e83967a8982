import { expect, test } from "vitest";

import { Distance } from "../../../src/fleet/distance.ts";

test.each([
  [[240, 250], "unsure"],
  [[240, 250, 245], "too far"],
  [[900, 250, 240, 245], "too far"],
  [[240, 250, 245, 3], "near"],
  // The delays of a busy process.
  [[900, 250, 500], "unsure"],
  [[900, 250, 500, 210, 800, 300], "near"],
])("after first readings of %j ms, a server is %s", (trips, verdict) => {
  const distance = new Distance(
    {
      clockWindowMs: 100,
      nodeTimeoutMs: 250,
      ttlMs: 10_000,
      driftFactor: 0.085,
    },
    { start: () => {}, stop: (askedAt, answeredAt) => answeredAt - askedAt },
    () => {},
  );
  let now = 0;
  for (const ms of trips) distance.note({ askedAt: now, answeredAt: (now += ms) });
  expect(distance.tooFar ? "too far" : distance.isUnsure ? "unsure" : "near").toBe(verdict);
});
