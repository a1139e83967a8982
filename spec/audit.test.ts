/** The audit page says of every rule how it is checked, and claims no proof that the models lack. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import type { Model } from "./timing/terms.ts";

const read = (file: string) => readFileSync(new URL(`../${file}`, import.meta.url), "utf8");

/** A range names every rule in it. */
function rulesIn(text: string): string[] {
  return [...text.matchAll(/\b([A-Z])(\d+)(?:–\1(\d+))?\b/g)].flatMap(([, letter, first, last = first]) =>
    Array.from(
      { length: Number(last) - Number(first) + 1 },
      (_, index) => `${letter}${Number(first) + index}`,
    ),
  );
}

const [, section = ""] = /^## What is proved$(.*?)^## /ms.exec(read("spec/audit.md")) ?? [];
const ROWS = [...section.matchAll(/^\| ([A-Z]\d[^|]*)\|([^|]*)\|(.*)$/gm)].map(
  ([, rules = "", how = "", rest = ""]) => ({
    rules: rulesIn(rules),
    how: how.trim(),
    models: [...rest.matchAll(/`([\w-]+)`/g)].map(([, model = ""]) => model),
  }),
);

test("the table has each rule of the specification once", () => {
  const [, rules = ""] = read("spec/algorithm.md").split(/^## Rules$/m);
  const defined = [...rules.matchAll(/^<a id="\w+"><\/a>\*\*(\w+)\.\*\*/gm)].map(([, rule = ""]) => rule);
  expect(defined).toContain("N1");
  expect(ROWS.flatMap((row) => row.rules).toSorted()).toEqual(defined.toSorted());
  expect(new Set(ROWS.map(({ how }) => how))).toEqual(new Set(["Proved", "Within bounds", "Only simulated"]));
});

test.each(ROWS.filter(({ how }) => how === "Proved"))(
  "$rules have claims in $models",
  async ({ rules, models }) => {
    const modules = await Promise.all(
      models.map((model) => import(`./timing/${model}.ts`) as Promise<Record<string, Partial<Model>>>),
    );
    const claims = modules.flatMap((module) => Object.values(module)).flatMap((each) => each.claims ?? []);
    const titles = claims.map(({ title }) => title.replace(/:.*/s, ""));
    expect(titles.flatMap(rulesIn)).toEqual(expect.arrayContaining(rules));
  },
);
