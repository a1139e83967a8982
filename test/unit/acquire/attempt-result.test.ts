/** The result of a single try: acquired, held or unknown. */
import { describe, expect, test } from "vitest";

import { holderIn, dependsOnLateVotes, meaningOf } from "../../../src/acquire/failures.ts";
import type { NodeReport } from "../../../src/errors.ts";
import type { RefusalKind } from "../../../src/protocol/contract.ts";

/** One word per node: the holder and its remaining ms; `-` for no holder. */
function reportsOf(picture: string): NodeReport[] {
  const words = picture === "" ? [] : picture.split(" ");
  return words.map((word, index) => {
    const report = { node: `n${index}`, detail: "", latencyMs: 1 };
    if (word === "-") return { ...report, verdict: "faulted", reason: "timeout" };
    const [holder = "", remaining] = word.split("/");
    const remainingMs = remaining === undefined ? {} : { remainingMs: Number(remaining) };
    return { ...report, verdict: "refused", reason: "held", holder, ...remainingMs };
  });
}

test.each<[string, string | undefined, string | undefined, number, string]>([
  ["ann#1/5 ann#1/9 ann#1/7", "ann", "ann#1", 9, "one holder everywhere, for as long as the last node says"],
  ["ann#1/5 ann#1/9 bob#2/70", "ann", "ann#1", 9, "the one that most name, and its time only"],
  ["bob#2/70 ann#1/5 ann#1/9", "ann", "ann#1", 9, "in whatever order"],
  ["- - ann#1/5", "ann", "ann#1", 5, "the only one that is named"],
  ["- ann#1/5", "ann", "ann#1", 5, "nodes without a holder make no tie"],
  ["ann#1/5 - bob#2/9", undefined, undefined, 0, "a tie names no holder"],
  ["ann#1/5 ann#1/5 bob#2/9 bob#2/9 eve#3/9", undefined, undefined, 0, "nor does a tie of the first two"],
  ["ann#1/5 ann#1/5 bob#2/9 eve#3/9", "ann", "ann#1", 5, "a tie of the others does not matter"],
  ["ann#1/5 ann#2/9 ann#2/7", "ann", "ann#2", 9, "two holders of one owner are two"],
  ["ann#1/5 ann#2/9", undefined, undefined, 0, "and a tie of theirs names no holder"],
  ["stranger/5", "stranger", "stranger", 5, "a value of another library is all owner"],
  ["#odd/5", "#odd", "#odd", 5, "the same where it begins with the separator"],
  ["ann#1/5 ann#1/Infinity", "ann", "ann#1", Infinity, "a lock without a ttl stays"],
  ["ann#1", "ann", "ann#1", 0, "a node that says no time"],
  ["- - -", undefined, undefined, 0, "no holder is named"],
  ["", undefined, undefined, 0, "no node was asked"],
])("%s: owner %s, holder %s, %d ms, %s", (picture, owner, holder, remainingMs) => {
  expect(holderIn(reportsOf(picture))).toEqual({ owner, holder, remainingMs });
});

/** `g` granted, `h` held, `s` stale, `f` faulted, `q` in quarantine, `-` has not answered. */
const SAID: Readonly<Record<string, Pick<NodeReport, "verdict" | "reason">>> = {
  g: { verdict: "granted", reason: "granted" },
  h: { verdict: "refused", reason: "held" },
  s: { verdict: "refused", reason: "stale" },
  f: { verdict: "faulted", reason: "timeout" },
  q: { verdict: "refused", reason: "quarantined" },
  "-": { verdict: "unanswered", reason: "pending" },
};

function answersOf(picture: string): NodeReport[] {
  return picture.split("").map((letter) => {
    const said = SAID[letter];
    if (said === undefined) throw new Error(`no answer is drawn as ${letter}`);
    return { node: "n", detail: "", latencyMs: undefined, ...said };
  });
}

describe("what a denial by two of three nodes means for the key", () => {
  test.each<[RefusalKind, string, "held" | "unknown", boolean, string]>([
    ["held", "hhh", "held", false, "another client has it"],
    ["split", "ghh", "held", false, "contenders have it among them"],
    ["stale", "sss", "held", false, "others were granted larger fences"],
    ["held", "hhf", "held", false, "a quorum can vote"],
    ["held", "hh-", "held", false, "whatever the third one says"],
    ["held", "h--", "held", true, "unless two of them cannot vote"],
    ["held", "hf-", "held", true, "unless the last one cannot vote"],
    ["held", "hff", "unknown", false, "a holder on a minority, and no quorum can vote"],
    ["held", "hqf", "unknown", false, "the same with a node in quarantine"],
    ["unreachable", "ffh", "unknown", false, "no quorum can vote"],
    ["unreachable", "f--", "unknown", false, "it was denied for that, whatever is still to come"],
    ["slow", "ggg", "unknown", false, "it was granted too late, so no other client has it"],
    ["slow", "gg-", "unknown", false, "the same"],
  ])("%s, %s: %s, may change: %s, %s", (why, picture, meaning, changes) => {
    expect(meaningOf({ why }, answersOf(picture), 2)).toBe(meaning);
    expect(dependsOnLateVotes({ why }, answersOf(picture), 2)).toBe(changes);
  });
});
