/** What a run leaves behind for debugging: its output, and the command that repeats it. */
import { afterEach, expect, test, vi } from "vitest";

import { argumentsIn } from "../../../../lab/chaos/command/command-arguments.ts";
import { repeatCommand } from "../../../../lab/chaos/command/repeat-command.ts";
import { Output } from "../../../../lab/chaos/program/output.ts";

afterEach(() => void vi.unstubAllEnvs());

function keptOf(lines: number, isFault: (line: number) => boolean): number[] {
  const output = new Output();
  for (let line = 1; line <= lines; line++) {
    output.add("c1", line, "text");
    if (isFault(line)) output.mark();
  }
  return output.lines()["c1"]?.map(({ number }) => number) ?? [];
}

test("keeps a copy's first 50 and last 200 lines, and 20 on each side of a fault", () => {
  const range = (from: number, length: number) => Array.from({ length }, (_, index) => from + index);
  expect(keptOf(10_000, (line) => line === 5_000)).toEqual([
    ...range(1, 50),
    ...range(4_981, 40),
    ...range(9_801, 200),
  ]);
});

test("the kept output is bounded however many faults there are, and has the last line", () => {
  const kept = keptOf(100_000, (line) => line % 100 === 0);
  expect([kept.length < 1_000, kept.at(-1)]).toEqual([true, 100_000]);
});

test("the command that repeats an application's run has its variables, and no password", () => {
  vi.stubEnv("HOLDFAST_TTL_MS", "2000");
  vi.stubEnv("HOLDFAST_NODES", "redis://:hunter2@a:1,redis+sentinel://u:hun,ter@2@b:2/main");
  vi.stubEnv("HOLDFAST_SERVE_TOKEN", "hunter2");
  const flags = [
    "--env",
    "DB=postgres://u:hunter2@db/x",
    "--request",
    "/",
    "--header",
    "Authorization: hunter2",
  ];
  const command = repeatCommand(argumentsIn([...flags, "--", "node"]), "holdfast chaos");
  expect(command).toContain("HOLDFAST_NODES='redis://a:1,redis+sentinel://b:2/main'");
  expect(command).toMatch(/HOLDFAST_TTL_MS=2000 .*holdfast chaos .* --env 'DB=postgres:\/\/\*\*\*@db\/x'/);
  expect(command).not.toContain("hun");
});
