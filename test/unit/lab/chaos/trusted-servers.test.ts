/** Whose overlap a scenario with trusted servers excuses. */
import { expect, test } from "vitest";

import { withGuardsOf } from "../../../../lab/chaos/run/steps.ts";
import { NODE_SCENARIOS } from "../../../../lab/chaos/scenarios/nodes.ts";

const scenario = NODE_SCENARIOS.find(({ name }) => name === "single-node-restart-trusted")!;
const using = (guard: string) => ({ library: "holdfast", ttlsMs: [], restartGuards: [guard] }) as const;

test("a restart may give two holders to the built-in load and to a program that trusts its server, but not to one with the guard", () => {
  const excuses = [undefined, using("trust"), using("strict")].map(
    (used) => withGuardsOf(used, scenario).expect.breaks !== undefined,
  );
  expect(excuses).toEqual([true, true, false]);
});
