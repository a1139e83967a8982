/** What a lease does with the result of an extension. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { leaseOn, NODE_TIMEOUT_MS } from "./support/fleet-states.ts";
import { Site } from "./support/site.ts";

async function holding() {
  const site = new Site(3, { ttlMs: 10_000 });
  const events: HoldfastEvent[] = [];
  const holder = await site.open("holder", { observer: (event: HoldfastEvent) => void events.push(event) });
  const lease = await site.take(holder, { autoExtend: false });
  return { simulation: site.simulation, process: holder.process, lease, events };
}

test("an extension's duration leaves out a suspend that came before the call", async () => {
  const { simulation, process, lease, events } = await holding();
  await simulation.pass(50);
  process.suspend(3_000);
  await simulation.run(new Promise((resolve) => process.deliver(() => resolve(lease.extend()))));
  expect(events.find((event) => event.type === "extended")?.durationMs).toBeLessThan(500);
});

/** One server has put the lock back, so the extension needs the slow server's vote. The release doesn't. */
test.each([
  [{}, "fulfilled"],
  [{ withinMs: 100 }, "rejected"],
])("after a release and close(%j), an extension that is under way is %s", async (options, status) => {
  const { sim, locker, lease } = await leaseOn(["g", "m", "g~"], NODE_TIMEOUT_MS / 2);
  const outcomes = Promise.allSettled([lease.extend(), lease.release()]);
  await sim.run(locker.close(options));
  expect(await sim.run(outcomes)).toMatchObject([{ status }, { status: "fulfilled" }]);
});
