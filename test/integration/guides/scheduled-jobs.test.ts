/** The nightly job of docs/jobs.md#a-nightly-job is done once. The test plays the night's ticks. */
import { test } from "vitest";

import { deployGuide, type Deployment, type Machine } from "../../harness/guide.ts";

async function deploy(servers: number, failures = 0) {
  const counts = { begun: 0, done: 0 };
  const makeReport = async (machine: Machine) => {
    if (++counts.begun <= failures) throw new Error("the database is away");
    await site.work(machine);
    counts.done++;
  };
  const site: Deployment = await deployGuide("nightly-job.ts", { servers, stubs: { makeReport } });
  const tick = () => Promise.allSettled(site.machines.map((machine) => machine.run("job.trigger()")));
  const votes = async (machine: Machine) =>
    (await machine.run("locker.ready().then(() => 1, () => 0)")) === 1;
  return {
    site,
    counts,
    tick,
    /** A tick on machines that have a quorum, so that only the job's own lock can stop them. */
    async tickWhenReady() {
      await site.until(
        "all are ready",
        async () => !(await Promise.all(site.machines.map(votes))).includes(false),
      );
      await tick();
    },
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose](),
  };
}

test.concurrent.for([1, 3])(
  "on %i servers, it survives a failure, a killed holder and restarts",
  async (servers, { expect }) => {
    await using run = await deploy(servers, 1);
    const { site, counts } = run;
    site.start(1);
    await run.tickWhenReady();
    site.start(3);
    await Promise.all([site.killHolder(), run.tickWhenReady()]);
    expect(counts).toEqual({ begun: 2, done: 0 });

    await Promise.all([
      site.restartUnderHolder(),
      site.until("it is done", () => run.tick().then(() => counts.done > 0)),
    ]);
    await run.tickWhenReady();
    expect(counts).toEqual({ begun: 3, done: 1 });

    await site.restartServers();
    site.start(1);
    await run.tickWhenReady();
    expect([counts, site.mostAtOnce.get("")]).toEqual([{ begun: 3, done: 1 }, 1]);
  },
);

test.concurrent.for(["terminate", "kill"] as const)(
  "a deploy that must %s all processes repeats nothing",
  async (end, { expect }) => {
    await using run = await deploy(1);
    const { site, counts } = run;
    const old = site.start(2);
    await run.tickWhenReady();
    for (const machine of old) await machine[end]();
    await site.until("they have ended", () => old.every(({ hasEnded }) => hasEnded));
    const [next] = site.start(2);
    await run.tickWhenReady();
    expect(counts).toEqual({ begun: 1, done: 1 });
    expect(await next?.run('locker.inspect("report").then((lock) => lock.remainingMs)')).toBeCloseTo(
      0.9 * 86_400_000,
      -6,
    );
  },
);
