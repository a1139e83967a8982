/** A server that may evict keys votes until it does, and is then quarantined as after any data loss. */
import { describe, expect, test } from "vitest";

import type { SimLockerOptions } from "../../lab/sim/index.ts";
import { client, reasonOf, timed, TTL_MS, world } from "./support/sim-world.ts";

/** Both clients have read the policy, and `holder` has the key. */
async function held(nodes: number, options: SimLockerOptions = {}) {
  const here = await world("holder rival", { restartGuard: "strict", ...options }, nodes);
  const { simulation } = here;
  for (const server of simulation.servers) server.mayEvict = true;
  await simulation.pass(6_000);
  const [holder, rival] = [client(here, 0).locker, client(here, 1).locker];
  await simulation.run(rival.using("other", () => {}));
  const lease = await simulation.run(holder.acquire("k"));
  const evict = () => simulation.servers.forEach((server) => server.evict("k"));
  return { here, simulation, holder, rival, lease, evict };
}

describe.each([1, 3])("on %i servers", (nodes) => {
  test("an evicted lock gets its next holder only after its lease, with a larger fence", async () => {
    const { simulation, rival, lease, evict } = await held(nodes);
    evict();
    const next = await simulation.run(rival.acquire("k"));
    expect([lease.isHeld(), next.fence > lease.fence]).toEqual([false, true]);
  });

  test("the error and the state name the eviction and its remedies", async () => {
    const { simulation, rival, evict } = await held(nodes);
    evict();
    const error = await simulation.run(reasonOf(rival.acquire("k", { waitMs: TTL_MS / 2 })));
    expect(error).toMatchObject({
      code: "QUORUM_UNREACHABLE",
      message: expect.stringMatching(/evicted keys.*noeviction.*allowEviction: true/s),
      nodes: expect.arrayContaining([expect.objectContaining({ quarantineCause: "eviction" })]),
    });
    expect(rival.nodes()[0]).toMatchObject({
      state: "quarantined",
      detail: expect.stringContaining("evicted keys"),
      quarantine: { cause: "eviction" },
    });
  });

  test("a lease is lost if a client with allowEviction may have held its evicted lock", async () => {
    const { simulation, lease, evict } = await held(nodes);
    const careless = simulation.start("careless", {
      ttlMs: TTL_MS,
      restartGuard: "strict",
      allowEviction: true,
    });
    evict();
    await simulation.run(careless.locker.using("k", () => {}));
    expect(await simulation.run(reasonOf(lease.extend()))).toMatchObject({ code: "LEASE_LOST" });
  });

  test("C6: a lease outlives the eviction of another key", async () => {
    const { simulation, holder, rival } = await held(nodes);
    const kept = await simulation.run(holder.acquire("kept", { autoExtend: true }));
    for (const server of simulation.servers) {
      server.setIfAbsent("cached", "a page", TTL_MS);
      server.evict("cached");
    }
    await simulation.run(rival.using("other", () => {}));
    await simulation.pass(2 * TTL_MS);
    expect(kept.isHeld()).toBe(true);
  });

  test("an evicted lock whose ttl outlasts the quarantine gets no second holder", async () => {
    const { simulation, holder, rival, lease, evict } = await held(nodes, {
      quarantineTtlMs: TTL_MS,
      maxTtlMs: 60_000,
    });
    await simulation.run(lease.release());
    await simulation.run(holder.acquire("k", { ttlMs: 60_000 }));
    evict();
    const next = await simulation.run(rival.acquire("k", { waitMs: 5 * TTL_MS }).catch(() => undefined));
    expect(next).toBeUndefined();
  });

  test("allowEviction grants the evicted lock at once", async () => {
    const { simulation, rival, lease, evict } = await held(nodes, { allowEviction: true });
    evict();
    await simulation.run(rival.acquire("k"));
    expect(lease.isHeld()).toBe(true);
  });
});

test("a call with the default wait fails on a server that keeps evicting", async () => {
  const { here, simulation, rival } = await held(1);
  const [server] = simulation.servers;
  let isSettled = false;
  const evictAll = () => {
    server?.setIfAbsent("k", "cache", TTL_MS);
    server?.evict("k");
    if (!isSettled) simulation.clock.at(here.now() + 100, evictAll);
  };
  evictAll();
  const { value, tookMs } = await timed(here, reasonOf(rival.acquire("new")));
  isSettled = true;
  expect(value).toMatchObject({ code: "QUORUM_UNREACHABLE", message: expect.stringMatching(/evicted keys/) });
  expect(tookMs).toBeLessThan(60_000);
});
