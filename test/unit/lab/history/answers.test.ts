/** Each judge of an ordinary day, with forged calls on both sides of its limit. */
import { describe, expect, test } from "vitest";

import { type AnsweredCall, judgeAnswers, REDLOCK } from "../../../../lab/history/answers.ts";

type More = Partial<AnsweredCall>;

function call(answer: AnsweredCall["answer"], began: number, ended: number, more?: More): AnsweredCall {
  return {
    client: "p1",
    form: "tryAcquire",
    keys: ["a"],
    permits: 1,
    queues: false,
    answer,
    began,
    ended,
    ...more,
  };
}

function lease(from: number, heldUntil: number, more?: More): AnsweredCall {
  return call("granted", from - 1, from, { heldUntil, ...more });
}

function found(calls: readonly AnsweredCall[], controls: readonly AnsweredCall[] = []): string[] {
  return judgeAnswers({ calls, controls, graceMs: 100 }).map(({ property }) => property);
}

describe('"held" needs a holder', () => {
  const held = call("held", 200, 210);

  test.each([
    ["a lease during the call", lease(100, 300)],
    ["a rival that learns of its win within the grace", lease(310, 400, { began: 205 })],
    ["a release that was still on its way", lease(100, 150, { goneAt: 201 })],
    ["a lease on several keys", lease(100, 300, { keys: ["b", "a"] })],
    ["another library's lease", lease(100, 300, { form: REDLOCK })],
  ])("%s justifies it", (_, rival) => {
    expect(found([held, rival])).toEqual([]);
  });

  test.each([
    ["a lease that was gone before the call", lease(100, 150, { goneAt: 199 })],
    ["a winner whose call began after the answer", lease(220, 300, { began: 211 })],
    ["a waiter that gets the key after the grace", lease(311, 400, { began: 0 })],
    ["a lease on another key", lease(100, 300, { keys: ["b"] })],
    ["a rival that only looked", call("unknown", 200, 210)],
  ])("%s does not", (_, rival) => {
    expect(found([held, rival])).toEqual(["false held"]);
  });

  test("a round without a winner has a finding for each of our callers, and none for a plain Redlock", () => {
    expect(found([held, { ...held, client: "p2" }, { ...held, form: REDLOCK }])).toEqual([
      "false held",
      "false held",
    ]);
  });

  test("a semaphore needs a holder for each permit", () => {
    const [refused, permit] = [{ ...held, permits: 2 }, () => lease(100, 300, { permits: 2 })];
    expect(found([refused, permit()])).toEqual(["false held"]);
    expect(found([refused, permit(), permit()])).toEqual([]);
  });
});

test('"free" is false only if one lease covers the whole call', () => {
  expect(found([call("free", 200, 210), lease(100, 211)])).toEqual(["false free"]);
  expect(found([call("free", 200, 210), lease(100, 205), lease(206, 300)])).toEqual([]);
});

test("a key has one holder at a time, and a semaphore one for each permit", () => {
  expect(found([lease(100, 200), lease(200, 300)])).toEqual([]);
  expect(found([lease(100, 201), lease(200, 300)])).toEqual(["S1"]);
  const permits = [100, 110, 120].map((from) => lease(from, 200, { permits: 2 }));
  expect(found(permits.slice(0, 2))).toEqual([]);
  expect(found(permits)).toEqual(["S1"]);
});

test("a failed call is reported with its error", () => {
  const calls = [call("failed", 0, 250, { error: "no reply" })];
  expect(judgeAnswers({ calls, controls: [], graceMs: 0 })).toEqual([
    { property: "failed", at: 250, detail: "p1: tryAcquire of a failed after 250 ms: no reply" },
  ]);
});

test("a queued call may time out only behind a lease that outlasts its wait", () => {
  const timedOut = call("held", 100, 10_100, { queues: true });
  expect(found([timedOut, lease(50, 20_000)])).toEqual([]);
  expect(found([timedOut, lease(50, 5_000), lease(5_000, 20_000)])).toEqual(["failed"]);
});

describe("turns against a control", () => {
  const turns = (length: number, more?: More) =>
    Array.from({ length }, (_, index) => lease(10 * index, 10 * index + 5, more));

  test.each([
    [31, 867, ["lost turns"]],
    [300, 867, ["lost turns"]],
    [433, 867, []],
    [0, 10, ["lost turns"]],
    [0, 9, []],
  ])("%i against %i", (own, control, findings) => {
    expect(found(turns(own), turns(control))).toEqual(findings);
  });

  test("the workers' turns do not make up for a poller's", () => {
    expect(found(turns(100, { form: "using" }), turns(50))).toEqual(["lost turns"]);
  });
});

test("one of our callers must get each key that a plain Redlock got", () => {
  const redlock = lease(100, 150, { form: REDLOCK });
  expect(found([], [redlock])).toEqual(["behind Redlock"]);
  expect(found([lease(900, 950)], [redlock])).toEqual([]);
  expect(found([], [call("held", 100, 110, { form: REDLOCK })])).toEqual([]);
});
