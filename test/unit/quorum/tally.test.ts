/** Counting, over every table of votes there is for up to seven nodes. */
import { describe, expect, test } from "vitest";

import type { LockNode, Vote } from "../../../src/node/lock-node.ts";
import { quorumOf } from "../../../src/node/majority.ts";
import { Tally } from "../../../src/quorum/tally.ts";
import { canDecideWithoutTheSilent, isContention } from "../../../src/quorum/contest.ts";
import { ScriptedNodes, TIMEOUT } from "../support/scripted-nodes.ts";
import { voteOf } from "../support/votes.ts";

/** A node's vote as far as counting needs it; `-` has not voted. */
type Voice = "granted" | "refused" | "faulted" | "-";

type Verdict = "open" | "won" | "lost";

const WORDS = { granted: "g", refused: "h", faulted: "f", "-": "-" };

function tally(voices: readonly Voice[]): Verdict {
  const replies: ((vote: Vote) => void)[] = [];
  const node = { ask: (_, reply) => void replies.push(reply) } as LockNode;
  const context = {
    voters: { nodes: voices.map(() => node) },
    rules: { nodeTimeoutMs: 250, clockWindowMs: 0 },
  };
  const count = new Tally(context, 0, 0, { op: "leave", keys: ["k"], waiter: "w" });
  count.askAll(() => {});
  voices.forEach((voice, index) => {
    const vote = voteOf(WORDS[voice]);
    if (vote !== undefined) replies[index]?.(vote);
  });
  return count.won ? "won" : count.isClosed ? "lost" : "open";
}

const VOICES: Record<string, Voice> = { g: "granted", r: "refused", f: "faulted", " ": "-" };

/** `g` granted, `r` refused, `f` faulted, a blank for a node that has not spoken. */
function t(votes: string, nodes: number, expected: Verdict): void {
  const voices = votes
    .padEnd(nodes)
    .split("")
    .map((vote) => VOICES[vote] ?? "-");
  expect(tally(voices), `"${votes}" of ${nodes}`).toBe(expected);
}

test("counts example votes as open, won or lost", () => {
  t("", 5, "open");
  t("gr g", 5, "open");
  t("ggg", 5, "won");
  t("rff", 5, "lost");
  t("ggrr", 5, "open");
  t("gg", 4, "open");
  t("ggg", 4, "won");
  t("rr", 4, "lost"); // With even numbers half is enough to make a quorum impossible.
  t("g", 1, "won");
  t("f", 1, "lost");
  t("gg", 2, "won");
  t("gr", 2, "lost");
});

test("for 1 to 7 nodes, a tally is won with a majority, lost once that is impossible, and otherwise open", () => {
  for (let nodes = 1; nodes <= 7; nodes++) {
    for (const voices of tables(nodes)) {
      const grants = voices.filter((voice) => voice === "granted").length;
      const hopes = voices.filter((voice) => voice === "granted" || voice === "-").length;
      const majority = (votes: number) => 2 * votes > nodes;
      const expected = majority(grants) ? "won" : majority(hopes) ? "open" : "lost";
      expect(tally(voices), voices.join(" ")).toBe(expected);
    }
  }
});

test("any two quorums share a node", () => {
  for (let nodes = 1; nodes <= 100; nodes++) expect(2 * quorumOf(nodes)).toBeGreaterThan(nodes);
});

function tables(nodes: number): Voice[][] {
  if (nodes === 0) return [[]];
  return tables(nodes - 1).flatMap((rest) => Object.values(VOICES).map((voice) => [voice, ...rest]));
}

test("majorities overlap if two node lists differ by one node, but may not if they differ by two", () => {
  for (let nodes = 1; nodes < 15; nodes++) {
    expect(quorumOf(nodes) + quorumOf(nodes + 1)).toBeGreaterThan(nodes + 1);
  }
  expect(quorumOf(3) + quorumOf(5)).toBeLessThanOrEqual(5);
});

test("an undecided attempt stops waiting for silent nodes once a quorum has granted or contested it", () => {
  const decides = (votes: string, nodes: number): boolean => {
    const granted = votes.split("g").length - 1;
    const contested = votes.split("r").length - 1;
    return canDecideWithoutTheSilent(granted, contested, quorumOf(nodes));
  };
  expect(decides("gr", 3)).toBe(true);
  expect(decides("gf", 3)).toBe(false); // The third one is needed, however long it takes.
  expect(decides("g", 3)).toBe(false);
  expect(decides("gg", 5)).toBe(false); // No contender: three nodes are hung or slow.
  expect(decides("ggr", 5)).toBe(true);
  expect(decides("grr", 5)).toBe(true);
  expect(decides("grff", 5)).toBe(false);
  expect(decides("ggr", 4)).toBe(true);
});

test("only held, stale and clock refusals may turn into grants on the next attempt", () => {
  const refused = (reason: string) => isContention({ kind: "refused", nowUs: 0, reason } as Vote);
  expect(["held", "stale", "clock"].map(refused)).toEqual([true, true, true]);
  expect(["unadmitted", "quarantined", "missing"].map(refused)).toEqual([false, false, false]);
  expect(isContention({ kind: "granted", nowUs: 0 })).toBe(false);
  expect(isContention({ kind: "faulted", reason: "timeout", detail: "", sent: true })).toBe(false);
});

describe("votes after the verdict", () => {
  function asked() {
    const nodes = new ScriptedNodes();
    const tally = new Tally(nodes.context, 0, 0, { op: "leave", keys: ["k"], waiter: "w" });
    tally.askAll(() => {});
    const isComplete = async (complete = tally.complete()) => {
      let isResolved = false;
      void complete.then(() => (isResolved = true));
      await nodes.clock.advance(0);
      return isResolved;
    };
    return { nodes, tally, isComplete };
  }

  test("a tally completes with the last vote, and notifies listeners of each late vote", async () => {
    const { nodes, tally, isComplete } = asked();
    const late: number[] = [];
    tally.close();
    tally.onLateVote((_, index) => late.push(index));
    const complete = tally.complete();
    await nodes.reply("g g -");
    expect([await isComplete(complete), await isComplete()]).toEqual([false, false]);
    await nodes.reply("- - g");
    expect([await isComplete(complete), await isComplete()]).toEqual([true, true]);
    expect([late, tally.won]).toEqual([[0, 1, 2], false]);
  });

  test("a tally completes at its timeout, and closing it again keeps the timeout", async () => {
    const { tally, isComplete } = asked();
    tally.close(TIMEOUT);
    tally.close();
    expect([tally.timeout, await isComplete()]).toEqual([TIMEOUT, true]);
  });

  test("a new tally has an entry for each node, which `map` and `every` don't skip", () => {
    const { asked, votes } = new Tally(new ScriptedNodes().context, 0, 0);
    expect([asked, votes]).toStrictEqual([
      [false, false, false],
      [undefined, undefined, undefined],
    ]);
  });

  test("a closed tally asks no more nodes", () => {
    const nodes = new ScriptedNodes();
    const tally = new Tally(nodes.context, 0, 0, { op: "leave", keys: ["k"], waiter: "w" });
    tally.breakTie(0, () => {});
    tally.close(TIMEOUT);
    tally.askAll(() => {});
    expect([tally.asked, tally.votes]).toEqual([
      [true, false, false],
      [TIMEOUT, undefined, undefined],
    ]);
  });
});
