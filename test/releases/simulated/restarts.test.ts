/** Quarantines, fences and costs between the last release and today's code, on a virtual clock. */
import { describe, expect, test } from "vitest";

import type { Disk } from "../../../lab/sim/server.ts";
import { type Lease, LeaseLostError } from "../../../src/index.ts";
import { type Client, type Fleet, fleetOf } from "./fleet.ts";

const PATIENT = { waitMs: 200_000 };
const SIZES = [1, 3];

async function lockOnce({ simulation }: Fleet, { locker }: Client, key = "job"): Promise<number> {
  return simulation.run(locker.using(key, PATIENT, ({ fence }) => fence));
}

/** Servers that the release has used for longer than any of its quarantines. */
async function usedByRelease(seed: string, nodes: number, ttlMs: number) {
  const fleet = fleetOf(seed, nodes);
  const released = fleet.start("released", { ttlMs });
  await lockOnce(fleet, released);
  await fleet.simulation.pass(ttlMs);
  await lockOnce(fleet, released);
  return { ...fleet, released };
}

describe.each(SIZES)("on %i servers", (nodes) => {
  test.each([1_000, 60_000])(
    "the first of today's clients waits for one horizon beside a ttlMs of %i (U3)",
    async (ttlMs) => {
      const fleet = await usedByRelease("first", nodes, ttlMs);
      const { clock } = fleet.simulation;
      const began = clock.now();
      await lockOnce(fleet, fleet.start("today 1", {}));
      expect(clock.now() - began).toBeLessThan(11_000);
      await lockOnce(fleet, fleet.start("today 2", {}));
      await lockOnce(fleet, fleet.released);
      expect(clock.now() - began).toBeLessThan(12_000);
    },
  );

  test("the first of today's clients adopts a token that outlasts its quarantine (U6)", async () => {
    const { simulation, start, released } = await usedByRelease("token", nodes, 10_000);
    const lease = await simulation.run(released.locker.acquire("job", { ttlMs: 60_000 }));
    const token = await simulation.run(lease.detach());
    const adopted = await simulation.run(start("today", {}).locker.adopt(token, { autoExtend: true }));
    await simulation.pass(70_000);
    expect([adopted.isHeld(), adopted.fence]).toEqual([true, token.fence]);
    expect(await simulation.run(released.locker.tryAcquire("job"))).toBeUndefined();
  });

  test("it also adopts tokens that would expire in that quarantine, but none that has (U6)", async () => {
    const { simulation, start, released } = await usedByRelease("short token", nodes, 10_000);
    const detach = (key: string, options: object) =>
      simulation.run(released.locker.acquire(key, options).then((lease) => lease.detach()));
    const expired = await detach("expired", { ttlMs: 1_000 });
    await simulation.pass(2_000);
    const tokens = [
      await detach("job", { ttlMs: 3_000 }),
      await detach("read", { ttlMs: 3_000, shared: true }),
    ];
    const { locker } = start("today", {});
    const adopt = (token: typeof expired) =>
      locker.adopt(token).then(
        ({ fence }) => fence,
        () => 0,
      );
    const fences = await simulation.run(Promise.all([expired, ...tokens].map(adopt)));
    expect(fences).toEqual([0, ...tokens.map(({ fence }) => fence)]);
    for (const key of ["job", "read"])
      expect(await simulation.run(released.locker.tryAcquire(key))).toBeUndefined();
  });

  test("a token survives a backup, which changes the replication ID, and no restart (U6)", async () => {
    const fleet = await usedByRelease("backup", nodes, 10_000);
    const { simulation, servers, released } = fleet;
    const detach = (key: string) =>
      simulation.run(released.locker.acquire(key, { ttlMs: 600_000 }).then((lease) => lease.detach()));
    const [first, second] = [await detach("first"), await detach("second")];
    await simulation.run(released.locker.close());
    for (const server of servers) server.renewReplicationId();
    const { locker } = fleet.start("today", {});
    expect((await simulation.run(locker.adopt(first))).fence).toBe(first.fence);
    for (const server of servers) server.kill();
    for (const server of servers) server.start("everything");
    await simulation.pass(15_000);
    await expect(simulation.run(locker.adopt(second))).rejects.toThrow(LeaseLostError);
  });

  const LOSSES = (["nothing", "old-snapshot"] as const).flatMap((disk) =>
    [...new Set([1, nodes])].map((lost) => [lost, disk] as const),
  );

  /** The holder hears of no restart, and one server of a quorum has never had its lock. */
  async function restartUnder(fleet: Fleet, holder: Client, lost: number, disk: Disk): Promise<Lease> {
    const { simulation, servers } = fleet;
    await lockOnce(fleet, holder, "other");
    for (const server of servers) server.takeSnapshot();
    for (const server of servers.slice(2)) simulation.network.cut(holder.name, server.name);
    const lease = await simulation.run(holder.locker.acquire("job", { ...PATIENT, autoExtend: false }));
    for (const server of servers) simulation.network.cut(holder.name, server.name);
    for (const server of servers.slice(0, lost)) server.kill();
    for (const server of servers.slice(0, lost)) server.start(disk);
    return lease;
  }

  async function expectSuccession(fleet: Fleet, holder: Client, lease: Lease, next: Client): Promise<void> {
    expect(await lockOnce(fleet, next)).toBeGreaterThan(lease.fence);
    expect(holder.process.undisturbed(() => lease.isHeld())).toBe(false);
  }

  test.each(LOSSES)(
    "today's client waits out a ttlMs of 60 s after %i restart with %s (U3)",
    async (lost, disk) => {
      const fleet = await usedByRelease("long", nodes, 60_000);
      const today = fleet.start("today", {});
      await lockOnce(fleet, today);
      const lease = await restartUnder(fleet, fleet.released, lost, disk);
      // A new process knows only what the servers and the other clients still do.
      await expectSuccession(fleet, fleet.released, lease, fleet.start("today, later", {}));
    },
  );

  test("so does one that has been idle for 20 minutes (U3)", async () => {
    const fleet = await usedByRelease("idle", nodes, 60_000);
    const today = fleet.start("today", {});
    await lockOnce(fleet, today);
    await fleet.simulation.pass(1_200_000);
    const lease = await restartUnder(fleet, fleet.released, nodes, "nothing");
    await expectSuccession(fleet, fleet.released, lease, today);
  });

  describe.each(["that runs", "that starts"])("the release's client with a ttlMs of 1 s %s", (which) => {
    test.each(LOSSES)("waits out today's horizon after %i restart with %s (U4)", async (lost, disk) => {
      const fleet = await usedByRelease("short", nodes, 1_000);
      const [today, peer] = [fleet.start("today", {}), fleet.start("today's peer", {})];
      await lockOnce(fleet, peer);
      await lockOnce(fleet, which === "that runs" ? fleet.released : peer);
      await fleet.simulation.run((which === "that runs" ? peer : fleet.released).locker.close());
      const lease = await restartUnder(fleet, today, lost, disk);
      const next = which === "that runs" ? fleet.released : fleet.start("released, later", { ttlMs: 1_000 });
      await expectSuccession(fleet, today, lease, next);
    });
  });

  /** Whether a lock of this client touches any key of the release. */
  async function pays(fleet: Fleet, client: Client): Promise<boolean> {
    await lockOnce(fleet, client);
    const words: string[] = [];
    for (const server of fleet.servers)
      server.onCommand = (command) =>
        void words.push(...(command.client === client.name ? command.words : []));
    await lockOnce(fleet, client);
    expect(words).toContain("job");
    return words.includes("{job}:fence");
  }

  test("locks pay for the release only from its arrival until an hour after it has left", async () => {
    const fleet = fleetOf("cost", nodes);
    const { simulation, start } = fleet;
    const today = start("today", {});
    expect(await pays(fleet, today)).toBe(false);
    const released = start("released", {});
    await Promise.all([lockOnce(fleet, released), simulation.run(today.locker.ready())]);
    for (let minutes = 0; minutes <= 80; minutes += 20) {
      await simulation.pass(1_200_000);
      await lockOnce(fleet, released);
      expect(await pays(fleet, today)).toBe(true);
    }
    await simulation.run(released.locker.acquire("crashed", { ttlMs: 2_000 }));
    released.process.stop(1e9);
    await simulation.pass(3_700_000);
    const later = start("today, later", {});
    await simulation.run(today.locker.ready());
    for (const client of [today, later]) expect(await pays(fleet, client)).toBe(false);

    expect(await simulation.run(today.locker.inspect("crashed"))).toMatchObject({ state: "free" });
    expect(await simulation.run(later.locker.tryAcquire("crashed"))).toBeDefined();
  });

  test("whenFree and forceRelease know the release's locks and readers (U1)", async () => {
    const fleet = await usedByRelease("free", nodes, 10_000);
    const { simulation, released } = fleet;
    const today = fleet.start("today", {});
    await lockOnce(fleet, today);
    for (const shared of [false, true]) {
      const began = simulation.clock.now();
      await simulation.run(released.locker.acquire("job", { ttlMs: 5_000, shared }));
      await simulation.run(today.locker.whenFree("job", PATIENT));
      expect(Math.round((simulation.clock.now() - began) / 1_000)).toBe(5);

      const lease = await simulation.run(
        released.locker.acquire("job", { ...PATIENT, ttlMs: 60_000, shared }),
      );
      expect(await simulation.run(today.locker.forceRelease("job"))).toBe(true);
      expect(
        await simulation.run(today.locker.using("job", { waitMs: 1_000 }, ({ fence }) => fence)),
      ).toBeGreaterThan(lease.fence);
    }
  });
});

