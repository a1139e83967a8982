/** The diagnosis of a failed attempt, from tables of votes (notation: support/votes.ts). */
import { describe, expect, test } from "vitest";

import { denialOf, heldNodeKeysOf } from "../../../src/protocol/denial.ts";
import { type Ballot, outOfReachMs, termsOf } from "../../../src/protocol/report.ts";
import type { Denial, RefusalKind } from "../../../src/protocol/contract.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import type { Tally } from "../../../src/protocol/tally.ts";
import { ballotOf, NODE_US, voteOf, votesOf, WINDOW_MS } from "../support/votes.ts";

function classify(ballot: Ballot, isRepeat = false): Denial {
  return denialOf(ballot as Tally, ["k"], { nodeTimeoutMs: 50, clockWindowMs: WINDOW_MS }, isRepeat);
}

function read(picture: string, { isRepeat = false } = {}): Denial {
  return classify(ballotOf(votesOf(picture)), isRepeat);
}

describe("why a first attempt failed", () => {
  test.each<[string, RefusalKind, string]>([
    ["h", "held", "the only node names a holder"],
    ["h h h", "held", "one holder has all nodes"],
    ["h h i", "held", "one holder has a quorum, another one a rest"],
    ["h h g", "held", "one holder has a quorum, and this attempt the rest"],
    ["x x g", "held", "holders of other libraries count as well"],
    ["h h f", "held", "a quorum can vote, and one holder has it"],
    ["u h h", "held", "a node that lost its data blocks no contender"],
    ["q h h", "held", "nor is one in quarantine"],
    ["F h h", "held", "nor is one whose fences are out of reach"],
    ["h - -", "held", "no grant and one holder in sight: that holder has the lock"],
    ["h f -", "held", "the silent node may be the second voter"],
    ["h h - -", "held", "one holder on half of the nodes, nothing is known of the others"],
    ["h h h g g", "held", "three of five have one holder"],
    ["h m m", "held", "nodes that say they lack the key can vote"],

    ["h i -", "split", "two holders, and neither has a quorum"],
    ["g h -", "split", "this attempt has one node, one holder another"],
    ["g h i", "split", "three contenders have a node each"],
    ["g - -", "split", "no refusal and no quorum"],
    ["F g h", "split", "of the two that can vote each has another one"],
    ["g g h h", "split", "half and half of an even number"],
    ["h h i i", "split", "half and half of two others"],
    ["g h h i i", "split", "two of five each, and one here"],

    ["s s s", "stale", "a larger fence is needed everywhere"],
    ["g s -", "stale", "with the next proposal a quorum may grant"],
    ["g s h", "stale", "with the next proposal a quorum may grant, though one node is taken"],
    ["s s f", "stale", "with the next proposal the two that answer may grant"],
    ["s - -", "stale", "one node wants a larger fence, and no holder is known"],
    ["F s s", "stale", "a quorum is within reach of the next proposal"],
    ["c c c", "stale", "the time was wrong, and is known now"],
    ["g c -", "stale", "the time was wrong for one node"],

    ["s h h", "held", "a larger fence does not help: one holder has a quorum"],
    ["s h i", "split", "a larger fence does not help: two holders have a node each"],

    ["f f f", "unreachable", "no node answers"],
    ["h f f", "unreachable", "one holder on one node, but no quorum can vote"],
    ["g f f", "unreachable", "one grant, but no quorum can vote"],
    ["g g f f", "unreachable", "half of an even number can vote"],
    ["s f f", "unreachable", "a larger fence does not help: no quorum can vote"],
    ["n n h", "unreachable", "requests that never left are no votes"],
    ["u u h", "unreachable", "nodes without their memory cannot vote"],
    ["q q g", "unreachable", "nodes in quarantine cannot vote"],
    ["F F F", "unreachable", "no proposal may be as large as these fences"],
    ["F F h", "unreachable", "nor where the third node could vote"],
  ])("%s: %s, %s", (picture, why) => {
    expect(read(picture).why).toBe(why);
  });

  test.each(["g g g", "g g -", "g g f"])("%s won: slow, its validity was spent on the way", (picture) => {
    const votes = votesOf(picture);
    expect(classify(ballotOf(votes, { won: true })).why).toBe("slow");
  });
});

