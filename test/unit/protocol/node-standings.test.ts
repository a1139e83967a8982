/**
 * Who may hold a value, as votes come in (E2, C5, K4). Standings as pictures: `H` holds, `?` unsure, `e` ended, `.` absent;
 * votes: support/votes.ts.
 */
import { describe, expect, test } from "vitest";

import type { Vote } from "../../../src/node/lock-node.ts";
import { NodeStandings, type Standing } from "../../../src/protocol/node-standings.ts";
import { voteOf } from "../support/votes.ts";

const MISSING: Vote = { kind: "refused", reason: "missing", key: 0, holder: undefined, nowUs: 0 };

const LETTERS: Readonly<Record<Standing, string>> = { holds: "H", unsure: "?", ended: "e", absent: "." };

function standingsOf(picture: string): NodeStandings {
  const standings = new NodeStandings(picture.length);
  picture.split("").forEach((letter, index) => {
    if (letter === "H") standings.set(index, "holds");
    if (letter === "?") standings.recordVote(index, undefined);
    if (letter === "e") standings.recordVote(index, MISSING);
  });
  return standings;
}

function pictureOf(standings: NodeStandings, nodes: number): string {
  return Array.from({ length: nodes }, (_, index) => LETTERS[standings.of(index)]).join("");
}

test.each<[string, string, string]>([
  ["g", "HHH", "a grant says so"],
  ["m", "eee", "the node lacks it, but may regain it when its clock steps back, so it needs the release"],
  ["f", "??H", "a request that left may be executed later"],
  ["L", "??H", "the same where an operator must mend it"],
  ["n", ".?H", "a request that never left changes nothing"],
  ["u", ".??", "its memory is gone: it must say so again before it counts"],
  ["q", ".??", "the same in a quarantine"],
  ["h", ".?H", "a refusal for another holder changed nothing"],
  ["s", ".?H", "a refusal for a fence changed nothing"],
  ["c", ".?H", "a refusal for the time changed nothing"],
])("the vote %s makes .?H to %s: %s", (word, after) => {
  const standings = standingsOf(".?H");
  const vote = voteOf(word);
  if (vote === undefined) throw new Error("no vote");
  for (let index = 0; index < 3; index++) standings.recordVote(index, vote);
  expect(pictureOf(standings, 3)).toBe(after);
});

test.each<[string, string, string]>([
  ["g", "HHHH", "a grant is of all keys"],
  ["m", "eeee", "the same"],
  ["s", ".?H?", "the node has the value again, or a larger fence: only an extension can tell"],
  ["f", "??H?", "the node may be given the keys again by a request that was not answered (K4)"],
  ["n", ".?He", "a request that never left changes nothing"],
  ["u", ".??e", "a memory that was lost is nothing new to a node that was without a key"],
])("with a node that lacks it, the vote %s makes .?He to %s: %s", (word, after) => {
  const standings = standingsOf(".?He");
  const vote = voteOf(word);
  if (vote === undefined) throw new Error("no vote");
  for (let index = 0; index < 4; index++) standings.recordVote(index, vote);
  expect(pictureOf(standings, 4)).toBe(after);
});

test.each<["holds" | "absent" | "doubt", string, string]>([
  ["holds", "HHHH", "a node that was seen to hold it holds it"],
  ["absent", "....", "a node that executed the release is without it"],
  ["doubt", "??H?", "silence proves nothing, and takes nothing back"],
])("%s makes .?He to %s: %s", (event, after) => {
  const standings = standingsOf(".?He");
  for (let index = 0; index < 4; index++) {
    if (event === "doubt") standings.recordVote(index, undefined);
    else standings.set(index, event);
  }
  expect(pictureOf(standings, 4)).toBe(after);
});

test("a vote is about its own node", () => {
  const standings = standingsOf("...");
  standings.recordVote(1, { kind: "granted", nowUs: 0 });
  expect(pictureOf(standings, 3)).toBe(".H.");
});

test("a grant that comes after the release holds it again", () => {
  const standings = standingsOf("?");
  standings.set(0, "absent");
  standings.recordVote(0, { kind: "granted", nowUs: 0 });
  expect(pictureOf(standings, 1)).toBe("H");
});

describe("of all nodes", () => {
  test.each<[string, boolean[], number[], boolean, string]>([
    ["...", [false, false, false], [], true, "before anything was asked"],
    [
      "H?.",
      [true, false, false],
      [0, 1],
      false,
      "only confirmed nodes count, and all possible ones need the release",
    ],
    ["??.", [false, false, false], [0, 1], false, "no node confirmed it, and two may have it"],
    ["..H", [false, false, true], [2], false, "one is left"],
    ["..e", [false, false, false], [2], false, "it may have it again"],
  ])("%s: holders %j, possible %j, on no node %s: %s", (picture, holders, possible, isOnNoNode) => {
    const standings = standingsOf(picture);
    expect(standings.holders()).toEqual(holders);
    expect(standings.possible()).toEqual(possible);
    expect(standings.possible().length === 0).toBe(isOnNoNode);
  });

  test.each<[string, number, boolean, string]>([
    ["HH.", 2, false, "one is without it: others have no quorum"],
    ["H..", 2, true, "two are without it: others may have a quorum"],
    ["?..", 2, true, "the same where the third one is in doubt"],
    ["He.", 2, true, "the same where one has said so"],
    ["??.", 2, false, "nothing is proven of those in doubt"],
    ["HH..", 3, false, "half of an even number is no quorum for others"],
    ["H...", 3, true, "three of four are"],
    ["H", 1, false, "the only node holds it"],
    ["?", 1, false, "the only node may hold it"],
    [".", 1, true, "the only node is without it"],
  ])("%s, quorum %d, gone: %s, %s", (picture, quorum, isGone) => {
    expect(standingsOf(picture).isGoneFrom(quorum)).toBe(isGone);
  });

  test("the list of holders is of the moment when it was asked for (E2)", () => {
    const standings = standingsOf("H..");
    const before = standings.holders();
    standings.set(1, "holds");
    expect(before).toEqual([true, false, false]);
  });
});

test.each([-1, 3, 0.5, Number.NaN])("there is no node %s: an unsafe answer is none", (index) => {
  expect(() => new NodeStandings(3).of(index)).toThrow(/no node/);
});
