/** The servers remember that a job is done, and when it is due. */
import { describe, expect, test, vi } from "vitest";

import { type Client, type SimLockerOptions, Simulation } from "../../lab/sim/index.ts";
import type { Lease } from "../../src/index.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

describe.each([
  ["single", 1],
  ["quorum", 3],
] as const)("in %s mode", (mode, nodes) => {
  async function site(options: SimLockerOptions = {}) {
    const simulation = new Simulation({ seed: 1, nodes });
    let count = 0;
    const start = (more?: SimLockerOptions) => {
      const name = `p${++count}`;
      return { ...simulation.start(name, { mode, ...options, ...more }), name };
    };
    const first = start();
    await simulation.run(first.locker.init());
    await simulation.run(first.locker.close());
    const began = simulation.clock.now();
    const call = async ({ locker }: Client, periodMs: number, job: (lease: Lease) => unknown = () => {}) =>
      (await simulation.run(locker.oncePer(periodMs, "job", job))).ran;
    return {
      simulation,
      start,
      call,
      /** A process that makes one call at this time, and exits without closing. */
      script: async (atMs: number, periodMs: number, job?: (lease: Lease) => unknown) => {
        await simulation.pass(Math.max(0, began + atMs - simulation.clock.now()));
        const client = start();
        return call(client, periodMs, job).finally(() => client.crash());
      },
      cut: (name: string, ms: number) => {
        for (const server of simulation.servers) simulation.network.cut(name, server.name);
        simulation.clock.at(simulation.clock.now() + ms, () => simulation.network.healAll());
      },
      restart: (index: number) => {
        const server = simulation.server(`n${index + 1}`);
        server.resetConnections();
        server.kill();
        server.start("nothing");
      },
    };
  }
  const fail = (lease: Lease) => lease.release({ done: false });

  describe.each([{}, { maxTtlMs: 10_000 }, { restartGuard: "trust" }] as const)("with %j", (options) => {
    test.each(["closes", "exits", "freezes", "is cut off"])(
      "a daily job stays done if its process %s",
      async (fate) => {
        const { simulation, start, call, script, cut } = await site(options);
        const client = start();
        expect(await call(client, DAY_MS)).toBe(true);
        if (fate === "closes") await simulation.run(client.locker.close());
        if (fate === "freezes") client.process.stop(60_000);
        if (fate === "is cut off") cut(client.name, 60_000);
        if (fate === "exits") client.crash();
        expect([await script(30_000, DAY_MS), await script(90_000, DAY_MS)]).toEqual([false, false]);
        client.crash();
        expect([await script(0.899 * DAY_MS, DAY_MS), await script(0.901 * DAY_MS, DAY_MS)]).toEqual([
          false,
          true,
        ]);
      },
    );

    test("a daily job lengthens no quarantine, also when its lock is put back", async () => {
      const { simulation, start, call, restart } = await site(options);
      const guarded = start({ restartGuard: "strict" });
      await call(start(), DAY_MS);
      for (const index of [0, nodes - 1]) {
        await simulation.pass(30_000);
        restart(index);
        await simulation.pass(13_000);
        expect(guarded.locker.nodes().map(({ state }) => state)).toEqual(Array(nodes).fill("admitted"));
      }
    });
  });

  test("a job that ends during an outage is stored as done once the servers are back", async () => {
    for (const outageMs of [3_000, 20_000]) {
      const { start, call, script, cut } = await site();
      const client = start();
      expect(await call(client, DAY_MS, () => cut(client.name, outageMs))).toBe(true);
      // After the short outage, the call has waited for the servers.
      if (outageMs === 3_000) client.crash();
      expect(await script(60_000, DAY_MS)).toBe(false);
    }
  });

  /** Each returns once it learns that the locker is closing. */
  const STOPS: Record<string, (lease: Lease) => unknown> = {
    "checks its signal": ({ signal }) => signal.aborted,
    "catches assertHeld": (lease) => Promise.try(() => lease.assertHeld()).catch(() => {}),
    "catches extend": (lease) => lease.extend().catch(() => {}),
    "asks verify": (lease) => lease.verify(),
    "checks its signal, and says that it isn't done": (lease) => lease.signal.aborted && fail(lease),
    "checks its signal, and releases": (lease) => lease.signal.aborted && lease.release(),
  };
  const FINISHES: Record<string, (lease: Lease) => unknown> = {
    "knows of no signal": () => {},
    "says that it is done": (lease) => lease.signal.aborted && lease.release({ done: true }),
  };
  /** The first call's outcome, and whether the next call runs the job. */
  async function deployDuring(job: (lease: Lease) => unknown, periodMs: number) {
    const { simulation, start, script } = await site();
    const { locker } = start();
    const call = locker.oncePer(periodMs, "job", (lease) => (void locker.close(), job(lease)));
    const outcome = await simulation.run(call.catch((error) => error.lossCause));
    return [outcome.ran ?? outcome, outcome.remembered, await script(1_000, periodMs)];
  }

  describe.each([5_000, DAY_MS])("when the locker closes, with a period of %d ms", (periodMs) => {
    test.each(Object.entries(STOPS))("a job that %s is not done", async (_, job) => {
      expect(await deployDuring(job, periodMs)).toEqual(["closed", undefined, true]);
    });

    test.each(Object.entries(FINISHES))("a job that %s is done", async (_, job) => {
      expect(await deployDuring(job, periodMs)).toEqual([true, undefined, false]);
    });
  });

  test.each([10_000, DAY_MS])(
    "a run is remembered for %d ms, or its call says that it isn't",
    async (periodMs) => {
      const outcomes = [];
      for (const fault of ["none", "cut", "restart", "cut and restart", "forced release"]) {
        const { simulation, start, script, cut, restart } = await site();
        const [client, operator] = [start(), start()];
        const warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
        const job = async () => {
          if (fault.includes("cut")) cut(client.name, 60_000);
          if (fault.includes("restart")) for (let index = 0; index < nodes; index++) restart(index);
          if (fault === "forced release") await operator.locker.forceRelease("job");
        };
        const { remembered = true } = await simulation.run(client.locker.oncePer(periodMs, "job", job));
        const codes = warnings.mock.calls.map(([, options]) => options?.code);
        warnings.mockRestore();
        client.crash();
        expect(codes.includes("HOLDFAST_JOB_UNRECORDED"), fault).toBe(!remembered);
        if (remembered && (periodMs === DAY_MS || fault === "none"))
          expect(await script(0.8 * periodMs, periodMs), fault).toBe(false);
        outcomes.push(remembered);
      }
      expect(outcomes).toEqual([true, false, true, false, false]);
    },
  );

  test("a job that says that it isn't done is reported as not remembered", async () => {
    const { simulation, start } = await site();
    expect(await simulation.run(start().locker.oncePer(DAY_MS, "job", fail))).toMatchObject({
      ran: true,
      remembered: false,
    });
  });

  test(
    "a job stays done if its process is back just before its old lock expires",
    { tags: ["slow"] },
    async () => {
      const repeated = [];
      for (let outageMs = 8_000; outageMs <= 10_500; outageMs += 100) {
        const { start, call, script, cut } = await site();
        const client = start();
        await call(client, DAY_MS, () => cut(client.name, outageMs));
        if (await script(60_000, DAY_MS)) repeated.push(outageMs);
      }
      expect(repeated).toEqual([]);
    },
  );

  test("an extension that the servers execute late costs the next period nothing", async () => {
    const { simulation, start, call, script } = await site({ clockWindowMs: 0 });
    await call(start(), 60_000);
    await simulation.pass(10_000 - 100);
    for (const server of simulation.servers) server.pause();
    await simulation.pass(8_000);
    for (const server of simulation.servers) server.resume();
    expect([await script(53_000, 60_000), await script(60_000, 60_000)]).toEqual([false, true]);
  });

  test(
    "a process that is busy while it reads the schedule costs the next period nothing",
    { tags: ["slow"] },
    async () => {
      const skipped = [];
      for (let afterMs = 0; afterMs < 10; afterMs += 0.25) {
        const { simulation, start, call, script } = await site();
        const client = start();
        await script(0, 10_000);
        await simulation.pass(10_000);
        simulation.clock.at(simulation.clock.now() + afterMs, () => client.process.stop(2_000));
        await call(client, 10_000);
        await simulation.pass(3_000);
        client.crash();
        if (!(await script(20_100, 10_000))) skipped.push(afterMs);
      }
      expect(skipped).toEqual([]);
    },
  );

  test.runIf(nodes > 1)("a server that falls silent costs no period its run", async () => {
    const { simulation, start, call, script } = await site();
    const client = start();
    await script(0, 2_000);
    await simulation.pass(2_000);
    simulation.server("n3").pause();
    expect(await call(client, 2_000)).toBe(true);
    client.crash();
    expect(await script(4_000, 2_000)).toBe(true);
  });

  test("while its process lives, a finished job outlasts a data loss of each server in turn", async () => {
    const { simulation, start, call, script, restart } = await site();
    const client = start();
    await call(client, DAY_MS);
    for (let index = 0; index < nodes; index++) {
      restart(index);
      await simulation.pass(30_000);
    }
    client.crash();
    expect(await script(0.89 * DAY_MS, DAY_MS)).toBe(false);
  });

  test.each(nodes > 1 ? [0, 1, 2] : [])(
    "job and schedule outlast the data loss of server %d",
    async (index) => {
      const { script, restart } = await site();
      await script(0, DAY_MS);
      restart(index);
      const ran = [];
      for (const days of [0.001, 0.5, 1.5, 1.6, 2]) ran.push(await script(days * DAY_MS, DAY_MS));
      expect(ran).toEqual([false, false, true, false, true]);
    },
  );

  test("a forced release is final, although the job's process lives", async () => {
    const { simulation, start, call, script } = await site();
    await call(start(), DAY_MS);
    await simulation.run(start().locker.forceRelease("job"));
    expect(await script(60_000, DAY_MS)).toBe(true);
  });

  // With the short periods, the lease's own TTL would reach into the next period.
  describe.each([2_000, 10_000, DAY_MS])("with a period of %d ms", (periodMs) => {
    test.each([0.3, 0.7])(
      "a retry or a run that is %d periods late costs the next period nothing",
      async (late) => {
        const { script } = await site();
        await script(0, periodMs, fail);
        const ran = [];
        for (const at of [late, 0.85, 1, 2 + late, 2.85, 3]) ran.push(await script(at * periodMs, periodMs));
        expect(ran).toEqual([true, false, true, true, false, true]);
      },
    );
  });

  test("a job whose process died is repeated, and the next period has its run", async () => {
    const { simulation, start, script } = await site();
    const client = start();
    void client.locker.oncePer(DAY_MS, "job", () => client.crash());
    await simulation.pass(1_000);
    expect([await script(0.3 * DAY_MS, DAY_MS), await script(DAY_MS, DAY_MS)]).toEqual([true, true]);
  });

  test("twelve timers out of phase have one run a period", async () => {
    const { script } = await site();
    const runs = [];
    for (let tick = 0; tick < 6 * 12; tick++)
      if (await script((tick * HOUR_MS) / 12, HOUR_MS)) runs.push(tick);
    expect(runs).toEqual([0, 11, 23, 35, 47, 59, 71]);
  });

  test("one timer that is 8% early every time always runs", async () => {
    const { script } = await site();
    for (let tick = 0; tick < 6; tick++) expect(await script(0.92 * tick * HOUR_MS, HOUR_MS)).toBe(true);
  });

  test("a wide clock window leaves a short period a usable TTL", async () => {
    const { script } = await site({ clockWindowMs: 1_000 });
    const ran = [];
    for (const at of [0, 2_000, 5_000]) ran.push(await script(at, 5_000));
    expect(ran).toEqual([true, false, true]);
  });

  test("a job with a new period begins a new schedule", async () => {
    const { script } = await site();
    await script(0, HOUR_MS);
    const ran = [];
    for (const hours of [1.5, 3, 3.5]) ran.push(await script(hours * HOUR_MS, 2 * HOUR_MS));
    expect(ran).toEqual([true, false, true]);
  });
});