describe("why an attempt failed that has learnt from the one before", () => {
  test.each<[string, RefusalKind, string]>([
    ["c c c", "unreachable", "the time that nodes refuse now is not for the next attempt to mend"],
    ["g c c", "unreachable", "the same of a quorum"],
    ["c h h", "held", "one node's clock is off, and a holder has the others"],
    ["g c -", "split", "one node's clock is off, and the other two may vote"],
    ["s s s", "stale", "fences grow with every contender: the next attempt may be larger"],
  ])("%s: %s, %s", (picture, why) => {
    expect(read(picture, { isRepeat: true }).why).toBe(why);
  });
});

/** When no wait will bring a quorum. */
test.each<[string, boolean]>([
  ["L", true],
  ["f", false],
  ["-", false],
  ["L L", true],
  ["L -", true],
  ["f L", true],
  ["f f", false],
  ["L L g", true],
  ["L L -", true],
  ["L L f", true],
  ["L f f", false],
  ["L f -", false],
  ["L h h", false],
  ["f f f", false],
  ["L L L g g", true],
  ["L L f f f", false],
  ["L L - - -", false],
])("%s lasts: %s", (picture, isLasting) => {
  expect(read(picture).isLasting).toBe(isLasting);
});

describe("after how long a quorum can be free", () => {
  test.each<[string, number | undefined, string]>([
    ["h5", 5, "when the only lock has expired"],
    ["h0", 0, "it expires now"],
    ["h5 h9 h7", 7, "when the second of three has expired"],
    ["h10 h9 h100", 10, "in the order of numbers, not of digits"],
    ["h1 h2 h3 h4", 3, "when the third of four has expired"],
    ["h5 h1 h4 h2 h3", 3, "when the third of five has expired"],
    ["g h9 h5", 5, "one node is free already"],
    ["s h9 h5", 5, "one node is free for a larger fence"],
    ["s s h9", 0, "a quorum is free for a larger fence"],
    ["f h9 h5", 9, "a node that faulted may hold it for any time"],
    ["- h9 h5", 9, "so may a silent one"],
    ["c h9 h5", 9, "so may one that did not look"],
    ["u h9 h5", 9, "so may one without its memory"],
    ["q h9 h5", 9, "so may one in quarantine"],
    ["h-1 h9 h5", 9, "a lock without a ttl stays"],
    ["h-1 h-1 h5", undefined, "a quorum of locks without a ttl stays"],
    ["f f h5", undefined, "too few nodes say anything"],
    ["- - -", undefined, "no node replies"],
  ])("%s: %s ms, %s", (picture, freeInMs) => {
    expect(read(picture).freeInMs).toBe(freeInMs);
  });
});

describe("a typical round trip of the attempt", () => {
  const took = (tookMs: number | undefined): Vote => ({
    kind: "granted",
    nowUs: NODE_US,
    ...(tookMs === undefined ? {} : { tookMs }),
  });
  const refused = (tookMs: number): Vote => ({ kind: "refused", nowUs: NODE_US, reason: "clock", tookMs });

  test.each<[string, readonly (Vote | undefined)[], number]>([
    ["the middle one of three", [took(9), took(1), took(2)], 2],
    ["the mean of the middle two", [took(1), took(2), took(4), took(80)], 3],
    ["of grants and refusals", [refused(4), took(8), refused(5)], 5],
    ["of those that answered", [voteOf("f"), undefined, took(7)], 7],
    ["of those that say how long they took", [took(undefined), took(7), took(undefined)], 7],
    ["at most the node timeout: beyond it this process stood still", [took(80), took(90), took(100)], 50],
    ["1 ms if no node replied", [voteOf("f"), undefined, voteOf("n")], 1],
  ])("is %s", (_, votes, roundTripMs) => {
    expect(classify(ballotOf(votes)).roundTripMs).toBe(roundTripMs);
  });
});

