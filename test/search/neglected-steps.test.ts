/** The simulation judges the schedule too: a server that needs asking must have a next step. */
import { expect, test, vi } from "vitest";

import { RedisNode } from "../../src/fleet/redis-node.ts";
import { Schedule } from "../../src/fleet/schedule/schedule.ts";
import { runSeed } from "../../lab/sim/swarm.ts";

test("a random run fails if a refused mandate is never asked for again", async () => {
  const warning = vi.spyOn(process, "emitWarning").mockReturnValue();
  const [plan, stepFacts] = [
    Reflect.get(Schedule.prototype, "plan"),
    Reflect.get(RedisNode.prototype, "stepFacts"),
  ];
  let isPlanning = false;
  const planning = vi.spyOn(Schedule.prototype, "plan").mockImplementation(function (this: Schedule) {
    isPlanning = true;
    plan.call(this);
    isPlanning = false;
  });
  const bug = vi.spyOn(RedisNode.prototype, "stepFacts").mockImplementation(function (this: RedisNode) {
    return { ...stepFacts.call(this), ...(isPlanning && { mandate: "none" }) };
  });
  let details: string[] = [];
  for (let seed = 1; seed <= 10 && details.length === 0; seed++) {
    const { violations } = await runSeed(String(seed), ["sentinel", "worst failovers"]);
    details = violations.map(({ detail }) => detail);
  }
  for (const spy of [warning, planning, bug]) spy.mockRestore();
  expect(details).toContainEqual(expect.stringContaining("has no next mandate"));
});
