/** An eviction that may have taken a lock is a data loss: that of the table (T1), or any beside other libraries (C14). */
import { describe, expect, test } from "vitest";

import type { SimLockerOptions, SimServer } from "../../lab/sim/index.ts";
import { client, reasonOf, timed, TTL_MS, world } from "./support/sim-world.ts";

const STRICT = { restartGuard: "strict", quarantineTtlMs: TTL_MS } as const;
const BESIDE_REDLOCK = { redlockClients: true };

/** Both clients have read the policy, and `holder` has the key. */
async function held(nodes: number, options: SimLockerOptions = {}) {
  const here = await world("holder rival", { ...STRICT, ...options }, nodes);
  const { simulation } = here;
  for (const server of simulation.servers) server.mayEvict = true;
  await simulation.pass(6_000);
  const [holder, rival] = [client(here, 0).locker, client(here, 1).locker];
  await simulation.run(rival.using("other", () => {}));
  const lease = await simulation.run(holder.acquire("k", { autoExtend: false }));
  // Until then, a request of the lease would put the lock back (C4).
  await simulation.pass(200);
  return { here, simulation, servers: simulation.servers, holder, rival, lease };
}

function evictPlainKey(server: SimServer): void {
  server.evict("k");
}

function evictEverything(server: SimServer): void {
  while (server.stores("")) server.evict();
}

function evictPage(server: SimServer): void {
  server.setIfAbsent("cached", "a page", TTL_MS);
  server.evict("cached");
}

describe.each([1, 3])("on %i servers", (nodes) => {
  test.each([{}, { ...BESIDE_REDLOCK, allowEviction: true }])(
    "with %j, the eviction of a plain key frees nothing, and stops no other lock",
    async (options) => {
      const { simulation, servers, rival, lease } = await held(nodes, options);
      servers.forEach(evictPlainKey);
      expect(await simulation.run(rival.tryAcquire("k"))).toBeUndefined();
      expect(await simulation.run(rival.tryAcquire("other"))).toBeDefined();
      expect(lease.isHeld()).toBe(true);
    },
  );

  describe.each([
    ["every key is evicted", {}, evictEverything],
    ["a plain key is evicted with redlockClients", BESIDE_REDLOCK, evictPlainKey],
  ])("if %s,", (_, options, evict) => {
    test("the lock gets its next holder only after its lease, with a larger fence", async () => {
      const { simulation, servers, rival, lease } = await held(nodes, options);
      servers.forEach(evict);
      const next = await simulation.run(rival.acquire("k"));
      expect([lease.isHeld(), next.fence > lease.fence]).toEqual([false, true]);
    });

    test("the error and the state name the eviction and its remedy", async () => {
      const { simulation, servers, rival } = await held(nodes, options);
      servers.forEach(evict);
      const error = await simulation.run(reasonOf(rival.acquire("other", { waitMs: TTL_MS / 2 })));
      expect(error).toMatchObject({
        code: "QUORUM_UNREACHABLE",
        message: expect.stringMatching(/evicted keys.*noeviction/s),
        nodes: expect.arrayContaining([expect.objectContaining({ quarantineCause: "eviction" })]),
      });
      expect(rival.nodes()[0]).toMatchObject({
        state: "quarantined",
        detail: expect.stringContaining("evicted keys"),
        quarantine: { cause: "eviction" },
      });
    });

    test("a lock whose ttl outlasts the quarantine gets no second holder", async () => {
      const { simulation, servers, holder, rival, lease } = await held(nodes, {
        ...options,
        maxTtlMs: 60_000,
      });
      await simulation.run(lease.release());
      const long = await simulation.run(holder.acquire("k", { ttlMs: 60_000 }));
      await simulation.pass(200);
      servers.forEach(evict);
      const next = await simulation.run(rival.acquire("k", { waitMs: 5 * TTL_MS }).catch(() => undefined));
      expect([long.isHeld(), next !== undefined]).not.toEqual([true, true]);
    });
  });

  test.each([{}, BESIDE_REDLOCK])(
    "with %j, a lease outlives the eviction of another key",
    async (options) => {
      const { simulation, servers, holder, rival } = await held(nodes, options);
      const kept = await simulation.run(holder.acquire("kept", { autoExtend: true }));
      servers.forEach(evictPage);
      await simulation.run(rival.using("other", () => {}));
      await simulation.pass(2 * TTL_MS);
      expect(kept.isHeld()).toBe(true);
    },
  );
});

describe("on a server that keeps evicting, a call with the default wait", () => {
  async function callWith(options: SimLockerOptions) {
    const { here, simulation, servers, rival } = await held(1, options);
    const goOn = () => {
      servers.forEach(evictPage);
      simulation.clock.at(here.now() + 100, goOn);
    };
    goOn();
    return timed(here, reasonOf(rival.acquire("new")));
  }

  test("gets its lock at once", async () => {
    const { value, tookMs } = await callWith({});
    expect(value).toBeUndefined();
    expect(tookMs).toBeLessThan(10);
  });

  test("fails with redlockClients", async () => {
    const { value, tookMs } = await callWith(BESIDE_REDLOCK);
    expect(value).toMatchObject({
      code: "QUORUM_UNREACHABLE",
      message: expect.stringMatching(/evicted keys/),
    });
    expect(tookMs).toBeLessThan(60_000);
  });
});
