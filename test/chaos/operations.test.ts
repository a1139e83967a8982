/** `holdfast chaos --operations` on real servers. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { OPERATIONS } from "../../lab/chaos/operations/operations.ts";
import { operationTrials } from "../../lab/chaos/operations/trials.ts";
import type { ScenarioRecord } from "../../lab/chaos/results/record.ts";
import { SENTINEL_PERMISSIONS, SERVER_PERMISSIONS } from "../../lab/chaos/servers/users.ts";
import { runCli } from "../harness/cli.ts";
import { MISSING_MS, Verdicts } from "./verdicts.ts";

const page = (name: string) =>
  readFileSync(new URL(`../../${name}.md`, import.meta.url), "utf8").replaceAll(/\s+/g, " ");

async function run(...args: string[]) {
  const { folder, remove } = makeScratch("operations");
  try {
    const ended = await runCli(["chaos", "--operations", "--seed", "1", "--out", folder, ...args]);
    const summary = readFileSync(`${folder}/summary.json`, "utf8");
    return { ...ended, records: (JSON.parse(summary) as { scenarios: ScenarioRecord[] }).scenarios };
  } finally {
    remove();
  }
}

test("the restricted users have the permissions that the manual lists", () => {
  expect(page("docs/operations")).toContain(`-@all ${SERVER_PERMISSIONS} \`\`\``);
  expect(page("docs/servers")).toContain(`\`${SENTINEL_PERMISSIONS}\``);
});

test("the manual has the cost and the description of every operation", () => {
  for (const { name } of OPERATIONS) {
    expect(page("benchmarks/results")).toMatch(new RegExp(`\\| ${name} \\| [\\d.]+ s`));
    expect(page("benchmarks/results")).toContain(`| \`${name}\` |`);
  }
});

test.for([
  ["restart", ["restart/strict", "restart/trust", "restart/redlock", "restart/redis-semaphore"]],
  ["restart,maxclients,trust", ["restart/trust", "maxclients/trust"]],
  ["restart/strict,maxclients/redlock", ["restart/strict", "maxclients/redlock"]],
] as const)("--only %s selects %j", ([only, names]) => {
  expect(operationTrials(only.split(","), "1").map(({ name }) => name)).toEqual(names);
});

test.for([
  [["--only", "restrat"], 'there is no operation or lock "restrat"'],
  [["--simulated"], "--operations has no effect with --simulated"],
] as const)("%j is refused", async ([args, words]) => {
  const { code, err } = await runCli(["chaos", "--operations", ...args]);
  expect({ code, err }).toEqual({ code: 2, err: expect.stringContaining(words) as string });
});

const ROWS: Readonly<Record<string, RegExp>> = {
  ...Object.fromEntries(
    ["planned-failover", "moving-address", "restart", "sentinels-replaced", "idle-dropped"].map((name) => [
      `${name}/strict`,
      new RegExp(`\\| ${name} +\\| strict +\\| 0 +\\| \\d+ +\\| 0 +\\| [\\d.]+ s`),
    ]),
  ),
  "moving-address/redis-semaphore": /\| redis-semaphore +\| \d+ +\| \d+ +\| [\d. s]+\| [\d.]+ s +\|/,
};

test(
  "operations cost strict no call, and the table has another library beside it",
  { timeout: MISSING_MS },
  async () => {
    const verdicts = new Verdicts();
    const together = await run("--only", Object.keys(ROWS).join());
    expect(together.code).toBe(together.records.every(({ verdict }) => verdict === "not judged") ? 1 : 0);
    for (const [name, row] of Object.entries(ROWS)) {
      const runs = [together];
      await verdicts.play([name], async () => {
        const { out, records } = runs.pop() ?? (await run("--only", name));
        const record = records.find((each) => each.name === name);
        if (record?.verdict === "not judged") return record.reasons[0];
        const figures = record?.isStalled ? out.replaceAll("?", " ") : out;
        expect([record?.reasons, figures]).toEqual([[], expect.stringMatching(row)]);
        return undefined;
      });
    }
    expect(await verdicts.missing()).toEqual({});
  },
);
