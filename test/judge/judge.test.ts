/** The second judge finds every doctored history, and refuses no sound one. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, test } from "vitest";

import { runSeed } from "../../lab/sim/swarm.ts";
import { DOCTORED, EXCUSED, KEPT, MORE_DOCTORED } from "./histories.ts";
import { PROGRESSING, STALLED } from "./probed-histories.ts";
import { askJudge } from "./ask-judge.ts";

describe("the independent checker on faulty histories", () => {
  test.each(Object.entries(DOCTORED))(
    "the independent checker detects a violation of %s",
    async (property, { history }) => {
      expect(await askJudge(history)).toContain(`${property} broken at`);
    },
  );

  test.each([...MORE_DOCTORED, ...STALLED])(
    "the independent checker rejects a history with %s",
    async (_, history, properties) => {
      expect(await askJudge(history)).toMatch(new RegExp(`(${properties.join("|")}) broken at`));
    },
  );
});

describe("the independent checker on valid histories", () => {
  test.each([...KEPT, ...PROGRESSING])(
    "the independent checker accepts a history with %s",
    async (_, history) => {
      expect(await askJudge(history)).toBe("");
    },
  );

  test.each(EXCUSED)("the independent checker reports no L2 or L4 violation if %s", async (_, history) => {
    const promised = { at: 0, type: "promised", promises: ["L2", "L4"] } as const;
    expect(await askJudge([promised, ...history])).toBe("");
  });

  const variants = ["strangers", "semaphores", "readers", "all kinds of work", "pace", "address"] as const;
  test.each(variants)(
    "the independent checker accepts a simulated run of the '%s' variant",
    async (variant) => {
      const { history } = await runSeed("7", [variant]);
      expect(await askJudge(history)).toBe("");
    },
  );
});

test("the independent checker imports neither the main checker nor any package", () => {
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
