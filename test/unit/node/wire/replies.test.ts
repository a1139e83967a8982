/** A malformed reply is not a vote. */
import { describe, expect, test } from "vitest";

import { markerText } from "../../../../src/node/marker-text.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../../../src/node/wire/replies.ts";
import { markerOf } from "../../support/markers.ts";

const requests = (length: number) => Array.from({ length }, () => ({ letter: "a" }));

test("a reply has one vote for every request", () => {
  expect(decodeVotes([5, "GG", ""], requests(2))?.votes).toEqual([
    { kind: "granted", nowUs: 5 },
    { kind: "granted", nowUs: 5 },
  ]);
});

test.each([
  ["fewer statuses than requests", [5, "G", ""]],
  ["more statuses than requests", [5, "GGG", ""]],
  ["no statuses", [5, "", ""]],
  ["statuses that are no text", [5, ["G", "G"], ""]],
  ["no time", [null, "GG", ""]],
  ["a time that is no integer", ["5", "GG", ""]],
  ["no list", "OK"],
  ["nothing", null],
])("a reply with %s is none", (_, reply) => {
  expect(decodeVotes(reply, requests(2))).toBeUndefined();
});

test.each([
  ["an unknown letter", [5, "G?", ""]],
  ["a detail that is missing", [5, "GH", ""]],
  ["a detail of another shape", [5, "GH", "", "holder"]],
  ["a number that is none", [5, "GS", "", "12"]],
  ["a malformed key index", [5, "GX", "", ["first", "holder"]]],
])("where %s stands for one request, that one has no vote, and the other keeps its own", (_, reply) => {
  const votes = decodeVotes(reply, requests(2))?.votes ?? [];
  expect(votes[0]).toEqual({ kind: "granted", nowUs: 5 });
  expect(votes[1]).toMatchObject({ kind: "faulted", reason: "error", sent: true });
});

test("details belong to the requests that have any, in their order", () => {
  const votes = decodeVotes([5, "SGHUS", "", 7, [0, "them", 40, 9, -1], 8], requests(5))?.votes;
  expect(votes).toEqual([
    { kind: "refused", reason: "stale", fence: 7, nowUs: 5 },
    { kind: "granted", nowUs: 5 },
    { kind: "refused", reason: "held", key: 0, holder: "them", remainingMs: 40, fence: 9, nowUs: 5 },
    { kind: "refused", reason: "unadmitted", nowUs: 5 },
    { kind: "refused", reason: "stale", fence: 8, nowUs: 5 },
  ]);
});

test("the reply of a call that was granted whole is the time", () => {
  const granted = { kind: "granted", nowUs: 1_795_271_810_000_005, tookMs: 2 };
  expect(decodeVotes(1_795_271_810_000_005, requests(2), 2)).toEqual({
    nowUs: 1_795_271_810_000_005,
    votes: [granted, granted],
    marker: undefined,
  });
});

test("the locks of another version are not read", () => {
  const marker = `2|master_replid:${"0".repeat(40)}|what|follows|is|not|known`;
  expect(decodeSnapshot([1, marker, ["me#1.1", 5_000, "9 1 me#1.1", []]])).toMatchObject({
    kind: "faulted",
    detail: expect.stringMatching(/another version of holdfast \(2; this client has 1\)/) as string,
  });
});

test("a reply brings the marker that the client did not know", () => {
  expect(decodeVotes([5, "G", "1|…"], requests(1))?.marker).toBe("1|…");
});

