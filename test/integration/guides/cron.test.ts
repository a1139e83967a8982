/** The programs of docs/jobs.md#with-node-cron-or-croner run no occurrence twice, and go on after a killed machine and a restart. */
import { test } from "vitest";

import { deployGuide, type Deployment, type Machine } from "../../harness/guide.ts";

async function throughFaults(site: Deployment, runs: readonly unknown[]): Promise<void> {
  const runsAgain = () => {
    const before = runs.length;
    return site.until("it has run three more times", () => runs.length >= before + 3);
  };
  site.start(3);
  await runsAgain();
  await site.killHolder();
  await runsAgain();
  await site.restartUnderHolder();
  await runsAgain();
}

test.concurrent.for([1, 3])("node-cron on %i servers", async (servers, { expect }) => {
  const runs: string[] = [];
  const atWork = new Set<{ readonly machine: Machine }>();
  let overlaps = 0;
  const report = async (machine: Machine, occurrence: string) => {
    runs.push(occurrence);
    // Without `noOverlap`, one machine's own runs may overlap.
    overlaps += [...atWork].filter((each) => each.machine !== machine && !each.machine.isKilled).length;
    const entry = { machine };
    atWork.add(entry);
    await site.work(machine);
    atWork.delete(entry);
  };
  const setup = "globalThis.makeReport = ({ date }) => report(date);";
  await using site: Deployment = await deployGuide("node-cron.ts", { servers, stubs: { report }, setup });
  await throughFaults(site, runs);
  expect([runs, overlaps]).toEqual([[...new Set(runs)], 0]);
});

test.concurrent.for([1, 3])("croner on %i servers", async (servers, { expect }) => {
  /** Fences are times in µs. */
  const runs: number[] = [];
  const report = (machine: Machine, fence: number) => {
    runs.push(fence);
    return site.work(machine);
  };
  const setup = "globalThis.makeReport = ({ fence }) => report(fence);";
  await using site: Deployment = await deployGuide("cron-once.ts", {
    servers,
    stubs: { report },
    setup,
  });
  await throughFaults(site, runs);
  expect(site.mostAtOnce.get("")).toBe(1);
  // A late run may be close to the next one, but no three fit into one period of 2 s.
  expect(runs.filter((fence, index) => fence - (runs[index - 2] ?? 0) < 1_700_000)).toEqual([]);
});
