/**
 * C8, N8: servers that are too busy to read requests in time.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { client, TTL_MS, world } from "../unit/support/sim-world.ts";

const KEYS = 500;

test("no lease is lost when busy servers refuse a batched extension as too late", async () => {
  const failed: HoldfastEvent[] = [];
  const observer = (event: HoldfastEvent): void => {
    if (event.type === "extension-failed" || event.type === "lost") failed.push(event);
  };
  const here = await world("a", { observer, ttlMs: 5 * TTL_MS }, 3);
  const { simulation, votes } = here;
  const { locker } = client(here, 0);
  const keys = Array.from({ length: KEYS }, (_, index) => `k${index}`);
  const leases = await simulation.run(
    Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true }))),
  );
  // A call of 64 takes 30 ms, and eight calls come at once: half of them wait for longer than the clock window.
  for (const server of simulation.servers) server.requestMs = 0.5;
  await simulation.pass(20 * TTL_MS);
  expect(votes.get("extend clock")).toBeGreaterThan(0);
  // Only a lease that was alone in its batch reports a failed extension.
  expect(failed.length).toBeLessThan(KEYS / 20);
  expect(leases.every((lease) => lease.isHeld())).toBe(true);
});
