/** No search finds a violation, and each clause of the rules and the script has a search that finds one without it. */
import { expect, test } from "vitest";

import * as rules from "../../src/rules.ts";
import { LUA } from "../../src/table/script.ts";
import { search } from "./search.ts";
import { Servers } from "./servers.ts";
import { THEMES } from "./themes.ts";
import { WEAKENINGS, without } from "./weakenings.ts";

test.each(Object.entries(THEMES))("one holder and rising fences: %s", (_, theme) => {
  const { counterexample, leases } = search({ ...theme, rules, redis: new Servers(LUA) }, theme);
  expect(counterexample).toBeUndefined();
  expect(leases).toBeGreaterThan(0);
});

test.each(WEAKENINGS.map((each) => [each[0], each] as const))(
  "a search fails without %s",
  async (_, weakening) => {
    const theme = THEMES[weakening[3]];
    expect(search({ ...theme, ...(await without(weakening)) }, theme).counterexample).toBeDefined();
  },
);
