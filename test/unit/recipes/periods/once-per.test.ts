/** `oncePer` runs a job once per period across processes, whatever their clocks show. */
import { expect, test } from "vitest";

import { maxHoldMsOf } from "../../../../src/recipes/periods/once-per.ts";
import { createTestLocker } from "../../../../src/integrations/testing/index.ts";
import { client, reasonOf, TTL_MS, type World, world } from "../../../scripted/support/sim-world.ts";

const PERIOD_MS = 12_000;

/** Every client calls in every period, at its own offset. Returns which client ran the job, and when. */
async function runsOf(
  here: World,
  lateMs: readonly number[],
  periods: number,
): Promise<{ by: number; at: number }[]> {
  const runs: { by: number; at: number }[] = [];
  const began = here.now();
  const calls = here.clients.map(async ({ locker, process }, by) => {
    await process.sleep(lateMs[by] ?? 0);
    for (let turn = 1; turn <= periods; turn++) {
      await locker.oncePer(PERIOD_MS, "job", () => void runs.push({ by, at: here.now() - began }));
      await process.sleep(began + turn * PERIOD_MS + (lateMs[by] ?? 0) - here.now());
    }
  });
  await here.simulation.run(Promise.all(calls));
  return runs;
}

test.each([
  ["five seconds", [5_000, 0, 20]],
  ["large parts of the period", [0, 4_000, 9_000]],
])("oncePer() runs the job once per period if the callers are offset by %s", async (_, lateMs) => {
  const here = await world("a b c", {}, 1);
  const runs = await runsOf(here, lateMs, 6);
  expect(runs.length).toBe(6);
  for (const [index, { at }] of runs.slice(1).entries())
    expect(at - (runs[index]?.at ?? Infinity)).toBeGreaterThanOrEqual(0.9 * PERIOD_MS - 1);
});

