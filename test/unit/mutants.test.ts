/** Every pattern of `npm run mutants` still matches its source, and a run has found each bug. */
import { existsSync, readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { isCurrent, readFindings } from "../mutants/found-by.ts";
import { MUTANTS } from "../mutants/mutants.ts";

test.each(MUTANTS)("the seeded bug still matches its source: $rule $name", ({ file, find, replace }) => {
  const source = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
  expect(source.split(find)).toHaveLength(2);
  expect(replace).not.toBe(find);
});

test("a run has found each seeded bug as it is now (if not, run npm run mutants -- --new)", () => {
  const findings = readFindings();
  expect(MUTANTS.filter((bug) => !isCurrent(bug, findings.get(bug.name))).map(({ name }) => name)).toEqual(
    [],
  );
  expect([...findings.keys()].toSorted()).toEqual(MUTANTS.map(({ name }) => name).toSorted());
  for (const { file } of findings.values()) expect(existsSync(`test/${file}.test.ts`), file).toBe(true);
});
