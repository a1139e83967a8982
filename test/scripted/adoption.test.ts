/** T6: a lease moves between processes while nodes die, hang or restart empty, and other clients contend for it. */
import { expect, test } from "vitest";

import type { Lease, LeaseToken } from "../../src/index.ts";
import { type Client, Simulation } from "../../lab/sim/index.ts";
import { extent } from "../harness/extent.ts";
import { holdersOf } from "./support/sim-world.ts";

const TTL_MS = 2_000;

/** A silent server fails a call at once, and not after the lock has expired. */
const STRICT = { nodeTimeoutMs: 100 };

async function world(seed: string, nodes = 3, options = {}) {
  const simulation = new Simulation({ seed, nodes });
  const [a, b, c] = ["a", "b", "c"].map((name) => simulation.start(name, { ttlMs: TTL_MS, ...options })) as [
    Client,
    Client,
    Client,
  ];
  await simulation.run(a.locker.init());
  await simulation.run(Promise.all([a, b, c].map(({ locker }) => locker.ready())));
  return { simulation, a, b, c };
}

test(
  "an adopter and another client never hold the lock at once under random faults, and fences increase",
  { tags: "slow" },
  async () => {
    const outcomes = { adopted: 0, lost: 0, unknown: 0 };
    for (let seed = 1; seed <= extent(30, 150); seed++) {
      const { simulation, a, b, c } = await world(`adopt ${seed}`, seed % 2 === 0 ? 3 : 5);
      const { prng } = simulation;
      const lease = await simulation.run(a.locker.acquire("k", { autoExtend: true }));
      await simulation.pass(prng.between(0, TTL_MS));
      const token: LeaseToken = await simulation.run(lease.detach());
      for (const server of simulation.servers) {
        const fate = prng.next();
        if (fate < 0.15) server.kill();
        else if (fate < 0.3) server.flush();
        else if (fate < 0.5) server.pause();
        if (fate < 0.1) server.start("nothing");
      }
      await simulation.pass(prng.between(0, 1.2 * TTL_MS));
      const adopting = b.locker
        .adopt(token, { autoExtend: prng.chance(0.5) })
        .catch((error: unknown) => error);
      const acquiring = c.locker.acquire("k", { waitMs: 4 * TTL_MS }).catch((error: unknown) => error);
      const adopted = await simulation.run(adopting);
      const overlap = setOfHolds(simulation, adopted, await simulation.run(acquiring));
      expect(overlap, `seed ${seed}`).toBe(false);
      outcomes[kindOf(adopted)]++;
      await simulation.run(Promise.all([a, b, c].map(({ locker }) => locker.close())));
    }
    // The test proves nothing unless all three outcomes occur.
    for (const count of Object.values(outcomes)) expect(count).toBeGreaterThan(5);
  },
);

function kindOf(adopted: unknown): "adopted" | "lost" | "unknown" {
  if (isLease(adopted)) return "adopted";
  return (adopted as { code: string }).code === "LEASE_LOST" ? "lost" : "unknown";
}

/** If both leases are held, the later one must have the larger fence. */
function setOfHolds(_: Simulation, adopted: unknown, acquired: unknown): boolean {
  if (!isLease(adopted) || !isLease(acquired)) return false;
  expect(acquired.fence).toBeGreaterThan(adopted.fence);
  return adopted.isHeld() && acquired.isHeld();
}

function isLease(value: unknown): value is Lease {
  return typeof value === "object" && value !== null && "remainingMs" in value;
}

test("adopt() fails if only a minority has the lock, and doesn't restore it on the other nodes", async () => {
  const { simulation, a, b } = await world("minority");
  const lease = await simulation.run(a.locker.acquire("k"));
  const token = await simulation.run(lease.detach());
  simulation.servers[0]?.flush();
  simulation.servers[1]?.flush();
  await expect(simulation.run(b.locker.adopt(token))).rejects.toMatchObject({ code: "LEASE_LOST" });
  await simulation.pass(50);
  // The leftover on the third node is released too.
  expect(simulation.servers.map((server) => server.get("k"))).toEqual([undefined, undefined, undefined]);
});

test("adopt() doesn't count nodes on which the lock has already expired", async () => {
  const { simulation, a, b } = await world("put back", 3, STRICT);
  const lease = await simulation.run(a.locker.acquire("k"));
  await simulation.pass(500);
  // An extension reaches one node only: there the lock outlives the others'.
  for (const server of ["n1", "n2"]) simulation.network.cut("a", server);
  await expect(simulation.run(lease.extend())).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
  const token = await simulation.run(lease.detach());
  await simulation.pass(TTL_MS - 500);
  expect(await holdersOf(simulation, "k")).toEqual([undefined, undefined, lease.holder]);
  await expect(simulation.run(b.locker.adopt(token))).rejects.toMatchObject({ code: "LEASE_LOST" });
});

test("adopt() fails without a reachable quorum, but keeps the lock for a later retry", async () => {
  const { simulation, a, b } = await world("unreachable", 3, STRICT);
  const lease = await simulation.run(a.locker.acquire("k"));
  const token = await simulation.run(lease.detach());
  simulation.servers[0]?.pause();
  simulation.servers[1]?.pause();
  await expect(simulation.run(b.locker.adopt(token))).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
  simulation.servers[0]?.resume();
  simulation.servers[1]?.resume();
  await simulation.pass(10);
  const adopted = await simulation.run(b.locker.adopt(token));
  expect(adopted).toMatchObject({ holder: lease.holder, fence: lease.fence });
  expect(await simulation.run(adopted.verify())).toBe("held");
});

test("detach waits for an extension in flight", async () => {
  const { simulation, a } = await world("in flight");
  const lease = await simulation.run(a.locker.acquire("k"));
  const extending = lease.extend();
  let isDetached = false;
  const detaching = lease.detach().then(() => (isDetached = true));
  await simulation.pass(0.01);
  expect(isDetached).toBe(false);
  await simulation.run(Promise.all([extending, detaching]));
});

test.each([1, 3])(
  "on %d servers, the adopter after a crashed one keeps its lease through its renewals",
  async (nodes) => {
    const options = { restartGuard: "strict", quarantineTtlMs: TTL_MS, ttlMs: 10 * TTL_MS };
    const { simulation, a, b, c } = await world("second adopter", nodes, options);
    const token = await simulation.run(a.locker.acquire("k").then((lease) => lease.detach()));
    await simulation.run(b.locker.adopt(token));
    b.crash();
    await simulation.pass(1.2 * TTL_MS);
    const lease = await simulation.run(c.locker.adopt(token));
    await simulation.pass(2 * TTL_MS);
    expect(lease.isHeld()).toBe(true);
  },
);
