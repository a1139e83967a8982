/** Processes that follow one another get a lock where one long-lived process would. Each knows only what the servers tell it. */
import { describe, expect, test } from "vitest";

import type { Locker } from "../../src/index.ts";
import { Recorder } from "../../lab/sim/recorder.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { SimServer } from "../../lab/sim/server.ts";
import type { HostOptions } from "../../lab/sim/simulation.ts";
import { planOf } from "../../lab/sim/swarm.ts";
import { ClusterDeployment } from "../../lab/sim/topologies/cluster.ts";
import { KEY, Site } from "./support/site.ts";

const TTL_MS = 16_000;
/** Z, with a clock window. */
const QUARANTINE_MS = 16_400;
/** M2, behind an address. */
const HAND_OVER_MS = 7_500;
/** No wait or quarantine ends while a job lives. */
const EVERY_MS = 10_000;

interface Job {
  /** Resolves to whether it had the lock. The process ends then, without closing its locker. */
  readonly run: (locker: Locker) => Promise<boolean>;
  /** The process is killed after this time. */
  readonly livesMs: number;
}

const waits = (locker: Locker) => locker.using(KEY, () => true);
const JOBS = {
  "a single try": { run: async (locker) => (await locker.tryAcquire(KEY)) !== undefined, livesMs: 3_000 },
  oncePer: { run: async (locker) => (await locker.oncePer(10_000, KEY, () => {})).ran, livesMs: 3_000 },
  // A first attempt waits 50 ms for a server that hangs.
  "a wait that is killed after 75 ms": { run: waits, livesMs: 75 },
  "a wait that is killed after 3 s": { run: waits, livesMs: 3_000 },
} satisfies Record<string, Job>;

function siteOf(nodes: number, options: HostOptions) {
  return new Site(nodes, { ttlMs: TTL_MS, quarantineTtlMs: TTL_MS, ...options });
}

async function runOnce(site: Site, { run, livesMs }: Job, options?: HostOptions): Promise<boolean> {
  const client = site.start(`job at ${site.simulation.clock.now()}`, options);
  const ends = [run(client.locker).catch(() => false), client.process.sleep(livesMs).then(() => false)];
  const hadLock = await site.simulation.run(Promise.race(ends));
  client.crash();
  return hadLock;
}

/** When the first job began that had the lock, counted from the first job. Infinity if none of 6 had it. */
async function firstLockMs(site: Site, job: Job, everyMs = EVERY_MS): Promise<number> {
  const began = site.simulation.clock.now();
  for (let runs = 0; runs < 6; runs++) {
    await site.until(began + runs * everyMs);
    if (await runOnce(site, job)) return runs * everyMs;
  }
  return Infinity;
}

/** The time from one job to the first that begins at least `ms` later. */
const nextJobAfter = (ms: number) => Math.ceil(ms / EVERY_MS) * EVERY_MS;

async function use(site: Site): Promise<void> {
  (await site.open("operator")).crash();
  await site.simulation.pass(100);
}

function restart(server: SimServer): void {
  server.kill();
  server.start("nothing");
}

const OUTAGES = {
  "refuses connections": (server: SimServer) => server.kill(),
  hangs: (server: SimServer) => server.pause(),
};

describe.each(Object.entries(JOBS))("each process makes %s", { tags: "slow" }, (_, job) => {
  describe.each(["strict", "first-use", "trust"] as const)("under %s", (restartGuard) => {
    const guarded = (ms: number) => (restartGuard === "trust" ? 0 : nextJobAfter(ms));

    test.each([1, 3])("on %i new servers", async (nodes) => {
      const site = siteOf(nodes, { restartGuard, mode: nodes === 1 ? "single" : "quorum" });
      expect(await firstLockMs(site, job)).toBe(restartGuard === "strict" ? guarded(QUARANTINE_MS) : 0);
    });

    describe.each(Object.entries(OUTAGES))("while one of three servers %s", (outage, fail) => {
      /** A first grant also waits for the lists of a server that hangs (C10). */
      const jobWith = ({ nodeTimeoutMs = 250 }: HostOptions) => ({
        ...job,
        livesMs: job.livesMs + (outage === "hangs" ? Math.min(nodeTimeoutMs / 2, 500) : 0),
      });

      // The second has the options of holdfast/redlock.
      test.each([{}, { clockWindowMs: 0, nodeTimeoutMs: 2_000, connectTimeoutMs: 2_000 }])(
        "and all are new, with %j",
        async (options) => {
          const site = siteOf(3, { restartGuard, ...options });
          fail(site.servers[2]);
          expect(await firstLockMs(site, jobWith(options))).toBe(guarded(QUARANTINE_MS));
        },
      );

      test("and another has lost its data", async () => {
        const site = siteOf(3, { restartGuard });
        await use(site);
        fail(site.servers[2]);
        restart(site.servers[1]);
        expect(await firstLockMs(site, jobWith({}))).toBe(guarded(QUARANTINE_MS));
      });
    });

    test.each([
      [SimReplicaSet.BY_SENTINEL, 2_000],
      [SimReplicaSet.BY_ADDRESS, HAND_OVER_MS],
    ])("after a failover behind the %s, while a Sentinel hangs", async (name, extraMs) => {
      const site = siteOf(3, { restartGuard, mode: "single", knows: [name] });
      const set = new SimReplicaSet(site.simulation);
      await use(site);
      const [old, next] = site.servers;
      old.kill();
      next.promote();
      // Otherwise `first-use` finds it new.
      await runOnce(site, JOBS["a single try"], { restartGuard: "trust", knows: ["n2"], keyPrefix: "other" });
      set.addressed = next;
      for (const sentinel of set.sentinels) sentinel.switchTo(next, 1);
      set.sentinels[0]?.pause();
      expect(await firstLockMs(site, job)).toBe(guarded(QUARANTINE_MS + extraMs));
    });
  });

  describe.each(["strict", "trust"] as const)("in a cluster under %s", (restartGuard) => {
    test.each(["that is new", "after a failover"])("%s", async (history) => {
      const site = siteOf(6, { restartGuard, mode: "cluster", knows: ["n1:6379", "n2:6379"] });
      const { simulation } = site;
      const plan = planOf("modes", ["cluster"]);
      const run = { plan, simulation, recorder: new Recorder(simulation) };
      const cluster = new ClusterDeployment(plan.topology!, run, simulation.prng);
      cluster.begin();
      if (history === "after a failover") {
        await use(site);
        site.servers[0].pause();
        await simulation.pass(10_000);
        expect(cluster.primaries[0]?.name).toBe("n4");
      }
      expect(await firstLockMs(site, job)).toBe(restartGuard === "trust" ? 0 : nextJobAfter(TTL_MS + 2_200));
    });
  });
});
