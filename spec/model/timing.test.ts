/** Z3 proves each claim of timing.ts, and refutes it without any one of its facts. */
import { describe, expect, test } from "vitest";

import { solve } from "../solver/solve.ts";
import { translate, type Variation } from "../solver/translate.ts";
import type { Claim } from "./terms.ts";
import { CLAIMS, DEFINITIONS, OPTIONS } from "./timing.ts";

const negationOf = ({ given, proves }: Claim, variation?: Variation) =>
  translate([OPTIONS, ...Object.values(given), `!(${proves})`], DEFINITIONS, variation);

/** One counterexample is enough, and with a fixed drift the formula is linear. */
async function isRefuted(claim: Claim, variation?: Variation): Promise<boolean> {
  for (const rho of [0.085, 0])
    if (await solve(negationOf(claim, { ...variation, fixed: { rho } }).formula)) return true;
  return false;
}

describe.each(CLAIMS.map((claim) => [claim.title, claim] as const))("%s", (_, claim) => {
  test("is proved", async () => {
    expect(await solve(negationOf(claim).formula), "a counterexample").toBeUndefined();
  });

  test("has facts that don't contradict each other", async () => {
    expect(await isRefuted({ ...claim, proves: "false" })).toBe(true);
  });

  test.each(Object.keys(claim.given))("fails without: %s", async (fact) => {
    expect(await isRefuted({ ...claim, given: { ...claim.given, [fact]: "true" } })).toBe(true);
  });
});

test("a claim fails if any comparison of the rules may have either result", async () => {
  const [all, needed] = [new Set<string>(), new Set<string>()];
  for (const claim of CLAIMS)
    for (const weakened of negationOf(claim).conditions) {
      all.add(weakened);
      if (!needed.has(weakened) && (await isRefuted(claim, { weakened }))) needed.add(weakened);
    }
  expect(all.size).toBeGreaterThan(0);
  expect(all.difference(needed)).toEqual(new Set());
});
