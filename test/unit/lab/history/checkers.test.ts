/** Every checker refuses a history that was doctored to break its property, and none of them a sound one. */
import { describe, expect, test } from "vitest";

import { check, CHECKERS, type Property } from "../../../../lab/history/checkers.ts";
import { type History, type HistoryEvent, leasesOf } from "../../../../lab/history/history.ts";
import {
  DOCTORED,
  EXCUSED,
  KEPT,
  extended,
  lease,
  MORE_DOCTORED,
  releasing,
} from "../../../judge/histories.ts";

const ALL = Object.keys(CHECKERS) as Property[];

const brokenIn = (history: History) =>
  [...new Set(check(history, ALL).map(({ property }) => property))].sort();

test.each(KEPT)("the checkers accept a history with %s", (_, history) => {
  expect(check(history, ALL)).toEqual([]);
});

describe("faulty histories", () => {
  test.each(ALL)("a history that violates %s fails that checker and no unrelated one", (property) => {
    const { history, also = [] } = DOCTORED[property];
    expect(brokenIn(history)).toEqual([property, ...also].sort());
  });

  test.each(MORE_DOCTORED)("the checkers reject a history with %s", (_, history, properties) => {
    expect(brokenIn(history)).toEqual(properties);
  });
});

test.each(EXCUSED)("the checkers report no L2 or L4 violation if %s", (_, history) => {
  expect(check(history, ["L2", "L4"])).toEqual([]);
});

describe("the end of a recorded lease", () => {
  const start = lease("a#1", 0, 10);
  const who = { client: "a", op: "a#1" };
  const cases: [string, HistoryEvent[], number][] = [
    ["when its validity runs out", [], 101],
    ["later if it was extended", extended("a#1", 30, 31), 131],
    ["when it is released", [releasing("a#1", 50)], 50],
    ["when its lock is found to be gone", [{ at: 40, type: "lost", ...who, cause: "gone", until: 101 }], 40],
    [
      "at its expiry, even if the loss is signalled earlier",
      [{ at: 90, type: "lost", ...who, cause: "expired", until: 101 }],
      101,
    ],
    ["when its process crashes", [{ at: 20, type: "crashed", client: "a" }], 20],
    ["earlier if its client's clock jumped", [{ at: 20, type: "shortened", ...who, until: 25 }], 25],
  ];
  test.each(cases)("a recorded lease ends %s", (_, events, endedAt) => {
    expect(leasesOf([...start, ...events])[0]?.endedAt).toBe(endedAt);
  });
});

describe("C6: an extension with a grant from a node in quarantine", () => {
  const loss = { at: 20, type: "memory-lost", node: "n1", silentUntil: 50, mayExtend: true } as const;
  const [first, ...rest] = extended("a#1", 30, 31);
  const historyWith = (...more: object[]) =>
    [
      ...lease("a#1", 0, 10),
      loss,
      first,
      ...more.map((fact) => ({ ...first, ...fact })),
      ...rest,
    ] as unknown as History;

  test("violates S10 if the node is needed for a bare quorum", () => {
    expect(brokenIn(historyWith())).toEqual(["S10"]);
  });

  test("is sound if every node grants, and so is a top-up there", () => {
    const topUp = {
      request: "acquire",
      isTopUp: true,
      holder: "another",
      keys: ["l"],
      before: [null],
      after: ["another"],
    };
    expect(brokenIn(historyWith({ node: "n3" }, topUp))).toEqual([]);
  });
});

describe("S8: a lease that was in doubt", () => {
  const [first, rival] = [lease("a#1", 0, 10), [...lease("b#2", 200, 20), releasing("b#2", 210)]];
  const released = (outcome: string): HistoryEvent[] => [
    releasing("a#1", 300),
    { at: 301, type: "released", client: "a", op: "a#1", outcome },
  ];
  const adopted = lease("c#3", 300, 10).map((event) =>
    event.type === "acquired" ? { ...event, holder: "holder of a#1", adopts: "a#1" } : event,
  );

  test.each([
    ["released", released("released")],
    ["adopted", adopted],
  ])("may be %s only if no other client has had its key", (what, end) => {
    expect(check([...first, ...end], ["S8"])).toEqual([]);
    expect(check([...first, ...rival, ...end], ["S8"])).toMatchObject([
      { detail: expect.stringContaining(`was ${what} after b#2`) },
    ]);
  });

  test("may report that it has expired", () => {
    expect(check([...first, ...rival, ...released("expired")], ["S8"])).toEqual([]);
  });
});
