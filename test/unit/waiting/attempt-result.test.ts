/** The holder that a single try names. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { type AcquireFailure, Failures } from "../../../src/waiting/failures.ts";
import type { NodeReport } from "../../../src/errors.ts";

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

function attemptAfter(nodes: NodeReport[]) {
  const context = {
    closing: new AbortController().signal,
    clock: new VirtualClock(),
    events: { emit: () => {} },
  };
  const failure = { kind: "denied", isHeld: true, denial: { reports: () => nodes } };
  return new Failures(context as never).attempt(failure as AcquireFailure, {} as never);
}

test.each<[string, string | undefined, string | undefined, number, string]>([
  ["ann#1/5 ann#1/9 ann#1/7", "ann", "ann#1", 9, "all nodes agree, and the longest time counts"],
  ["ann#1/5 ann#1/9 bob#2/70", "ann", "ann#1", 9, "the most common holder wins, and only its times count"],
  ["bob#2/70 ann#1/5 ann#1/9", "ann", "ann#1", 9, "the order of the nodes doesn't matter"],
  ["- - ann#1/5", "ann", "ann#1", 5, "only one node names a holder"],
  ["- ann#1/5", "ann", "ann#1", 5, "a node without a holder causes no tie"],
  ["ann#1/5 - bob#2/9", undefined, undefined, 0, "a tie names no holder"],
  [
    "ann#1/5 ann#1/5 bob#2/9 bob#2/9 eve#3/9",
    undefined,
    undefined,
    0,
    "a tie for first place names no holder",
  ],
  ["ann#1/5 ann#1/5 bob#2/9 eve#3/9", "ann", "ann#1", 5, "a tie for second place doesn't matter"],
  ["ann#1/5 ann#2/9 ann#2/7", "ann", "ann#2", 9, "two holders with the same owner count separately"],
  ["ann#1/5 ann#2/9", undefined, undefined, 0, "a tie between holders of one owner names no holder"],
  ["stranger/5", "stranger", "stranger", 5, "another library's whole value is the owner"],
  ["#odd/5", "#odd", "#odd", 5, "a value that starts with # is the owner, unsplit"],
  ["ann#1/5 ann#1/Infinity", "ann", "ann#1", Infinity, "a lock without a TTL never expires"],
  ["ann#1", "ann", "ann#1", 0, "the node reports no remaining time"],
  ["- - -", undefined, undefined, 0, "no holder is named"],
  ["", undefined, undefined, 0, "no node was asked"],
])(
  "the node replies '%s' give owner %s, holder %s and %d ms remaining: %s",
  async (picture, owner, holder, remainingMs) => {
    expect(await attemptAfter(reportsOf(picture))).toEqual({ outcome: "held", owner, holder, remainingMs });
  },
);
