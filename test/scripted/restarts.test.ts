/** C6: what becomes of a quorum's leases when its servers restart. */
import { once } from "node:events";

import { describe, expect, test } from "vitest";

import type { Lease } from "../../src/index.ts";
import { Simulation } from "../../lab/sim/index.ts";
import type { SimServer } from "../../lab/sim/server.ts";

const TTL_MS = 10_000;
/** The longest reconnect delay, and the rounds that restore a lock. */
const RETURN_MS = 1_500;

type Disk = Parameters<SimServer["start"]>[0];

async function quorumOf(nodes: number, seed = "restarts") {
  const simulation = new Simulation({ seed, nodes });
  const servers = Array.from({ length: nodes }, (_, index) => simulation.server(`n${index + 1}`));
  const start = (name: string) => simulation.start(name, { mode: "quorum" }).locker;
  const [holder, rival] = [start("holder"), start("rival")];
  await simulation.run(holder.init());
  await simulation.pass(RETURN_MS);
  const restart = async (some: readonly SimServer[], disk: Disk, downMs = 300) => {
    // As when a process exits. After a crash of its host, a client notices nothing until its next request.
    for (const server of some) server.resetConnections();
    for (const server of some) server.kill();
    await simulation.pass(downMs);
    for (const server of some) server.start(disk);
    await simulation.pass(RETURN_MS);
  };
  return { simulation, servers, holder, rival, restart };
}

/** A lease of each kind. `failures` has the errors of the one that its holder extends. */
async function leasesOf({ simulation, holder }: Awaited<ReturnType<typeof quorumOf>>) {
  const automatic = { autoExtend: true };
  const manual = await simulation.run(holder.acquire("manual"));
  const leases = await simulation.run(
    Promise.all([
      holder.acquire("batched-1", automatic),
      holder.acquire("batched-2", automatic),
      holder.acquire(["first", "second"], automatic),
      holder.acquire("read", { ...automatic, shared: true }),
    ]),
  );
  const failures: unknown[] = [];
  const extend = () => simulation.run(manual.extend().catch((error: unknown) => failures.push(error)));
  const outliveQuarantine = async () => {
    for (let step = 0; step < 8; step++) await extend().then(() => simulation.pass(TTL_MS / 3));
  };
  return { leases: [manual, ...leases], failures, extend, outliveQuarantine };
}

const lostOf = (leases: readonly Lease[]) => leases.filter((lease) => !lease.isHeld()).map(({ key }) => key);

describe.each([3, 5])("on %i servers, every kind of lease outlives", (nodes) => {
  test("a restart of all at once, with their data", { tags: ["slow"] }, async () => {
    const quorum = await quorumOf(nodes);
    const { leases, failures, outliveQuarantine } = await leasesOf(quorum);
    await quorum.restart(quorum.servers, "everything");
    await outliveQuarantine();
    expect([lostOf(leases), failures]).toEqual([[], []]);
    expect(await quorum.simulation.run(quorum.rival.tryAcquire("manual"))).toBeUndefined();
  });

  test.each<Disk>(["everything", "nothing"])(
    "restarts in a row that keep %s",
    { tags: ["slow"] },
    async (disk) => {
      const quorum = await quorumOf(nodes);
      const { leases, failures, extend, outliveQuarantine } = await leasesOf(quorum);
      for (const [index, server] of quorum.servers.entries()) {
        await quorum.restart([server], disk);
        if (index % 3 === 2) await extend();
      }
      await outliveQuarantine();
      expect([lostOf(leases), failures]).toEqual([[], []]);
    },
  );
});

// With an even list, no node is asked in its quarantine, so the restarted one has no lock when it votes again.
test.each([3, 4, 5])(
  "no call of extend() fails in a paced restart of %i servers",
  { tags: "slow" },
  async (nodes) => {
    const quorum = await quorumOf(nodes);
    const { simulation, holder } = quorum;
    const { leases, failures, extend } = await leasesOf(quorum);
    for (const [index, server] of quorum.servers.entries()) {
      server.kill();
      await extend();
      server.start("nothing");
      await simulation.pass(RETURN_MS);
      for (let step = 0; holder.nodes()[index]?.state !== "admitted"; step++)
        await (step % 300 === 0 ? extend() : simulation.pass(10));
    }
    expect([lostOf(leases), failures]).toEqual([[], []]);
  },
);

test("one call of extend() puts the lock on a server that missed the acquire, and counts it", async () => {
  const { simulation, servers, holder } = await quorumOf(3);
  simulation.network.cut("holder", "n1");
  await simulation.pass(TTL_MS);
  const lease = await simulation.run(holder.acquire("k"));
  simulation.network.healAll();
  await simulation.pass(4_000);
  servers[1]?.kill();
  await simulation.run(lease.extend());
  expect(servers[0]?.get("k")).toBe(lease.holder);
});

test("restoring a lock moves no validity", async () => {
  const { simulation, servers, holder, restart } = await quorumOf(3);
  const lease = await simulation.run(holder.acquire("k"));
  const endOf = () => simulation.clock.now() + lease.remainingMs();
  const before = endOf();
  await restart(servers.slice(0, 1), "nothing");
  expect(servers[0]?.get("k")).toBe(lease.holder);
  expect(endOf()).toBeCloseTo(before, 3);
});

test("a lease outlives the restart of all of an even number of servers", async () => {
  const { simulation, servers, holder, restart } = await quorumOf(4);
  const lease = await simulation.run(holder.acquire("k", { autoExtend: true }));
  await restart(servers, "everything");
  await simulation.pass(3 * TTL_MS);
  expect(lease.isHeld()).toBe(true);
});

