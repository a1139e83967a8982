/** The meaning of each reply of the scripts. */
import { expect, test } from "vitest";

import { markerText } from "../../../src/node/marker-text.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../../src/node/wire/replies.ts";
import { markerOf } from "../support/markers.ts";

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
