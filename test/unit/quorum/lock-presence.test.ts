/**
 * Who may hold a value, as votes come in (E2, C5, K4). Presence as pictures: `H` holds, `?` unsure, `o` emptied, `e` ended, `.` absent;
 * votes: support/votes.ts.
 */
import { describe, expect, test } from "vitest";

import type { Vote } from "../../../src/node/lock-node.ts";
import { LockPresence, type Presence } from "../../../src/quorum/lock-presence.ts";
import { voteOf } from "../support/votes.ts";

const MISSING: Vote = { kind: "refused", reason: "missing", key: 0, holder: undefined, nowUs: 0 };

const LETTERS: Readonly<Record<Presence, string>> = {
  holds: "H",
  unsure: "?",
  emptied: "o",
  ended: "e",
  absent: ".",
};

function presenceOf(picture: string): LockPresence {
  const presence = new LockPresence(picture.length);
  picture.split("").forEach((letter, index) => {
    if (letter === "H") presence.set(index, "holds");
    if (letter === "?") presence.recordVote(index, undefined);
    if (letter === "e") presence.recordVote(index, MISSING);
  });
  return presence;
}

function pictureOf(presence: LockPresence, nodes: number): string {
  return Array.from({ length: nodes }, (_, index) => LETTERS[presence.of(index)]).join("");
}

test.each<[string, string, string]>([
  ["g", "HHH", "a grant confirms the lock"],
  ["m", "eee", "the node lacks it, but may regain it when its clock steps back, so it needs the release"],
  ["f", "??H", "a sent request may still be executed"],
  ["L", "??H", "a request may have been executed despite a permanent error"],
  ["n", ".?H", "an unsent request changes nothing"],
  ["u", ".??", "a node that lost its data must confirm the lock again"],
  ["q", ".??", "a quarantined node must confirm the lock again"],
  ["h", ".?H", "a refusal for another holder changes nothing"],
  ["s", ".?H", "a stale fence changes nothing"],
  ["c", ".?H", "a clock refusal changes nothing"],
])("the vote '%s' changes the node states .?H to %s: %s", (word, after) => {
  const presence = presenceOf(".?H");
  const vote = voteOf(word);
  if (vote === undefined) throw new Error("no vote");
  for (let index = 0; index < 3; index++) presence.recordVote(index, vote);
  expect(pictureOf(presence, 3)).toBe(after);
});

test.each<[string, string, string]>([
  ["g", "HHHH", "a grant covers all keys"],
  ["m", "eeee", "every node reports the lock missing"],
  ["s", ".?H?", "the node has the value again, or a larger fence: only an extension can tell"],
  ["f", "??H?", "the node may be given the keys again by a request that was not answered (K4)"],
  ["n", ".?He", "an unsent request changes nothing"],
  ["u", ".??e", "a data loss doesn't affect a node that already lacked it"],
])(
  "with a top-up sent to a node that lacks the lock, the vote '%s' changes the states .?He to %s: %s",
  (word, after) => {
    const presence = presenceOf(".?He");
    presence.noteTopUp(3, 1);
    const vote = voteOf(word);
    if (vote === undefined) throw new Error("no vote");
    for (let index = 0; index < 4; index++) presence.recordVote(index, vote);
    expect(pictureOf(presence, 4)).toBe(after);
  },
);

test.each<["holds" | "absent" | "doubt", string, string]>([
  ["holds", "HHHH", "a node that was seen to hold it holds it"],
  ["absent", "....", "a node that executed the release lacks the lock"],
  ["doubt", "??H?", "silence neither confirms nor revokes a lock"],
])("the event '%s' changes the node states .?He to %s: %s", (event, after) => {
  const presence = presenceOf(".?He");
  presence.noteTopUp(3, 1);
  for (let index = 0; index < 4; index++) {
    if (event === "doubt") presence.recordVote(index, undefined);
    else presence.set(index, event);
  }
  expect(pictureOf(presence, 4)).toBe(after);
});

test.each([undefined, voteOf("f")])("an unanswered extension leaves a MISSING in force: %j", (silence) => {
  const presence = presenceOf("e");
  presence.noteTopUp(0, 1);
  for (const vote of [silence, MISSING, silence]) presence.recordVote(0, vote);
  expect([pictureOf(presence, 1), presence.mayHold(0)]).toEqual(["e", false]);
});

test("a vote changes only its own node's state", () => {
  const presence = presenceOf("...");
  presence.recordVote(1, { kind: "granted", nowUs: 0 });
  expect(pictureOf(presence, 3)).toBe(".H.");
});

test("a grant that arrives after the release marks the node as holding the lock again", () => {
  const presence = presenceOf("?");
  presence.set(0, "absent");
  presence.recordVote(0, { kind: "granted", nowUs: 0 });
  expect(pictureOf(presence, 1)).toBe("H");
});

describe("across all nodes", () => {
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
    ["..H", [false, false, true], [2], false, "one node still has it"],
    ["..e", [false, false, false], [2], false, "a node that lacked it may regain it"],
  ])(
    "the node states %s give confirmed holders %j and possible holders %j (on no node: %s): %s",
    (picture, holders, possible, isOnNoNode) => {
      const presence = presenceOf(picture);
      expect(presence.holders()).toEqual(holders);
      expect(presence.possible()).toEqual(possible);
      expect(presence.possible().length === 0).toBe(isOnNoNode);
    },
  );

  test.each<[string, number, boolean, string]>([
    ["HH.", 2, false, "one node lacks it, too few for another holder"],
    ["H..", 2, true, "two nodes lack it, enough for another holder"],
    ["?..", 2, true, "two nodes lack it, and the third is unknown"],
    ["He.", 2, true, "two nodes lack it, and one reported it missing"],
    ["??.", 2, false, "unknown nodes prove nothing"],
    ["HH..", 3, false, "two of four nodes are too few for another holder"],
    ["H...", 3, true, "three of four nodes are enough for another holder"],
    ["H", 1, false, "the only node holds it"],
    ["?", 1, false, "the only node may hold it"],
    [".", 1, true, "the only node lacks it"],
  ])("with the node states %s and a quorum of %d, the lock is gone: %s (%s)", (picture, quorum, isGone) => {
    expect(presenceOf(picture).isGoneFrom(quorum)).toBe(isGone);
  });

  test("the list of holding nodes is a snapshot that later votes don't change (E2)", () => {
    const presence = presenceOf("H..");
    const before = presence.holders();
    presence.set(1, "holds");
    expect(before).toEqual([true, false, false]);
  });
});

test.each([-1, 3, 0.5, Number.NaN])("throws on the invalid node index %s", (index) => {
  expect(() => new LockPresence(3).of(index)).toThrow(/no node/);
});

test.each([
  [1, "holds"],
  [2, "unsure"],
])("E4: after a refusal in quarantine, one of %i nodes that had the lock stands at %s", (size, expected) => {
  const presence = new LockPresence(size);
  presence.set(0, "holds");
  presence.recordVote(0, { kind: "refused", reason: "quarantined", untilUs: 1, nowUs: 0 });
  expect(presence.of(0)).toBe(expected);
});
