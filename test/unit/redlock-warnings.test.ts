import { expect, test, vi } from "vitest";

import { QuorumUnreachableError } from "../../src/errors.ts";
import { warnOfRejectedServers } from "../../src/integrations/redlock/warnings.ts";

test("holdfast/redlock warns once for each reason why a server that replies has no vote", () => {
  const emit = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const failWith = (...reasons: string[]) => {
    const report = { node: "n", verdict: "faulted", latencyMs: undefined } as const;
    const nodes = reasons.map((reason) => ({ ...report, reason, detail: `is ${reason}` }));
    warnOfRejectedServers(new QuorumUnreachableError("no lock", 2, nodes));
    return emit.mock.calls.length;
  };
  const counts = [["timeout"], ["not-admitted", "clock"], ["clock"], ["excluded"], ["excluded"]].map(
    (reasons) => failWith(...reasons),
  );
  emit.mockRestore();
  expect(counts).toEqual([0, 1, 1, 2, 2]);
});
