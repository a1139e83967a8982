/** Today's code opens the files of every release. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

import { describe, expect, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { check, CHECKERS, type Property } from "../../lab/history/checkers.ts";
import { type History, leasesOf } from "../../lab/history/history.ts";
import { loadConfig } from "../../src/index.ts";
import { runCli } from "../harness/cli.ts";
import { askJudge } from "../judge/ask-judge.ts";
import { pathOf, VERSIONS } from "./versions.ts";

describe.concurrent.each(VERSIONS)("the files of %s", (version) => {
  test("a config file with every option loads unchanged, except for the two that are gone", ({
    onTestFinished,
  }) => {
    const config = JSON.parse(readFileSync(pathOf(version, "config.json"), "utf8")) as Record<
      string,
      unknown
    >;
    const scratch = makeScratch("config");
    onTestFinished(() => scratch.remove());
    const file = join(scratch.folder, "config.json");
    const load = () => {
      writeFileSync(file, JSON.stringify(config));
      return loadConfig({ file, env: {} });
    };
    for (const gone of ["fenceTtlMs", "staleAfterMs"]) {
      expect(load).toThrow(gone);
      Reflect.deleteProperty(config, gone);
    }
    expect(load()).toEqual(config);
  });

  test.each(["sim", "chaos"])("both checkers accept a history of holdfast %s", async (command) => {
    const lines = gunzipSync(readFileSync(pathOf(version, `${command}.jsonl.gz`))).toString();
    const history: History = lines
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as History[number]);
    expect(leasesOf(history)).toHaveLength(history.filter(({ type }) => type === "acquired").length);
    expect(leasesOf(history)).not.toEqual([]);
    // S8 needs each node's votes on extensions, which a run on real servers doesn't record.
    const properties = Object.keys(CHECKERS).filter((each) => command === "sim" || each !== "S8");
    expect(check(history, properties as Property[])).toEqual([]);
    expect(await askJudge(history)).toBe("");
  });

  test("holdfast chaos --compare shows a summary's scenarios, or says that it has only totals", async () => {
    const file = pathOf(version, "summary.json");
    const { code, out, err } = await runCli(["chaos", "--compare", file, file]);
    if ("scenarios" in JSON.parse(readFileSync(file, "utf8")))
      expect([code, out]).toEqual([0, expect.stringMatching(/^flushed +passed +\d[\d,.]* +\d[\d,.]*$/m)]);
    else expect([code, err]).toEqual([2, expect.stringMatching(/has\s+no\s+list\s+of\s+scenarios/)]);
  });
});