describe("a lease keeps its old validity, and gets no more,", () => {
  async function expectToRunOut(
    quorum: Awaited<ReturnType<typeof quorumOf>>,
    happen: () => Promise<unknown>,
  ) {
    const { simulation, holder } = quorum;
    const lease = await simulation.run(holder.acquire("k", { autoExtend: true }));
    const endsAt = simulation.clock.now() + lease.remainingMs();
    await happen();
    await expect(simulation.run(lease.extend())).rejects.toThrow(/not confirmed.*quarantine/s);
    await simulation.pass(endsAt - simulation.clock.now() - 1_000);
    expect(lease.isHeld()).toBe(true);
    await simulation.pass(1_001);
    expect(lease.isHeld()).toBe(false);
  }

  test("if one server is dead and another in quarantine", async () => {
    const quorum = await quorumOf(3);
    quorum.servers[0]?.kill();
    await expectToRunOut(quorum, () => quorum.restart(quorum.servers.slice(2), "everything"));
  });

  test("if all restart, and one has a wrong clock", async () => {
    const quorum = await quorumOf(3);
    await expectToRunOut(quorum, async () => {
      await quorum.restart(quorum.servers, "everything");
      quorum.servers[0]?.stepClock(500);
    });
  });
});

test.each([0, 1, 2, 3])(
  "a release by another client is final, if %i servers then restart empty",
  async (count) => {
    const { simulation, servers, holder, rival, restart } = await quorumOf(3);
    const lease = await simulation.run(holder.acquire("k", { autoExtend: true }));
    expect(await simulation.run(rival.forceRelease("k"))).toBe(true);
    for (const server of servers.slice(0, count)) await restart([server], "nothing", 10);
    await simulation.pass(TTL_MS - count * RETURN_MS);
    expect(lease.isHeld()).toBe(false);
  },
);

// Two leases are extended in one batch.
test.each(
  [["a"], ["a", "b"]].flatMap((keys) => [1_000, 2_500, 4_000, 5_500].map((ms) => [keys, ms] as const)),
)(
  "leases on %j outlive a restart of all servers, %i ms after a distant one has returned without their locks",
  async (keys, afterMs) => {
    const { simulation, servers, holder, restart } = await quorumOf(3);
    simulation.network.distanceMs.set("n1", 3);
    const leases = await simulation.run(
      Promise.all(keys.map((key) => holder.acquire(key, { autoExtend: true }))),
    );
    await simulation.pass(50);
    simulation.network.cut("holder", "n1");
    await simulation.pass(1.5 * TTL_MS);
    simulation.network.healAll();
    await simulation.pass(afterMs);
    await restart(servers, "everything");
    await simulation.pass(2.5 * TTL_MS);
    expect(leases.filter((lease) => !lease.isHeld())).toEqual([]);
  },
);

test.each<Disk>(["everything", "nothing"])(
  "a lease is adopted while the nearest server is in quarantine with %s",
  async (disk) => {
    const { simulation, servers, holder, rival, restart } = await quorumOf(3);
    simulation.network.distanceMs.set("n3", 20);
    const lease = await simulation.run(holder.acquire("k"));
    await restart(servers.slice(0, 1), disk);
    const adopted = await simulation.run(lease.detach().then((token) => rival.adopt(token)));
    expect(adopted.fence).toBe(lease.fence);
  },
);

// Each client that reconnects to a young server begins its incarnation again, and the others then get UNADMITTED.
test.each([4, 12])(
  "the leases of %i clients outlive empty restarts of young servers, 2 s apart",
  { tags: ["slow"] },
  async (clients) => {
    const simulation = new Simulation({ seed: "young", nodes: 3 });
    const acquiring = Array.from({ length: clients }, (_, index) => {
      simulation.network.distanceMs.set(`c${index}`, 2.5 * index);
      return simulation.start(`c${index}`).locker.acquire(`k${index}`, { autoExtend: true });
    });
    const leases = await simulation.run(Promise.all(acquiring));
    for (const server of simulation.servers) {
      server.resetConnections();
      server.kill();
      await simulation.pass(100);
      server.start("nothing");
      await simulation.pass(2_000);
    }
    await simulation.pass(1.1 * TTL_MS);
    expect(lostOf(leases)).toEqual([]);
  },
);

test("a lease is lost at its next round if servers in quarantine name another holder", async () => {
  const { simulation, servers, holder } = await quorumOf(3);
  const lease = await simulation.run(holder.acquire("k"));
  await simulation.pass(10);
  for (const server of servers.slice(1)) {
    server.flush();
    server.setIfAbsent("k", "a stranger", TTL_MS);
  }
  await expect(simulation.run(lease.extend())).rejects.toThrow(/no longer holds it.*held by a stranger/s);
  expect(lease.isHeld()).toBe(false);
});

test("using rejects with the signal's reason, whose stack names the caller", async () => {
  const { simulation, servers, holder } = await quorumOf(3);
  let signal: AbortSignal | undefined;
  async function checkoutHandler() {
    await holder.using("k", (lease) => {
      for (const server of servers) server.kill();
      return once((signal = lease.signal), "abort");
    });
  }
  const error = await simulation.run(checkoutHandler().catch((thrown: Error) => thrown));
  expect(error).toBe(signal?.reason);
  expect(error?.stack).toMatch(/^LeaseLostError: lease on "k".*checkoutHandler/s);
});
