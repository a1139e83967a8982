/** Hung nodes cost contenders only a few round trips, while a consistently slow node is waited for. */
import { describe, expect, test } from "vitest";

import { extent, isWhole } from "../harness/extent.ts";
import { client, NODE_TIMEOUT_MS, ROUND_TRIP_MS, timed, type World, world } from "./support/sim-world.ts";

const SEEDS = extent(4, 20);

/** Clients that have already connected to all nodes. */
async function contenders(count: number, nodes: number, seed: number): Promise<World> {
  const names = Array.from({ length: count }, (_, index) => `c${index}.${seed}`);
  const here = await world(names.join(" "), {}, nodes);
  await here.simulation.pass(100); // Lets every client connect to every node.
  const { network } = here.simulation;
  network.weather = { delayMsMin: ROUND_TRIP_MS / 4, delayMsMax: ROUND_TRIP_MS, stormChance: 0, stormMs: 0 };
  return here;
}

/** All clients acquire at once and release immediately. Returns the times to the first and the last grant. */
async function turns(here: World): Promise<{ readonly firstMs: number; readonly lastMs: number }> {
  const began = here.now();
  const at: number[] = [];
  const all = here.clients.map(async ({ locker }) => {
    const lease = await locker.acquire("k", { waitMs: 60_000 });
    at.push(here.now() - began);
    await lease.release();
  });
  await here.simulation.run(Promise.all(all), 30_000);
  return { firstMs: Math.min(...at), lastMs: Math.max(...at) };
}

/** Lets several check-ups measure the round trips. Without a call, the lockers would become quiet. */
async function measureRoundTrips({ clients, simulation }: World): Promise<void> {
  for (let checkups = 0; checkups < 8; checkups++) {
    for (const { locker } of clients) locker.nodes();
    await simulation.pass(5_000);
  }
}

function sorted(values: readonly number[]): number[] {
  return [...values].sort((a, b) => a - b);
}