describe("reply statuses", () => {
  const MARKER = markerOf("run:id", 3);
  const OTHER_VERSION = "2|master_replid:id";
  const HELD = { kind: "refused", reason: "held", key: 1, holder: "v", remainingMs: 2, fence: 3 };

  const voteOf = (status: string, detail?: unknown) =>
    decodeVotes([5, status, "", detail], [{ letter: "a" }])?.votes[0];

  test.each([
    ["G", undefined, { kind: "granted" }],
    ["W", undefined, { kind: "granted", woke: true }],
    ["O", undefined, { kind: "granted", owesTombstone: true }],
    ["P", undefined, { kind: "granted", woke: true, owesTombstone: true }],
    ["N", 2, { kind: "granted", waiting: 2 }],
    ["H", [1, "v", 2, 3, 0], { ...HELD, ahead: 0 }],
    ["H", [1, "v", 2, 3, -1], HELD],
    ["X", [1, "v"], { kind: "refused", reason: "missing", key: 1, holder: "v" }],
    ["X", [1, null], { kind: "refused", reason: "missing", key: 1 }],
  ])("the status %s with %j", (status, detail, vote) => {
    expect(voteOf(status, detail)).toEqual({ ...vote, nowUs: 5 });
  });

  test("a malformed detail is a fault, which quotes 80 characters", () => {
    const detail = `unexpected reply ["H","${"x".repeat(74)}`;
    expect(voteOf("H", "x".repeat(1_000))).toEqual({ kind: "faulted", reason: "error", detail, sent: true });
  });

  test("K3: a common extension has its first vote, and each one", () => {
    const [granted, late] = [
      { kind: "granted", nowUs: 5 },
      { kind: "refused", reason: "clock", nowUs: 5 },
    ];
    expect(decodeVotes([5, "GCC", ""], [{ letter: "ee" }, { letter: "a" }])).toEqual({
      nowUs: 5,
      votes: [{ ...granted, each: [granted, late] }, late],
    });
    expect(() => decodeVotes([5, "", ""], [{ letter: "" }])).toThrow("no vote");
  });

  test.each([
    [[5, "A", markerText(MARKER)], { kind: "admitted", nowUs: 5, marker: MARKER }],
    [[5, "U"], { kind: "other-incarnation", nowUs: 5 }],
    [[5, "C"], { kind: "clock", nowUs: 5 }],
    [[5, "V", OTHER_VERSION], { kind: "other-version", nowUs: 5, version: "2" }],
    [[5, "?", markerText(MARKER)], undefined],
    [["5", "A", markerText(MARKER)], undefined],
  ])("the admission %j", (reply, admission) => {
    expect(decodeAdmission(reply)).toEqual(admission);
  });

  test("a snapshot lists the readers of a shared key, and of no other", () => {
    const members = ["ann", "15", "bob", "25"];
    const keys = [
      ["readers#shared", 99, "7 25 readers#shared", members],
      ["v", 99, "8 35 v", members],
    ];
    expect(decodeSnapshot([5_000, markerText(MARKER), ...keys])).toEqual({
      nowUs: 5_000,
      marker: MARKER,
      keys: [
        {
          holder: "readers#shared",
          remainingMs: 20,
          fence: 7,
          readers: [
            { holder: "ann", remainingMs: 10 },
            { holder: "bob", remainingMs: 20 },
          ],
        },
        { holder: "v", remainingMs: 30, fence: 8 },
      ],
    });
  });

  test("there is no snapshot without a time, or of another version", () => {
    expect(decodeSnapshot(["OK"])).toBeUndefined();
    expect(decodeSnapshot([5, OTHER_VERSION])).toMatchObject({ kind: "faulted", isLasting: true });
  });

  test.each([
    ["N", "2"],
    ["Q", "9"],
    ["H", ["1", "v", 2, 3]],
    ["H", [1, null, 2, 3]],
    ["H", [1, "v", "2", 3]],
    ["H", [1, "v", 2, "3"]],
  ])("the status %s with %j is no vote", (status, detail) => {
    expect(voteOf(status, detail)).toMatchObject({ kind: "faulted" });
  });

  test("N2: a quarantine has its end", () => {
    expect(voteOf("Q", 9)).toEqual({ kind: "refused", reason: "quarantined", untilUs: 9, nowUs: 5 });
  });
});
