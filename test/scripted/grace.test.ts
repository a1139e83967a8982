/** Locks of any ttl behind the usual quarantine (C1), their reclaim (C6), and leases in doubt (C5). */
import { describe, expect, test } from "vitest";

import type { Client } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { Disk, SimServer } from "../../lab/sim/server.ts";
import type { Lease } from "../../src/index.ts";
import { holdersOf } from "./support/sim-world.ts";
import { KEY, Site } from "./support/site.ts";
import { Traffic } from "./support/traffic.ts";

const TEN_MINUTES = { ttlMs: 600_000 };
/** The usual quarantine, and the time that a client takes to notice a server. */
const USUAL_PAUSE_MS = 12_000;

async function restart(site: Site, disk: Disk, downMs = 200, servers: readonly SimServer[] = site.servers) {
  for (const server of servers) server.kill();
  await site.watch(downMs);
  for (const server of servers) server.start(disk);
}

/** Runs `next` as the first thing after a pause of the process, as the code after a synchronous step does. */
async function afterPause<T>(site: Site, { process }: Client, ms: number, next: () => T): Promise<T> {
  const result = new Promise<T>((resolve) => process.after(0, () => resolve(next())));
  process.stop(ms);
  return site.simulation.run(result);
}

/** The instant at which the signal aborts, and what was left of the validity then. */
function toldOf(site: Site, lease: Lease) {
  const told = { at: Infinity, remainingMs: 0 };
  const note = () =>
    Object.assign(told, { at: site.simulation.clock.now(), remainingMs: lease.remainingMs() });
  lease.signal.addEventListener("abort", note);
  return told;
}

