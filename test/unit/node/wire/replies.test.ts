/** A malformed reply is not a vote. */
import { expect, test } from "vitest";

import { decodeSnapshot, decodeVotes } from "../../../../src/node/wire/replies.ts";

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
