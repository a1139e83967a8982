/** The worker of docs/integrations.md#bullmq finishes every job, although each has only one attempt. */
import { Queue } from "bullmq";
import { test } from "vitest";

import { sleep } from "../../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { deployGuide, type Deployment, type Machine } from "../../harness/guide.ts";

const CUSTOMERS = 20;

async function deploy(servers = 1) {
  const jobs = await startCluster(1);
  const url = jobs.urls[0] ?? "";
  const queue = new Queue("charges", { connection: { url } });
  const paid: number[] = [];
  const added: number[] = [];
  const pay = async (machine: Machine, invoice: number) => {
    if (invoice < 0) throw new Error("no such invoice");
    await site.work(machine, String(invoice % CUSTOMERS));
    paid.push(invoice);
  };
  const options = { servers, stubs: { pay }, env: { QUEUE_URL: url } };
  const site: Deployment = await deployGuide("bullmq-worker.ts", options);
  return {
    site,
    queue,
    async add(count: number) {
      const invoices = Array.from({ length: count }, (_, index) => added.length + index);
      added.push(...invoices);
      const dataOf = (invoice: number) => ({ customer: invoice % CUSTOMERS, invoice });
      await queue.addBulk(invoices.map((invoice) => ({ name: "charge", data: dataOf(invoice) })));
    },
    /** What went wrong, once every job has ended. */
    async faults() {
      const ended = () => queue.getJobCountByTypes("completed", "failed");
      await site.until("every job has ended", async () => (await ended()) >= added.length);
      return {
        failed: (await queue.getFailed()).map(({ failedReason }) => failedReason),
        notPaidOnce: added.filter((invoice) => paid.filter((each) => each === invoice).length !== 1),
        overlaps: [...site.mostAtOnce].filter(([, most]) => most > 1),
      };
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([site[Symbol.asyncDispose](), queue.close()]);
      await jobs.stop();
    },
  };
}

const NONE = { failed: [], notPaidOnce: [], overlaps: [] };

test.concurrent("each job is done once through a killed worker and a restart", async ({ expect }) => {
  await using run = await deploy();
  const { site } = run;
  await run.add(100);
  site.start(3);
  await site.killHolder();
  await Promise.all([site.restartUnderHolder(), run.add(200)]);
  expect(await run.faults()).toEqual(NONE);
});

test.concurrent.for([1, 3])(
  "a long outage of %i lock servers uses up no job, and repeats none that lost its lease",
  async (servers, { expect }) => {
    await using run = await deploy(servers);
    const { site } = run;
    await run.add(300);
    const machines = site.start(2);
    const postponed = () => machines.flatMap(({ output }) => output.match(/^job \d+:/gm) ?? []).length;
    await site.duringWork(() =>
      site.restartServers(async () => {
        await site.until("calls fail", () => postponed() > 8);
        const [before, began] = [postponed(), performance.now()];
        await sleep(3_000);
        // Eight jobs run at a time, and each waits for a second.
        expect(postponed() - before).toBeLessThanOrEqual(8 * ((performance.now() - began) / 1_000 + 2));
      }),
    );
    expect(await run.faults()).toEqual(NONE);
  },
);

test.concurrent("SIGTERM lets a job finish, and an error of the work fails its job", async ({ expect }) => {
  await using run = await deploy();
  const { site, queue } = run;
  await run.add(40);
  site.start(2);
  const stopped = await site.duringWork((holder) => (holder.terminate(), sleep(500)));
  await site.until("the worker has exited", () => stopped.hasEnded);
  expect(await run.faults()).toEqual(NONE);
  const job = await queue.add("charge", { customer: 0, invoice: -1 });
  await site.until("the job has failed", () => job.isFailed());
});
