/** Every pattern of `npm run mutants` still matches its source. Running the mutants takes half an hour and is not done here. */
import { existsSync, readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { MUTANTS } from "../mutants/mutants.ts";

test.each(MUTANTS)("$rule $name", ({ file, find, replace }) => {
  const source = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
  expect(source.split(find)).toHaveLength(2);
  expect(replace).not.toBe(find);
});

test("each was found by a test that is still there; npm run mutants -- --new tries those that have no record", () => {
  const page = readFileSync(new URL("../chaos/README.md", import.meta.url), "utf8");
  const [, table = ""] = page.split(/<!-- \/?mutants -->/);
  const rows = [...table.matchAll(/^\| ([\w-]+) +\| (.*?) +\| (\w+\/[\w/-]+) +\| `npm .+` +\|$/gm)];
  expect(rows.map(([, rule, name]) => `${rule} ${name}`)).toEqual(
    MUTANTS.map(({ rule, name }) => `${rule} ${name}`),
  );
  for (const [, , , test] of rows)
    expect(existsSync(new URL(`../${test}.test.ts`, import.meta.url)), test).toBe(true);
});
