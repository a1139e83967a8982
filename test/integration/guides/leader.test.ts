/** The program of the guide to leader election, through a database outage, a killed leader, a restart and a deploy. */
import { expect, test } from "vitest";

import { deployGuide, type Deployment, type Machine } from "../../harness/guide.ts";
import { isAscending, overlapsIn } from "./calls.ts";

test("there is a leader again after every fault, and never two", async () => {
  const terms: number[] = [];
  const failed = new Set<Machine>();
  let isDatabaseDown = false;
  const doDueWork = (machine: Machine, term: number) => {
    terms.push(term);
    if (!isDatabaseDown) return site.work(machine);
    failed.add(machine);
    throw new Error("the database is away");
  };
  await using site: Deployment = await deployGuide("guides/leader.ts", { stubs: { doDueWork } });
  const machines = site.start(3);
  const nextLeader = () => site.duringWork(async () => {});
  await nextLeader();

  isDatabaseDown = true;
  await site.until("every process has led and failed", () => failed.size === machines.length);
  isDatabaseDown = false;
  await site.killHolder();
  await site.restartUnderHolder();
  const leaving = await nextLeader();
  leaving.terminate();
  await site.until("the leader has exited", () => leaving.hasEnded);

  expect([await nextLeader()]).toEqual(site.machines);
  expect([overlapsIn(site), isAscending(terms)]).toEqual([[], true]);
  for (const { output } of machines) expect(output).toContain("the database is away");
});
