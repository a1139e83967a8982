/** A semaphore with `holdAtLeastMs` is a rate limit, even across process pauses. */
import { expect, test } from "vitest";

import type { Client } from "../../../../lab/sim/index.ts";
import { client, ONE_WAY_MS, world } from "../../../scripted/support/sim-world.ts";

const SPAN_MS = 800;

test("holdAtLeastMs counts from when the caller receives the permit, not from the request", async () => {
  const here = await world("sleepy next", { ttlMs: 10_000, nodeTimeoutMs: 2_000 }, 3);
  const { simulation } = here;
  const calls: number[] = [];
  const callWith = ({ locker, process }: Client) =>
    locker.semaphore("partner-api", { permits: 1 }).using({ holdAtLeastMs: SPAN_MS, waitMs: 10_000 }, () => {
      calls.push(process.localNow);
    });
  const sleepy = client(here, 0);
  const first = callWith(sleepy);
  // The nodes have granted, and their answers wait until the process runs again.
  simulation.clock.at(here.now() + 1.5 * ONE_WAY_MS, () => sleepy.process.stop(SPAN_MS - 1));
  await simulation.pass(SPAN_MS / 2);
  expect(calls).toEqual([]);
  await simulation.run(Promise.all([first, callWith(client(here, 1))]));
  const [one = 0, other = 0] = calls;
  expect(other - one).toBeGreaterThanOrEqual(SPAN_MS);
});
