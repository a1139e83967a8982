/** Every pattern of `npm run mutants` still matches its source. Running the mutants takes half an hour and is not done here. */
import { existsSync, readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { MUTANTS } from "../mutants/mutants.ts";

test.each(MUTANTS)("the seeded bug still matches its source: $rule $name", ({ file, find, replace }) => {
  const source = readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
  expect(source.split(find)).toHaveLength(2);
  expect(replace).not.toBe(find);
});

test("found-by.json names an existing test for every seeded bug (add new ones with npm run mutants -- --new)", () => {
  const record = JSON.parse(readFileSync(new URL("../mutants/found-by.json", import.meta.url), "utf8"));
  expect(Object.keys(record).toSorted()).toEqual(MUTANTS.map(({ name }) => name).toSorted());
  for (const file of Object.values<string>(record))
    expect(existsSync(new URL(`../${file}.test.ts`, import.meta.url)), file).toBe(true);
});
