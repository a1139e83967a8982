/** The second judge finds every doctored history, and refuses no sound one. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, test } from "vitest";

import { runSeed } from "../../src/lab/sim/swarm.ts";
import { DOCTORED, EXCUSED, KEPT, MORE_DOCTORED } from "../unit/lab/history/histories.ts";
import { askJudge } from "./ask-judge.ts";

describe("a doctored history is refused", () => {
  test.each(Object.entries(DOCTORED))("%s", async (property, { history }) => {
    expect(await askJudge(history)).toContain(`${property} broken at`);
  });

  test.each(MORE_DOCTORED)("%s", async (_, history, properties) => {
    expect(await askJudge(history)).toMatch(new RegExp(`(${properties.join("|")}) broken at`));
  });
});

describe("a sound history is not refused", () => {
  test.each(KEPT)("%s", async (_, history) => {
    expect(await askJudge(history)).toBe("");
  });

  test.each(EXCUSED)("L2 and L4 ask nothing where %s", async (_, history) => {
    const promised = { at: 0, type: "promised", promises: ["L2", "L4"] } as const;
    expect(await askJudge([promised, ...history])).toBe("");
  });

  const variants = ["strangers", "semaphores", "readers", "all kinds of work", "pace"] as const;
  test.each(variants)("a simulated run with %s", async (variant) => {
    const { history } = await runSeed("7", [variant]);
    expect(await askJudge(history)).toBe("");
  });
});

test("the second judge has no code of the first one, nor of a package", () => {
  const folder = import.meta.dirname;
  const programs = readdirSync(folder).filter((name) => name.endsWith(".mjs"));
  const imports = programs.flatMap((name) =>
    [
      ...readFileSync(join(folder, name), "utf8").matchAll(
        /^(?:import|\}).* from "(.+)";$|import\("(.+?)"\)/gm,
      ),
    ].map(([, from, type]) => from ?? type),
  );
  expect(imports).toContain("./verdict.mjs");
  expect(imports.filter((from) => !/^(node:|\.\/[a-z-]+\.mjs$)/.test(from ?? ""))).toEqual([]);
});
