/** How a queue stores a run or an open time (Q10). claims.test.ts has what a node does with them. */
import { expect, test } from "vitest";

import { isRun, scoreAfter } from "../../../../src/node/memory/open-time.ts";

const claimAt = (nowUs: number) => ({ nowUs, sinceUs: 0 });

test("the score of a run or an open time is even, and above that of every waiter", () => {
  const run = scoreAfter(undefined, claimAt(0));
  const open = scoreAfter(run, { nowUs: 7_000, sinceUs: undefined, proposal: 2_000 });
  expect([run, open]).toEqual([8e15, 8e15 + 2 * 17]);
  expect([isRun(run!), isRun(open!)]).toEqual([true, false]);
});

test("an open time that has ended is no run, however early that was", () => {
  expect(scoreAfter(8e15 + 2, { nowUs: 1_000, sinceUs: undefined })).toBeUndefined();
});
