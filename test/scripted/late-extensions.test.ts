/**
 * Servers that are too busy to read requests in time.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { client, TTL_MS, world } from "./support/sim-world.ts";
import { slowDown } from "./support/traffic.ts";

const KEYS = 500;

test("no lease is lost when busy servers refuse a batched extension as too late", async () => {
  const failed: HoldfastEvent[] = [];
  const observer = (event: HoldfastEvent): void => {
    if (event.type === "extension-failed" || event.type === "lost") failed.push(event);
  };
  const here = await world("a", { observer, ttlMs: 5 * TTL_MS }, 3);
  const { simulation, traffic } = here;
  const { locker } = client(here, 0);
  const keys = Array.from({ length: KEYS }, (_, index) => `k${index}`);
  const leases = await simulation.run(
    Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true }))),
  );
  // A call of 64 takes 30 ms, and eight calls come at once: half of them wait for longer than the clock window.
  slowDown(simulation.servers, 0.5, /^k\d+$/);
  traffic.clear();
  await simulation.pass(20 * TTL_MS);
  const refused = traffic.all.filter(
    ({ words, writes }) => writes.length === 0 && keys.some((key) => words.includes(key)),
  );
  expect(refused.length).toBeGreaterThan(0);
  // Only a lease that was alone in its batch reports a failed extension.
  expect(failed.length).toBeLessThan(KEYS / 20);
  expect(leases.every((lease) => lease.isHeld())).toBe(true);
});
