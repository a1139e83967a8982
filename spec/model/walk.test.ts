import { expect, test } from "vitest";

import { Prng } from "../../lab/sim/prng.ts";
import * as rules from "../../src/rules.ts";
import { LUA } from "../../src/table/script.ts";
import { SEED } from "../../test/harness/seed.ts";
import { Servers } from "./servers.ts";
import { walk } from "./walk.ts";
import { WEAKENINGS, without } from "./weakenings.ts";
import type { Rules } from "./world.ts";

const WALKS = 300;

function* walks(ruled: Rules, redisOf: () => Servers) {
  for (let index = 0; index < WALKS; index++) {
    const prng = new Prng(`${SEED}/${index}`);
    yield walk({ rules: ruled, redis: redisOf() }, (limit) => Math.floor(prng.between(0, limit)));
  }
}

test("no random walk has two holders or a wrong fence", () => {
  const all = [...walks(rules, () => new Servers(LUA))];
  expect(all.find(({ counterexample }) => counterexample !== undefined)).toBeUndefined();
  expect(all.reduce((sum, { leases }) => sum + leases, 0)).toBeGreaterThan(WALKS);
});

test("a walk finds that a rule is missing", async () => {
  const weak = await without(WEAKENINGS.find(([clause]) => clause === "C4: a fence exceeds the marks")!);
  expect(walks(weak.rules, () => weak.redis).some(({ counterexample }) => counterexample !== undefined)).toBe(
    true,
  );
});
