import { expect, test } from "vitest";

import { problemsIn } from "./own-tests-verdict.mjs";

const KEY = { file: "a.test.ts", test: "locks" };

test.each([
  ["passed", false, []],
  ["skipped", false, []],
  ["failed", true, []],
  ["skipped", true, []],
  ["failed", false, ["differs, and is not listed: a.test.ts > locks"]],
  ["pending", false, ["differs, and is not listed: a.test.ts > locks"]],
  ["passed", true, ["is listed, but no longer differs: a.test.ts > locks"]],
])("a released test that is %s (listed: %s) gives the problems %j", (status, isListed, problems) => {
  expect(problemsIn([{ ...KEY, status }], isListed ? [{ ...KEY, reason: "safer" }] : [])).toEqual(problems);
});

test("a listed test that doesn't exist is a problem", () => {
  expect(problemsIn([], [{ ...KEY, reason: "safer" }])).toHaveLength(1);
});
