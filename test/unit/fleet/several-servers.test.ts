/** What the quarantine warning promises where one name has led to several servers. */
import { expect, test } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";

/** The first call of a locker whose one name has led to these servers in turn. */
async function warningAfter(...turns: string[]): Promise<string | undefined> {
  const simulation = new Simulation({ seed: "turns", nodes: 2 });
  const warnings = new Map<string, string>();
  simulation.warn = (code, message) => void warnings.set(code, message);
  const client = simulation.start("a", { knows: ["n1"], ttlMs: 60_000 });
  await simulation.pass(1_000);
  for (const server of turns) {
    client.redirect("n1", server);
    await simulation.pass(1_000);
  }
  await simulation.run(client.locker.attempt("k"));
  return warnings.get("HOLDFAST_QUARANTINE");
}

test("after one move, the warning says that locks return", async () => {
  expect(await warningAfter("n2")).toContain("return by themselves");
});

test("after several turns, it says to list each server instead", async () => {
  const warning = await warningAfter("n2", "n1", "n2");
  expect(warning).toMatch(/several servers.*list each server/);
  expect(warning).not.toContain("return by themselves");
});
