/** The objects that describe a node to users have only documented fields. */
import { expect, test } from "vitest";

import type { QuorumUnreachableError } from "../../../src/errors.ts";
import { Simulation } from "../../../lab/sim/index.ts";

async function withoutServer() {
  const simulation = new Simulation({ seed: "cause", nodes: 1 });
  simulation.server("n1").kill();
  const { locker } = simulation.start("a", { mode: "single" });
  await simulation.pass(3_000);
  return { simulation, locker };
}

test("nodes() does not show the internal cause", async () => {
  const { locker } = await withoutServer();
  expect(locker.nodes().map((state) => [state.state, Object.keys(state)])).toEqual([
    ["unreachable", ["node", "state", "detail"]],
  ]);
});

test("error.nodes does not show it, although the advice follows from it", async () => {
  const { simulation, locker } = await withoutServer();
  for (const call of [() => locker.acquire("k", { waitMs: 0 }), () => locker.ready({ timeoutMs: 0 })]) {
    const { nodes } = (await simulation.run(
      call().catch((error: unknown) => error),
    )) as QuorumUnreachableError;
    expect(nodes.map((node) => [node.cause !== undefined, Object.keys(node).includes("cause")])).toEqual([
      [true, false],
    ]);
  }
});
