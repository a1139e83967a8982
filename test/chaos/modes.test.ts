/** `holdfast chaos --modes` on real servers. */
import { mkdirSync, readFileSync, realpathSync, symlinkSync, unlinkSync } from "node:fs";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import type { Row } from "../../lab/chaos/modes/answer.ts";
import { MODE_FAULTS } from "../../lab/chaos/modes/faults.ts";
import type { ScenarioRecord } from "../../lab/chaos/results/record.ts";
import { chaos, project, read, removeProjects } from "./project.ts";
import { MISSING_MS, Verdicts } from "./verdicts.ts";

afterAll(removeProjects);

const written = (folder: string, name: string) => readFileSync(join(folder, "reports/chaos", name), "utf8");

test(
  "every fault runs on one server and on three, with the TTL and wait of the user's config",
  { timeout: MISSING_MS },
  async () => {
    const folder = project({ "holdfast.json": '{ "ttlMs": 4000, "waitMs": 500 }' });
    const verdicts = new Verdicts();
    for (const { name } of MODE_FAULTS)
      await verdicts.play([name], async () => {
        const args = `--modes --config holdfast.json --only ${name},single,quorum,redlock`;
        const { code, said } = await chaos(folder, args, { HOLDFAST_TTL_MS: "" });
        const { scenarios } = JSON.parse(written(folder, "summary.json")) as { scenarios: ScenarioRecord[] };
        const unjudged = scenarios.find(({ verdict }) => verdict === "not judged");
        if (unjudged !== undefined) return unjudged.reasons[0];
        expect([code, said]).toEqual([0, expect.stringContaining("ttlMs 4.0 s (yours)")]);
        expect(scenarios.map(({ measured }) => Number(measured?.["calls"]) > 0)).toEqual([
          true,
          true,
          true,
          true,
        ]);
        expect(written(folder, "calls.svg")).toContain("redlock on 3");
        // Its quarantine outlasts the user's wait, but not the default wait. The job reclaims its lock (C6).
        const emptied = scenarios.filter((each) => each.name === "empty-restart/single");
        for (const { measured = {}, isStalled } of emptied) {
          expect(Number(measured["failed calls"])).toBeGreaterThan(0);
          if (isStalled !== true) expect(measured["lost leases"]).toBe(0);
        }
        return undefined;
      });
    expect(await verdicts.missing()).toEqual({});
  },
);

test("redlock 4 takes part, and learns from an extension that its lock is gone", async () => {
  const folder = project({});
  const modules = join(folder, "node_modules");
  const ours = realpathSync(modules);
  unlinkSync(modules);
  mkdirSync(modules);
  symlinkSync(join(ours, "redlock4"), join(modules, "redlock"));
  symlinkSync(join(ours, "ioredis"), join(modules, "ioredis"));
  const { said } = await chaos(folder, "--modes --only empty-restart,redlock", { HOLDFAST_TTL_MS: "4000" });
  expect(said).toContain("Not installed, so not compared: redis-semaphore.");
  const { modes } = JSON.parse(written(folder, "summary.json")) as { modes: { locks: Row[] } };
  expect(modes.locks.map(({ library }) => library)).toEqual(["redlock 4", "redlock 4"]);
  expect(modes.locks[0]?.lostLeases).toBeGreaterThan(0);
});

test("without a server program, it says so, and favors no mode", async () => {
  const folder = project({});
  const { code, said } = await chaos(folder, "--modes", { HOLDFAST_REDIS_SERVER: join(folder, "nothing") });
  expect([code, said]).toEqual([1, expect.stringMatching(/there are no figures.*no such file/)]);
});

test("the output, the report and the summary say that a scenario's guard is not the library's", async () => {
  const scenario = {
    name: "mine",
    title: "Mine.",
    locker: { mode: "single", restartGuard: "trust" },
    work: { kind: "mutex" },
    steps: [],
    expect: {},
  };
  const folder = project({ "mine.json": JSON.stringify([scenario]) });
  const { said } = await chaos(folder, "--scenarios mine.json --simulated");
  for (const text of [said, written(folder, "report.html"), written(folder, "summary.json")])
    expect(text).toContain("Caution, mine: tested with restartGuard");
});

test("the manual describes each fault as the command does", () => {
  const page = read("benchmarks/results.md").replaceAll(/ +/g, " ");
  for (const { name, title } of MODE_FAULTS) expect(page).toContain(`| \`${name}\` | ${title} |`);
});
