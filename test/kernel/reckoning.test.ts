/** C8, to the µs. */
import { expect, test } from "vitest";

import { Reckoning } from "../../src/clock/reckoning.ts";
import { LONE } from "./table/server.ts";

/** Each reply: when it came, by how many ms the server was ahead, and how long it took. */
function after(...replies: [atMs: number, aheadMs: number, ageMs?: number][]) {
  const reckoning = new Reckoning(LONE);
  for (const [atMs, aheadMs, ageMs = 0] of replies) reckoning.observe(1_000 * (atMs + aheadMs), ageMs, atMs);
  return { reckoning, aheadMsAt: (ms: number) => Number(reckoning.at(ms)?.nowUs) / 1_000 - ms };
}

test("there is none before the first reply", () => {
  expect(after().reckoning.at(0)).toBeUndefined();
});

test("the slack grows with the round trip and with the time since the reply, and so does the doubt", () => {
  expect(after([1_000, 7, 3]).reckoning.at(3_000)).toEqual({
    nowUs: 3_007_000,
    slackUs: 13_400,
    doubtUs: 170_000,
  });
});

test("each gain counts one horizon after the reply that has shown it", () => {
  const { aheadMsAt, reckoning } = after([0, 0], [0, 5_000], [100, 9_000]);
  expect(reckoning.at(100)?.doubtUs).toBe(0);
  expect([9_999, 10_000, 10_099, 10_100].map(aheadMsAt)).toEqual([0, 4_991.5, 4_991.5, 9_000]);
});

test("a gain of up to 1 ms is no step, but such gains add up", () => {
  expect(after([0, 0, 5], [0, 1, 4]).aheadMsAt(10_000)).toBe(0);
  expect(after([0, 0, 5], [0, 1, 4], [0, 1.5, 3]).aheadMsAt(10_000)).toBe(1.5);
});

test("a step back counts at once, and ends the larger floors", () => {
  expect(after([0, 0], [0, 5_000], [0, 9_000], [0, 2_000]).aheadMsAt(9_999)).toBe(0);
  expect(after([0, 0], [0, 5_000], [0, -2_000]).aheadMsAt(0)).toBe(-2_000);
});

test("a reply that disagrees lowers the floor by what the client's clock may have gained, and one that agrees doesn't", () => {
  expect(after([0, 0], [200_000, -3_000]).aheadMsAt(200_000)).toBe(-17_000);
  expect(after([0, 0], [200_000, -3_000]).aheadMsAt(210_000)).toBe(-3_000);
  expect(after([0, 0], [200_000, 0]).aheadMsAt(200_000)).toBe(0);
});

test("a slow reply doesn't undo what an earlier one has proved", () => {
  expect(after([0, 0], [100, -90, 95]).reckoning.at(100)?.doubtUs).toBe(8_480);
});

test("nothing of a server's clock carries over to the next process", () => {
  const { reckoning, aheadMsAt } = after([0, 0], [100, 5_000]);
  reckoning.forget();
  expect(reckoning.at(100)).toBeUndefined();
  reckoning.observe(9_200_000, 0, 200);
  expect(aheadMsAt(200)).toBe(9_000);
});