describe("a node that has just hung", () => {
  test.each([
    [4, 3, 1],
    [10, 3, 1],
    [4, 5, 2],
    [10, 5, 2],
  ])(
    "the first of %i contenders wins well within the node timeout on %i nodes with %i hung",
    { tags: "slow" },
    async (count, nodes, hung) => {
      const all: number[] = [];
      for (let seed = 0; seed < SEEDS; seed++) {
        const here = await contenders(count, nodes, seed);
        const first = seed % (nodes - hung + 1);
        for (const server of here.simulation.servers.slice(first, first + hung)) server.pause();
        const { firstMs } = await turns(here);
        all.push(firstMs);
      }
      const firstMs = sorted(all);
      const meanMs = all.reduce((sum, each) => sum + each, 0) / SEEDS;
      // Detecting a split takes a few round trips, 1 ms of jitter and an event-loop turn. Then contenders probe one node.
      // Ten contenders on five nodes need a second round in half of the runs, so only the mean is stable.
      if (isWhole && count === 10 && nodes === 5) expect(meanMs).toBeLessThan(5 * ROUND_TRIP_MS + 7);
      else if (isWhole) expect(firstMs[SEEDS / 2]).toBeLessThan(5 * ROUND_TRIP_MS + 5);
      expect(firstMs.at(-1)).toBeLessThan(NODE_TIMEOUT_MS / 3);
    },
  );

  test("a release waits at most one node timeout for a hung node, even while other nodes keep replying", async () => {
    const here = await world("a b", { ttlMs: 20_000 }, 5);
    const [first, second, third] = here.simulation.servers;
    const [{ locker }, other] = [client(here, 0), client(here, 1)];
    for (const server of [first, second]) server?.kill();
    await here.simulation.pass(5_000);
    const lease = await here.simulation.run(locker.acquire("k"));
    for (const server of [first, second]) server?.start("everything");
    await here.simulation.pass(5_000);
    third?.pause();
    // Replies from nodes that never had the lock must not prolong the wait for the third node.
    let isOver = false;
    const others = (async () => {
      while (!isOver) {
        await (await locker.acquire("other")).release();
        await other.process.sleep(5);
      }
    })();
    const { value, tookMs } = await timed(here, lease.release());
    isOver = true;
    await here.simulation.run(others);
    expect(value.outcome).toBe("released");
    expect(tookMs).toBeLessThan(1.1 * (10 * NODE_TIMEOUT_MS));
  });

  test("with one node dead, another client can acquire immediately after a release returns", async () => {
    const here = await contenders(2, 3, 1);
    here.simulation.servers[0]?.kill();
    await here.simulation.pass(1_000);
    const [one, other] = [client(here, 0).locker, client(here, 1).locker];
    for (let turn = 0; turn < 40; turn++) {
      const lease = await here.simulation.run(one.acquire("k"));
      await here.simulation.run(lease.release());
      const next = await here.simulation.run(other.tryAcquire("k"));
      expect(next, `turn ${turn}`).toBeDefined();
      if (next !== undefined) await here.simulation.run(next.release());
    }
  });

  test("contenders resolve a split vote quickly even if the node they probe hangs", async () => {
    // Votes keep splitting while each node hangs in turn, including the one that contenders probe.
    for (let seed = 0; seed < SEEDS; seed++) {
      const here = await contenders(6, 3, seed);
      const ask = turns(here);
      const [server] = here.simulation.servers.slice(seed % 3);
      here.simulation.clock.at(here.now() + (seed % 8) * ROUND_TRIP_MS, () => server?.pause());
      const { firstMs } = await ask;
      expect(firstMs, `seed ${seed}`).toBeLessThan(NODE_TIMEOUT_MS / 3);
    }
  });

  test("late grants on a hung node are released when it resumes", async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const here = await contenders(5, 3, seed);
      const [server] = here.simulation.servers.slice(seed % 3);
      server?.pause();
      await turns(here);
      server?.resume();
      await here.simulation.pass(20 * ROUND_TRIP_MS);
      expect(here.simulation.servers.map((each) => each.get("k"))).toEqual(Array(3).fill(undefined));
    }
  });

  test("acquire waits for a hung node if a dead node makes its vote necessary", async () => {
    const here = await contenders(1, 3, 1);
    const [first, second] = here.simulation.servers;
    first?.kill();
    await here.simulation.pass(10);
    second?.pause();
    here.simulation.clock.at(here.now() + NODE_TIMEOUT_MS / 2, () => second?.resume());
    const { firstMs } = await turns(here);
    expect(firstMs).toBeGreaterThanOrEqual(NODE_TIMEOUT_MS / 2);
    expect(firstMs).toBeLessThan(NODE_TIMEOUT_MS);
    expect(here.traffic.grants("k").length).toBe(2);
  });
});

describe("a consistently slow node", () => {
  test("waits for a consistently slow node instead of mistaking a held lock for a split vote", async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const here = await world(`a${seed} b${seed}`, {}, 3);
      const { network, servers } = here.simulation;
      [1, 1.5, 20].forEach((ms, index) => network.distanceMs.set(servers[index]?.name ?? "", ms));
      network.weather = { delayMsMin: 0.2, delayMsMax: 1, stormChance: 0, stormMs: 0 };
      await measureRoundTrips(here);
      const [a, b] = here.clients;
      network.cut(`a${seed}`, "n2");
      const lease = await here.simulation.run(
        a?.locker.acquire("k") ?? Promise.reject(new Error("no client")),
      );
      const outcome = await here.simulation.run(
        b?.locker.attempt("k") ?? Promise.reject(new Error("no client")),
      );
      expect(outcome).toMatchObject({ outcome: "held", holder: lease.holder });
      const asked = here.traffic.about("k", `b${seed}`).length;
      expect(asked, "one request to each node").toBe(3);
    }
  });

  test("a consistently slow node doesn't hold up contenders", { tags: "slow" }, async () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const here = await contenders(6, 3, seed);
      const { network, servers } = here.simulation;
      [1, 1.5, 20].forEach((ms, index) => network.distanceMs.set(servers[index]?.name ?? "", ms));
      await measureRoundTrips(here);
      const { lastMs } = await turns(here);
      expect(lastMs).toBeLessThan(1_500);
    }
  });
});