test.each(
  [10, 80].flatMap((ms) => [
    [0, ms, ms],
    [0, 0, ms],
    [0, ms / 2, ms],
  ]),
)("fences rise from each build to the other with clocks at %i, %i and %i ms (U2)", async (...skewsMs) => {
  const fleet = fleetOf("skews", 3);
  fleet.servers.forEach((server, at) => server.stepClock(skewsMs[at] ?? 0));
  const clients = [fleet.start("released", {}), fleet.start("today", {})];
  const fences: number[] = [];
  for (let turn = 0; turn < 60; turn++) fences.push(await lockOnce(fleet, clients[turn % 2] as Client));
  expect(fences).toEqual([...new Set(fences)].toSorted((a, b) => a - b));
});

test("fences rise to a client that has been idle for over an hour beside the release (U2)", async () => {
  const fleet = fleetOf("idle", 3);
  for (const server of fleet.servers.slice(1)) server.stepClock(80);
  const [released, today] = [fleet.start("released", {}), fleet.start("today", {})];
  for (const client of [released, today]) await lockOnce(fleet, client);
  await fleet.simulation.pass(1_900_000);
  await lockOnce(fleet, released);
  await fleet.simulation.pass(1_900_000);
  const fence = await lockOnce(fleet, released);
  expect(await lockOnce(fleet, today)).toBeGreaterThan(fence);
});
