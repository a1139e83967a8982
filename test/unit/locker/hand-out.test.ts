/** Validity is checked when the votes are counted, so a call must wait for nothing between its grant and its caller. */
import { expect, test } from "vitest";

import type { HoldfastEvent, Lease, Locker } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { world } from "../../scripted/support/sim-world.ts";

const PATIENT = { waitMs: 60_000 };
const poolOf = (locker: Locker) => locker.semaphore("pool", { permits: 3 });

test.each<[string, (locker: Locker) => Promise<Lease>]>([
  ["a lock", (locker) => locker.acquire("red", PATIENT)],
  ["several keys", (locker) => locker.acquire(["red", "green"], PATIENT)],
  ["one permit", (locker) => poolOf(locker).acquire(PATIENT)],
  ["several permits", (locker) => poolOf(locker).acquire({ ...PATIENT, permits: 2 })],
  ["all permits", (locker) => poolOf(locker).acquire({ ...PATIENT, all: true })],
])("a contended call for %s resolves at the instant of its grant", { tags: ["slow"] }, async (_, acquire) => {
  const grantedAt = new Map<string, number>();
  const observer = (event: HoldfastEvent) => {
    if (event.type === "acquired") grantedAt.set(event.holder, here.now());
  };
  const here = await world("a b c d", { observer }, 3);
  here.simulation.network.weather = { delayMsMin: 0.2, delayMsMax: 5, stormChance: 0.05, stormMs: 50 };
  const work = async ({ locker, process }: Client) => {
    for (let turn = 0; turn < 6; turn++) {
      const lease = await acquire(locker);
      expect(here.now()).toBe(grantedAt.get(lease.holder));
      await process.sleep(10);
      await lease.release();
    }
  };
  await here.simulation.run(Promise.all(here.clients.map(work)));
});