describe.each([
  { mode: "single", size: 1 },
  { mode: "quorum", size: 3 },
] as const)("in $mode mode", ({ mode, size }) => {
  async function holding(options = {}, lockerOptions = {}) {
    const site = new Site(size, { mode, ...lockerOptions });
    const alice = await site.open("alice");
    await site.simulation.pass(2_000);
    return { site, simulation: site.simulation, alice, lease: await site.take(alice, options) };
  }

  describe("C1: a ten-minute lock", () => {
    test(
      "is valid for less than a quarantine at a time, and ends when its ttl does",
      { tags: ["slow"] },
      async () => {
        const { site, lease } = await holding(TEN_MINUTES);
        const told = toldOf(site, lease);
        const began = site.simulation.clock.now();
        for (let second = 0; second < 500; second++) {
          await site.simulation.pass(1_000);
          expect(lease.remainingMs()).toBeGreaterThan(5_000);
          expect(lease.remainingMs()).toBeLessThan(10_000);
        }
        await site.simulation.pass(101_000);
        // 8.5% for drift, and the signal's 5%.
        expect(told.at - began).toBeCloseTo(519_000, -2);
        expect((await holdersOf(site.simulation, KEY))[0]).toBeUndefined();
      },
    );

    test("is released in time by a holder that stops between the signal and the end", async () => {
      const { simulation, lease } = await holding(TEN_MINUTES);
      await simulation.pass(545_000);
      expect(lease.signal.aborted).toBe(true);
      expect(await simulation.run(lease.release())).toMatchObject({ outcome: "released" });
    });

    test("keeps its key until maxHoldMs, although the signal comes 16 s before", async () => {
      const { site, lease } = await holding({ ...TEN_MINUTES, maxHoldMs: 300_000 });
      await site.simulation.pass(299_000);
      expect([lease.signal.aborted, site.servers[0].get(KEY)]).toEqual([true, lease.holder]);
      await site.simulation.pass(1_100);
      expect(site.servers[0].get(KEY)).toBeUndefined();
    });

    test("keeps its key for the whole ttl after its holder has crashed", { tags: ["slow"] }, async () => {
      const { site, alice } = await holding(TEN_MINUTES);
      const began = site.simulation.clock.now();
      await site.simulation.pass(20_000);
      alice.crash();
      await site.take(site.start("bob"), { waitMs: Infinity });
      expect(site.simulation.clock.now() - began).toBeCloseTo(600_000, -3);
    });

    test(
      "lengthens no other key's pause after a restart, and is still held afterwards",
      { tags: ["slow"] },
      async () => {
        const { site, simulation, lease } = await holding(TEN_MINUTES);
        const bob = site.start("bob");
        await simulation.run(bob.locker.using("other", () => {}));
        await restart(site, "nothing");
        await simulation.run(bob.locker.acquire("other", { waitMs: Infinity }), USUAL_PAUSE_MS);
        await simulation.pass(60_000);
        expect(await simulation.run(bob.locker.tryAcquire(KEY))).toBeUndefined();
        expect([lease.isHeld(), lease.signal.aborted]).toEqual([true, false]);
      },
    );

    test("tells a holder that is cut off before the next one gets the key", async () => {
      const { site, lease } = await holding(TEN_MINUTES);
      const told = toldOf(site, lease);
      site.cut("alice", ...site.servers);
      await restart(site, "nothing", 10);
      void site.ask(site.start("bob"));
      await site.watch(USUAL_PAUSE_MS);
      site.expectOneHolderAtATime();
      expect(told.remainingMs).toBeGreaterThan(200);
      expect(String(lease.signal.reason)).toContain("raise quarantineTtlMs");
    });

    test("is relied on for as long as a larger quarantineTtlMs says", async () => {
      const { site, alice, lease } = await holding(TEN_MINUTES, { quarantineTtlMs: 60_000 });
      expect(await afterPause(site, alice, 30_000, () => lease.isHeld())).toBe(true);
    });

    test("is refused if the call demands more validity than one round gives", async () => {
      const { alice } = await holding();
      const call = alice.locker.acquire("other", { ...TEN_MINUTES, minValidityMs: 30_000 });
      await expect(call).rejects.toThrow("what a quarantineTtlMs of 10000 leaves");
    });
  });

  test.each([{}, { autoExtend: true }])(
    "C1: many long locks %j share their confirmations",
    { tags: ["slow"] },
    async (options) => {
      const { site, simulation, alice } = await holding();
      const calls = Array.from({ length: 50 }, (_, key) =>
        alice.locker.acquire(`k${key}`, { ttlMs: 120_000, ...options }),
      );
      const leases = await simulation.run(Promise.all(calls));
      const traffic = new Traffic([site.servers[0]]);
      await simulation.pass(30_000);
      // About nine rounds, each for all leases.
      expect(traffic.about("k0").length).toBeGreaterThan(2);
      expect(traffic.all.length).toBeLessThan(leases.length / 2);
      await simulation.pass(100_000);
      expect(new Set(leases.map((lease) => lease.isHeld()))).toEqual(new Set(["autoExtend" in options]));
    },
  );

  describe("C6: a valid lease", () => {
    test.each([
      ["an empty restart", (site: Site) => restart(site, "nothing", 3_000)],
      ["a flush", async (site: Site) => site.servers.forEach((server) => server.flush())],
    ])("outlives %s of all its servers, again and again", { tags: ["slow"] }, async (_, lose) => {
      const { site, lease } = await holding({ autoExtend: true });
      void site.ask(site.start("bob"));
      for (const pauseMs of [7_000, 20_000, 4_000, 30_000]) {
        await lose(site);
        await site.watch(pauseMs);
      }
      expect([lease.isHeld(), lease.signal.aborted, site.leases.length]).toEqual([true, false, 1]);
      await site.simulation.run(lease.release());
      await site.watch(100);
      site.expectOneHolderAtATime();
    });

    test("reclaims a shared key beside the other readers", { tags: ["slow"] }, async () => {
      const reading = { shared: true, autoExtend: true };
      const { site, lease } = await holding(reading);
      const other = await site.take(site.start("bob"), reading);
      await restart(site, "nothing");
      await site.simulation.pass(30_000);
      expect([lease.isHeld(), other.isHeld()]).toEqual([true, true]);
    });

    test("is lost if a client without a guard has had the key meanwhile", async () => {
      const { site, simulation, lease } = await holding({ autoExtend: true });
      for (const server of site.servers) server.flush();
      await simulation.run(site.start("bob", { restartGuard: "trust" }).locker.using(KEY, () => {}));
      await simulation.pass(5_000);
      expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
    });

    test("with redlockClients, gets its lock back but is lost, since another library leaves no trace", async () => {
      const { site, simulation, lease } = await holding({ autoExtend: true }, { redlockClients: true });
      await restart(site, "nothing");
      await simulation.pass(5_000);
      expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
      expect(site.servers[0].get(KEY)).toBe(lease.holder);
    });

    test("with redlockClients, passes no check once its lock is back", async () => {
      const { site, simulation, lease } = await holding(TEN_MINUTES, { redlockClients: true });
      await restart(site, "nothing");
      await simulation.pass(5_000);
      expect(site.servers[0].get(KEY)).toBe(lease.holder);
      expect(await simulation.run(lease.verify())).toBe("lost");
      await expect(simulation.run(lease.refresh())).rejects.toMatchObject({ lossCause: "gone" });
    });

    test("with redlockClients, fails its body even if the locker closes", async () => {
      const { site, simulation, alice } = await holding({}, { redlockClients: true });
      const work = alice.locker.using("other", { ...TEN_MINUTES, autoExtend: false }, async () => {
        await alice.process.sleep(6_000);
        void alice.locker.close({ withinMs: 1_000 });
      });
      await simulation.pass(10);
      await restart(site, "nothing");
      await expect(simulation.run(work)).rejects.toMatchObject({ name: "LeaseLostError" });
    });
  });

  describe("C5: after a pause beyond a quarantine", () => {
    test.each([8_700, 9_100, 15_000, 300_000])(
      "of %i ms, a lease goes on if no server has lost its data",
      async (ms) => {
        const { site, alice, lease } = await holding(TEN_MINUTES);
        const told = toldOf(site, lease);
        await afterPause(site, alice, ms, () => {});
        await site.simulation.pass(5_000);
        expect([lease.isHeld(), told.at]).toEqual([true, Infinity]);
      },
    );

    test("a check fails for good, and names the option that helps", async () => {
      const { site, alice, lease } = await holding(TEN_MINUTES);
      const check = afterPause(site, alice, 15_000, async () => lease.assertHeld());
      await expect(check).rejects.toThrow(/last confirmed it 150\d\d ms ago.*raise quarantineTtlMs/);
      await site.simulation.pass(5_000);
      expect([lease.isHeld(), lease.signal.aborted]).toEqual([false, true]);
    });

    test.each([
      ["release", (lease: Lease) => lease.release(), { outcome: "released" }],
      ["verify", (lease: Lease) => lease.verify(), "held"],
      ["extend", (lease: Lease) => lease.extend().then(() => lease.isHeld()), true],
      ["detach", (lease: Lease) => lease.detach(), { keys: [KEY] }],
    ])("%s asks the servers first", async (_, call, expected) => {
      const { site, alice, lease } = await holding(TEN_MINUTES);
      expect({ result: await afterPause(site, alice, 15_000, () => call(lease)) }).toMatchObject({
        result: expected,
      });
    });

    test.each([false, true])(
      "a body in steps of 15 s succeeds, with a closing locker: %s",
      async (isClosing) => {
        const { site, simulation, alice, lease } = await holding();
        await simulation.run(lease.release());
        let isTold = false;
        const work = alice.locker.using(KEY, { ttlMs: 60_000 }, async ({ signal }) => {
          // A check in doubt would end the lease, and one after the release says nothing about the body.
          signal.addEventListener("abort", () => (isTold = true));
          for (let step = 0; step < 20; step++) {
            if (step === 19 && isClosing) void alice.locker.close();
            await new Promise<void>((resolve) => {
              alice.process.after(0, resolve);
              alice.process.stop(15_000);
            });
            if (step < 19) await alice.process.sleep(0.1);
          }
        });
        await site.simulation.run(work);
        expect(isTold).toBe(isClosing);
      },
    );

    test("a body runs although the pause came right after its grant", async () => {
      const { site } = await holding();
      const bob: Client = site.start("bob", {
        observer: ({ type }) => {
          if (type === "acquired") bob.process.stop(15_000);
        },
      });
      expect(await site.simulation.run(bob.locker.using("other", TEN_MINUTES, () => "done"))).toBe("done");
    });

    /** Bob holds the key and releases it. The servers then come back from a disk that has Alice's lock. */
    async function interrupt(site: Site) {
      const { simulation } = site;
      for (const server of site.servers) server.takeSnapshot();
      for (const server of site.servers) server.flush();
      const bob = site.start("bob");
      await simulation.run(bob.locker.using(KEY, { waitMs: Infinity }, () => {}));
      await restart(site, "old-snapshot");
      await simulation.run(bob.locker.using("other", { waitMs: Infinity }, () => {}));
    }

    test("a lease is lost although its lock is back from an old disk", async () => {
      const { site, alice, lease } = await holding(TEN_MINUTES);
      alice.process.stop(60_000);
      await interrupt(site);
      expect(site.servers[0].get(KEY)).toBe(lease.holder);
      const held = new Set<boolean>();
      for (let ms = 0; ms < 60_000; ms += 10) {
        await site.simulation.pass(10);
        held.add(lease.isHeld());
      }
      expect([...held]).toEqual([false]);
      expect(lease.signal.aborted).toBe(true);
    });

    test("refresh fails although the lock is back from an old disk", async () => {
      const { site, alice, lease } = await holding(TEN_MINUTES);
      const resumed = new Promise<void>((resolve) => alice.process.after(0, resolve));
      alice.process.stop(50_000);
      const refreshed = resumed.then(() => alice.process.sleep(300)).then(() => lease.refresh());
      await interrupt(site);
      await expect(site.simulation.run(refreshed)).rejects.toThrow(/lost|not confirmed/);
    });

    test("T6: a token is adopted, also of a lease that has outlived a restart", async () => {
      const { site, simulation, lease } = await holding(TEN_MINUTES);
      await restart(site, "everything");
      await simulation.pass(20_000);
      const token = await simulation.run(lease.detach());
      await simulation.pass(300_000);
      const adopted = await simulation.run(site.start("bob").locker.adopt(token));
      await simulation.pass(60_000);
      expect([adopted.isHeld(), adopted.fence]).toEqual([true, lease.fence]);
    });

    test("T6: a token is refused although its lock is back from an old disk", async () => {
      const { site, simulation, lease } = await holding(TEN_MINUTES);
      await simulation.pass(10);
      const token = await simulation.run(lease.detach());
      await interrupt(site);
      expect(site.servers[0].get(KEY)).toBe(token.holder);
      await expect(simulation.run(site.start("carol").locker.adopt(token))).rejects.toMatchObject({
        lossCause: "gone",
      });
    });
  });

  describe("a ttl of 100 ms", () => {
    test("ends the lease and frees the key after that time", async () => {
      const { site, lease } = await holding({ ttlMs: 100 });
      const [began, told] = [site.simulation.clock.now(), toldOf(site, lease)];
      expect(lease.remainingMs()).toBeCloseTo(100, -1);
      void site.ask(site.start("bob"));
      await site.watch(110);
      site.expectOneHolderAtATime();
      expect(told.at - began).toBeCloseTo(75, -1);
    });

    test("starts over with each extension", async () => {
      const { site, simulation, lease } = await holding({ ttlMs: 100 });
      for (let round = 0; round < 20; round++) {
        await simulation.pass(50);
        await simulation.run(lease.extend());
      }
      expect(lease.remainingMs()).toBeCloseTo(100, -1);
      await simulation.pass(110);
      expect(site.servers[0].get(KEY)).toBeUndefined();
    });

    test("as a locker's default, carries a longer body", async () => {
      const { simulation, alice } = await holding({}, { ttlMs: 100 });
      await simulation.run(alice.locker.using("other", () => alice.process.sleep(5_000)));
      expect(
        (await simulation.run(alice.locker.acquire("third", { autoExtend: false }))).remainingMs(),
      ).toBeLessThan(100);
    });
  });
});

test("M1: behind Sentinel, a lease outlives synchronous steps that are longer than a mandate", async () => {
  const site = new Site(3, {
    mode: "single",
    knows: [SimReplicaSet.BY_SENTINEL],
    ttlMs: 60_000,
    quarantineTtlMs: 60_000,
  });
  const { simulation } = site;
  expect(new SimReplicaSet(simulation).sentinels).toHaveLength(3);
  const alice = await site.open("alice");
  const work = alice.locker.using(KEY, async (lease) => {
    for (let step = 0; step < 20; step++) {
      await alice.process.sleep(0.1);
      await new Promise<void>((resolve) => {
        alice.process.after(0, resolve);
        alice.process.stop(15_000);
      });
      lease.assertHeld();
    }
    return "done";
  });
  expect(await simulation.run(work)).toBe("done");
});