describe("how many wait longer", () => {
  test.each<[string, number | undefined, string]>([
    ["h:0 h:0 h:0", 0, "the first in all queues"],
    ["h:2 h:1 h:3", 1, "the best place where the queues differ"],
    ["h h:3 g", 3, "if one node queued it"],
    ["h:3 i:2 f", 2, "with any holders of this library"],
    ["h:0 x:0 h:0", undefined, "another library sends no release notice"],
    ["h:0 x h:0", undefined, "nor where its node has no queue"],
    ["h h h", undefined, "it is in no queue"],
    ["g s f", undefined, "the key is free"],
  ])("%s: %s, %s", (picture, ahead) => {
    expect(read(picture).ahead).toBe(ahead);
  });
});

test.each<[string, readonly (number | undefined)[], readonly string[]]>([
  ["none where no node refused for a holder", [undefined, undefined], []],
  ["the one that a node names", [1, undefined], ["b"]],
  ["each once, in the order of the keys", [2, 0, 2], ["a", "c"]],
])("keys that others have: %s", (_, held, keys) => {
  const votes = held.map((key): Vote | undefined => {
    const vote = voteOf("h");
    return key === undefined || vote?.kind !== "refused" ? voteOf("s") : ({ ...vote, key } as Vote);
  });
  expect(heldNodeKeysOf(ballotOf(votes), ["a", "b", "c"])).toEqual(keys);
});

describe("a fence that no proposal may pass (N8)", () => {
  test.each<[number, number, number | undefined, string]>([
    [100, 100, 100, "a window ahead of the node's clock: no proposal may be larger"],
    [99.999, 100, undefined, "a proposal may be one µs larger"],
    [3_600_000, 100, 3_600_000, "an hour ahead"],
    [-5, 100, undefined, "behind the node's clock, as fences mostly are"],
    [1_000, 0, 1_000, "a second where no window is enforced"],
    [999.999, 0, undefined, "within that second"],
    [1_000, 2_000, undefined, "within a window of two seconds"],
  ])("%d ms ahead with a window of %d ms: %s, %s", (aheadMs, clockWindowMs, expected) => {
    const vote: Vote = {
      kind: "refused",
      reason: "stale",
      fence: NODE_US + Math.round(1_000 * aheadMs),
      nowUs: NODE_US,
    };
    expect(outOfReachMs(vote, clockWindowMs)).toBe(expected);
  });

  test.each(["g", "c", "u", "q", "m", "f", "L", "-"])("is said by no vote %s", (word) => {
    expect(outOfReachMs(voteOf(word), WINDOW_MS)).toBeUndefined();
  });

  test("is not said by a holder: the holder is in the way, however large its fence is", () => {
    const vote = { ...voteOf("h"), fence: NODE_US + 1e12 } as Vote;
    expect(outOfReachMs(vote, WINDOW_MS)).toBeUndefined();
  });
});

describe("a vote in the terms of a report", () => {
  test.each<[string, boolean, string, string]>([
    ["g", true, "granted", "granted"],
    ["h", true, "refused", "held"],
    ["s", true, "refused", "stale"],
    ["F", true, "refused", "fence-ahead"],
    ["c", true, "refused", "clock"],
    ["u", true, "refused", "unadmitted"],
    ["q", true, "refused", "quarantined"],
    ["m", true, "refused", "missing"],
    ["f", true, "faulted", "error"],
    ["n", true, "faulted", "unreachable"],
    ["-", true, "unanswered", "pending"],
    ["-", false, "unanswered", "not-asked"],
  ])("%s, asked: %s, is %s, %s", (word, isAsked, verdict, reason) => {
    expect(termsOf(voteOf(word), isAsked, WINDOW_MS)).toEqual({ verdict, reason });
  });
});
