import { describe, expect, test } from "vitest";

import type { Clock } from "../../../src/clock/clock.ts";
import { SystemClock } from "../../../src/clock/system-clock.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { mayEvict, readMarker } from "../../../src/fleet/guard/node-status.ts";
import { infoOf } from "../support/guarded-nodes.ts";

test("a node reading accounts for a suspend that no timer has noticed yet (K6)", async () => {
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
  expect(Math.min(reading.askedAt, reading.answeredAt)).toBeGreaterThanOrEqual(6_000);
});

describe("readings", () => {
  test.each([
    [["12", "34"], 12_000_034],
    [null, Number.NaN],
  ])("parses the TIME reply %j as %d µs", async (time, nodeUs) => {
    const read = (command: string) => Promise.resolve(command === "TIME" ? time : null);
    expect(await readMarker(read, new VirtualClock(), "marker")).toMatchObject({ nodeUs, marker: undefined });
  });

  test.each([
    [1, "allkeys-lru", true],
    [0, "allkeys-lru", false],
    [1, "noeviction", false],
  ])("a server with maxmemory %d and policy %s may evict keys: %s", (maxMemory, maxMemoryPolicy, may) => {
    expect(mayEvict(infoOf({ maxMemory, maxMemoryPolicy }))).toBe(may);
  });
});

test("a reading is dated after a suspend that came between its request and its reply (E4, K6)", async () => {
  let suspendedMs = 0;
  const clock = { now: () => suspendedMs, coarseNow: () => 0 } as Clock;
  const reading = readMarker(() => Promise.resolve([]), clock, "marker");
  suspendedMs = 1_500;
  expect(await reading).toMatchObject({ askedAt: 0, answeredAt: 1_500 });
});
