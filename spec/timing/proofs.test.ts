/** Z3 proves each claim, and refutes it as soon as one of its facts or one comparison in the source is weakened. */
import { describe, expect, test } from "vitest";

import { ALL_DEFINITIONS, CLAIMS, counterexampleOf, isRefuted, MODELS, negationOf } from "./models.ts";

describe.each(MODELS.map((model) => [model.title, model] as const))("%s", (_, { claims }) => {
  describe.each(claims.map((claim) => [claim.title, claim] as const))("%s", (_, claim) => {
    test("is proved", async () => {
      expect(await counterexampleOf(claim), "a counterexample").toBeUndefined();
    });

    test("has facts that don't contradict each other", async () => {
      expect(await isRefuted({ ...claim, proves: "false" })).toBe(true);
    });

    test.each(Object.keys(claim.given))("fails without: %s", async (fact) => {
      expect(await isRefuted({ ...claim, given: { ...claim.given, [fact]: "true" } })).toBe(true);
    });
  });
});

test("for each comparison that the models take from the source, a claim fails if it may have either result", async () => {
  const needless = new Set<string>();
  const needed = new Set<string>();
  for (const claim of CLAIMS)
    for (const weakened of negationOf(claim).conditions)
      if (!needed.has(weakened)) ((await isRefuted(claim, { weakened })) ? needed : needless).add(weakened);
  expect([...needless].filter((condition) => !needed.has(condition))).toEqual([]);
  expect([...needed].filter((condition) => condition.includes(".lua:"))).not.toEqual([]);
});

test("no two definitions have the same name", () => {
  const names = ALL_DEFINITIONS.flatMap((each) => Object.keys(each)).map((signature) =>
    signature.replace(/\(.*/, ""),
  );
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});
