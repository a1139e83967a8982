import { expect, onTestFinished, test, vi } from "vitest";

const SWARM = "../../../../lab/sim/swarm.ts";

test.each([
  [0, []],
  [1, [{ property: "S1", at: 5, detail: "two holders" }]],
])("a replay with --jsonl exits with %i if the violations are %j", async (code, violations) => {
  vi.resetModules();
  vi.doMock(SWARM, () => ({ runSeed: () => Promise.resolve({ history: [], violations }) }));
  onTestFinished(() => {
    vi.doUnmock(SWARM);
    vi.resetModules();
  });
  const { simCommand } = await import("../../../../lab/sim/command.ts");
  const output = { line: () => {}, error: () => {}, name: "sim" };
  expect(await simCommand(["--seed", "1", "--jsonl"], output)).toBe(code);
});