test("oncePer() reports whether this caller ran the job, and its result", async () => {
  const here = await world("a b", {}, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  expect(await here.simulation.run(a.oncePer("hour", "job", ({ key }) => key))).toEqual({
    ran: true,
    value: "job",
  });
  expect(await here.simulation.run(b.oncePer("hour", "job", () => 1))).toEqual({ ran: false });
  expect(a.leases()).toEqual([]);
});

test("if a process crashes during the job, another runs it in the next period", async () => {
  const here = await world("a b", {}, 3);
  const [a, b] = [client(here, 0), client(here, 1)];
  void reasonOf(a.locker.oncePer(10_000, "job", () => a.process.sleep(1_000_000)));
  await here.simulation.pass(3_000);
  a.crash();
  expect(await here.simulation.run(b.locker.oncePer(10_000, "job", () => 1))).toEqual({ ran: false });
  await here.simulation.pass(7_000);
  expect(await here.simulation.run(b.locker.oncePer(10_000, "job", () => 1))).toEqual({
    ran: true,
    value: 1,
  });
});

test("after close(), a finished job leaves no timer behind", async () => {
  const here = await world("a", {}, 3);
  const { locker } = client(here, 0);
  for (const period of ["day", 1_000] as const)
    await here.simulation.run(locker.oncePer(period, `${period}`, () => 1));
  await here.simulation.run(locker.close());
  await here.simulation.pass(TTL_MS);
  expect(here.simulation.clock.pending).toBe(0);
});

test("a job that throws counts as run, unless it releases with done: false", async () => {
  const here = await world("a", {}, 3);
  const { locker } = client(here, 0);
  const failing = (done: boolean | undefined) =>
    locker.oncePer("minute", "job", async (lease) => {
      if (done === false) await lease.release({ done });
      throw new Error("no paper");
    });
  await expect(here.simulation.run(failing(false))).rejects.toThrow(/released|no paper/);
  await expect(here.simulation.run(failing(undefined))).rejects.toThrow("no paper");
  expect(await here.simulation.run(locker.oncePer("minute", "job", () => 1))).toEqual({ ran: false });
});

test("oncePer() waits out a short outage, and rejects during a long outage", async () => {
  const here = await world("a b", {}, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  for (const server of here.simulation.servers) server.pause();
  const patient = a.oncePer("minute", "job", () => 1);
  await here.simulation.pass(1_000);
  for (const server of here.simulation.servers) server.resume();
  expect(await here.simulation.run(patient)).toEqual({ ran: true, value: 1 });
  for (const server of here.simulation.servers) server.pause();
  await expect(here.simulation.run(b.oncePer("minute", "job", () => 1))).rejects.toThrow(
    "QUORUM_UNREACHABLE",
  );
});

test("another process can run a hung job after maxHoldMs", async () => {
  const here = await world("a b", {}, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const again = () => here.simulation.run(b.oncePer("minute", "job", () => 1));
  void reasonOf(a.oncePer("minute", "job", { maxHoldMs: 100_000 }, () => new Promise(() => {})));
  await here.simulation.pass(95_000);
  expect(await again()).toEqual({ ran: false });
  await here.simulation.pass(5_000);
  expect(await again()).toEqual({ ran: true, value: 1 });
});

test("without maxHoldMs, a job may take ten periods, and at least a day", () => {
  expect([60_000, 86_400_000].map((periodMs) => maxHoldMsOf({}, periodMs))).toEqual([
    86_400_000, 864_000_000,
  ]);
});

test("a maxHoldMs below the period doesn't let a finished job run again early", async () => {
  const here = await world("a b", {}, 3);
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  await here.simulation.run(a.oncePer("minute", "job", { maxHoldMs: 10_000 }, () => 1));
  await here.simulation.pass(50_000);
  expect(await here.simulation.run(b.oncePer("minute", "job", () => 1))).toEqual({ ran: false });
});

test("rejects an invalid period, job or option", async () => {
  const { locker } = client(await world("a", {}, 3), 0);
  for (const period of [999, Infinity, "week", undefined])
    await expect(locker.oncePer(period as never, "job", () => 1)).rejects.toThrow(/period must be "minute"/);
  await expect(locker.oncePer("day", "job", undefined as never)).rejects.toThrow("job must be a function");
  for (const [options, error] of [
    [{ maxHoldMs: 0 }, "maxHoldMs must be a number of at least 1, got 0"],
    [{ maxHoldMS: 5 }, "unknown option"],
  ] as const)
    await expect(locker.oncePer("day", "job", options as never, () => 1)).rejects.toThrow(error);
});

test("an aborted call starts no job, and leaves the period to the next caller", async () => {
  await using locker = createTestLocker();
  const stop = new AbortController();
  const call = locker.oncePer("hour", "report", { signal: stop.signal }, () => expect.unreachable());
  stop.abort(new Error("too late"));
  await expect(call).rejects.toThrow("too late");
  await locker.whenFree("report", { waitMs: Infinity });
  expect(await locker.oncePer("hour", "report", () => 1)).toEqual({ ran: true, value: 1 });
});

test("nextPeriod() lets a test run one job again, or all", async () => {
  await using locker = createTestLocker({ keyPrefix: "app:" });
  const tenant = locker.workspace("acme");
  const ran = async () => [
    (await locker.oncePer("day", "report", () => {})).ran,
    (await tenant.oncePer("hour", "report", () => {})).ran,
  ];
  expect([await ran(), await ran()]).toEqual([
    [true, true],
    [false, false],
  ]);
  await locker.nextPeriod("report");
  expect(await ran()).toEqual([true, false]);
  await locker.nextPeriod();
  expect([await ran(), await ran()]).toEqual([
    [true, true],
    [false, false],
  ]);
  await expect(locker.nextPeriod("reprot")).rejects.toThrow('oncePer call of this locker, got "reprot"');
});

test("nextPeriod() frees neither a running job nor a rival's key", async () => {
  await using locker = createTestLocker();
  const again = async () => (await locker.oncePer("day", "report", () => {})).ran;
  const during = await locker.oncePer("day", "report", () => locker.nextPeriod().then(again));
  expect([during, await again()]).toEqual([{ ran: true, value: false }, true]);
  await locker.nextPeriod();
  await locker.hold("report");
  await locker.nextPeriod();
  expect(await again()).toBe(false);
});

test("list() shows a finished job's lock but not its schedule, and forceRelease() lets the job run again", async () => {
  await using locker = createTestLocker();
  await locker.oncePer("day", "report", () => {});
  expect((await locker.list()).map(({ key }) => key)).toEqual(["report"]);
  await locker.forceRelease("report");
  expect((await locker.oncePer("day", "report", () => {})).ran).toBe(true);
});
