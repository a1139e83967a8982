/** What the timers of a lease make of a fault: automatic extensions keep it, or its signal comes in time. */
import { expect, test } from "vitest";

import { QuorumUnreachableError } from "../../src/index.ts";
import { client, endLock, reasonOf, TTL_MS, world } from "./support/sim-world.ts";

/** `holder` has the key on every server, and extends it automatically. */
async function held(nodes: number) {
  const here = await world("holder rival", {}, nodes);
  const { simulation } = here;
  const lease = await simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
  await simulation.pass(10);
  return { simulation, servers: simulation.servers, lease, rival: client(here, 1).locker };
}

test("a lease stays valid and exclusive when two of five nodes are killed", async () => {
  const { simulation, lease, rival } = await held(5);
  for (const name of ["n1", "n4"]) simulation.server(name).kill();
  await simulation.pass(1.5 * TTL_MS);
  expect(lease.isHeld()).toBe(true);
  expect(await simulation.run(rival.tryAcquire("k"))).toBeUndefined();
});

test("if a majority hangs, acquire fails and the holder is signalled before its lease expires", async () => {
  const { simulation, servers, lease, rival } = await held(3);
  let leftAtSignalMs = NaN;
  lease.signal.addEventListener("abort", () => (leftAtSignalMs = lease.remainingMs()));
  for (const server of servers.slice(0, 2)) server.pause();
  // It outlasts the holder's lock: until then, the third node can end an attempt before a hung one times out.
  const error = await simulation.run(reasonOf(rival.acquire("k", { waitMs: 2 * TTL_MS })));
  expect(error).toBeInstanceOf(QuorumUnreachableError);
  const { nodes } = error as QuorumUnreachableError;
  expect(nodes.filter(({ reason }) => reason === "timeout" || reason === "unreachable")).toHaveLength(2);
  expect(leftAtSignalMs).toBeGreaterThanOrEqual(50);
});

test("the holder is signalled at its next extension if a quorum has lost the lock", async () => {
  const { simulation, servers, lease } = await held(3);
  for (const server of servers) endLock(server, "k");
  await simulation.pass(TTL_MS / 3);
  expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
  expect(lease.isHeld()).toBe(false);
});

test.each([3_600_000, -3_600_000])(
  "stays exclusive with increasing fences when one of three clocks steps by %d ms",
  async (offMs) => {
    const { simulation, lease, rival } = await held(3);
    simulation.server("n1").stepClock(offMs);
    for (let ms = 0; ms < 1.5 * TTL_MS; ms += 200) {
      expect(await simulation.run(rival.tryAcquire("k").catch(() => undefined))).toBeUndefined();
      await simulation.pass(200);
    }
    expect(lease.isHeld()).toBe(true);
    await simulation.run(lease.release());
    const next = await simulation.run(rival.acquire("k"));
    expect(next.fence).toBeGreaterThan(lease.fence);
    expect(next.fence - lease.fence).toBeLessThan(60_000_000);
  },
);
