/** A malformed reply is not a vote. */
import { describe, expect, test } from "vitest";

import { markerText } from "../../../../src/node/marker-text.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../../../src/node/wire/replies.ts";
import { markerOf } from "../../support/markers.ts";

const requests = (length: number) => Array.from({ length }, () => ({ letter: "a" }));

test("decodes one vote per request", () => {
  expect(decodeVotes([5, "GG", ""], requests(2))?.votes).toEqual([
    { kind: "granted", nowUs: 5 },
    { kind: "granted", nowUs: 5 },
  ]);
});

test.each([
  ["fewer statuses than requests", [5, "G", ""]],
  ["more statuses than requests", [5, "GGG", ""]],
  ["no statuses", [5, "", ""]],
  ["statuses that aren't a string", [5, ["G", "G"], ""]],
  ["no time", [null, "GG", ""]],
  ["a time that isn't an integer", ["5", "GG", ""]],
  ["a string instead of an array", "OK"],
  ["a null value", null],
])("rejects a reply with %s", (_, reply) => {
  expect(decodeVotes(reply, requests(2))).toBeUndefined();
});

test.each([
  ["an unknown status letter", [5, "G?", ""]],
  ["a missing detail", [5, "GH", ""]],
  ["a detail of the wrong type", [5, "GH", "", "holder"]],
  ["a string instead of a number", [5, "GS", "", "12"]],
  ["a malformed key index", [5, "GX", "", ["first", "holder"]]],
])("%s fails only its own request, and the other keeps its vote", (_, reply) => {
  const votes = decodeVotes(reply, requests(2))?.votes ?? [];
  expect(votes[0]).toEqual({ kind: "granted", nowUs: 5 });
  expect(votes[1]).toMatchObject({ kind: "faulted", reason: "error", sent: true });
});

test("assigns reply details in order to the requests that expect them", () => {
  const votes = decodeVotes([5, "SGHUS", "", 7, [0, "them", 40, 9, -1], 8], requests(5))?.votes;
  expect(votes).toEqual([
    { kind: "refused", reason: "stale", fence: 7, nowUs: 5 },
    { kind: "granted", nowUs: 5 },
    { kind: "refused", reason: "held", key: 0, holder: "them", remainingMs: 40, fence: 9, nowUs: 5 },
    { kind: "refused", reason: "unadmitted", nowUs: 5 },
    { kind: "refused", reason: "stale", fence: 8, nowUs: 5 },
  ]);
});

test("a bare timestamp reply grants every request in the batch", () => {
  const granted = { kind: "granted", nowUs: 1_795_271_810_000_005, tookMs: 2 };
  expect(decodeVotes(1_795_271_810_000_005, requests(2), 2)).toEqual({
    nowUs: 1_795_271_810_000_005,
    votes: [granted, granted],
    marker: undefined,
  });
});

test("refuses to read locks stored by another data version", () => {
  const marker = `2|master_replid:${"0".repeat(40)}|what|follows|is|not|known`;
  expect(decodeSnapshot([1, marker, ["me#1.1", 5_000, "9 1 me#1.1", []]])).toMatchObject({
    kind: "faulted",
    detail: expect.stringMatching(/another version of holdfast \(2; this client has 1\)/) as string,
  });
});

test("passes on a new marker included in the reply", () => {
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
  ])("decodes the vote status %s with detail %j", (status, detail, vote) => {
    expect(voteOf(status, detail)).toEqual({ ...vote, nowUs: 5 });
  });

  test("reports a malformed reply detail as a fault, quoting 80 characters", () => {
    const detail = `unexpected reply ["H","${"x".repeat(74)}`;
    expect(voteOf("H", "x".repeat(1_000))).toEqual({ kind: "faulted", reason: "error", detail, sent: true });
  });

  test("K3: decodes a batched extension as its first vote plus one vote per lock", () => {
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
  ])("decodes the admission reply %j", (reply, admission) => {
    expect(decodeAdmission(reply)).toEqual(admission);
  });

  test("a snapshot lists readers only for shared keys", () => {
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

  test("rejects a snapshot without a time or from another version", () => {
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
  ])("treats the status %s with the malformed detail %j as a fault", (status, detail) => {
    expect(voteOf(status, detail)).toMatchObject({ kind: "faulted" });
  });

  test("N2: a quarantine refusal includes when the quarantine ends", () => {
    expect(voteOf("Q", 9)).toEqual({ kind: "refused", reason: "quarantined", untilUs: 9, nowUs: 5 });
  });
});
