/** The diagnosis of a failed attempt, from tables of votes (notation: support/votes.ts). */
import { describe, expect, test } from "vitest";

import type { ClientContext } from "../../../src/quorum/context.ts";
import { denialOf, heldNodeKeysOf } from "../../../src/quorum/denial.ts";
import { type Ballot, outOfReachMs, termsOf } from "../../../src/quorum/report.ts";
import type { Denial, RefusalKind } from "../../../src/quorum/contract.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import type { Tally } from "../../../src/quorum/tally.ts";
import { ballotOf, NODE_US, voteOf, votesOf, WINDOW_MS } from "../support/votes.ts";

function classify(ballot: Ballot, isRepeat = false): Denial {
  const context = { clock: { coarseNow: () => 0 }, rules: { nodeTimeoutMs: 50, clockWindowMs: WINDOW_MS } };
  return denialOf(ballot as Tally, ["k"], context as ClientContext, isRepeat);
}

function read(picture: string, { isRepeat = false } = {}): Denial {
  return classify(ballotOf(votesOf(picture)), isRepeat);
}

describe("why a first attempt failed", () => {
  test.each<[string, RefusalKind, string]>([
    ["h", "held", "the only node names a holder"],
    ["h h h", "held", "one holder has all nodes"],
    ["h h i", "held", "one holder has a quorum, and another has the third node"],
    ["h h g", "held", "one holder has a quorum, and this attempt the rest"],
    ["x x g", "held", "holders of other libraries count as well"],
    ["h h f", "held", "a quorum can vote, and one holder has it"],
    ["u h h", "held", "a node that lost its data blocks no contender"],
    ["q h h", "held", "a quarantined node blocks no contender"],
    ["F h h", "held", "a node with a far-future fence blocks no contender"],
    ["h h h g g", "held", "three of five have one holder"],

    ["h - -", "split", "the only reply may name a rival's attempt"],
    ["h f -", "split", "the silent node may be the second voter"],
    ["h h - -", "split", "one value has half the nodes, and the rest are silent"],
    ["h m m", "split", "nodes that say they lack the key can vote"],
    ["h i -", "split", "two holders, and neither has a quorum"],
    ["g h -", "split", "this attempt has one node, one holder another"],
    ["g h i", "split", "three contenders have a node each"],
    ["g - -", "split", "no refusal and no quorum"],
    ["F g h", "split", "the two nodes that can vote disagree"],
    ["g g h h", "split", "this attempt and one holder have two nodes each"],
    ["h h i i", "split", "two other holders have two nodes each"],
    ["g h h i i", "split", "two holders have two nodes each, and this attempt has one"],

    ["s s s", "stale", "a larger fence is needed everywhere"],
    ["g s -", "stale", "with the next proposal a quorum may grant"],
    ["g s h", "stale", "with the next proposal a quorum may grant, though one node is taken"],
    ["s s f", "stale", "with the next proposal the two that answer may grant"],
    ["s - -", "stale", "one node wants a larger fence, and no holder is known"],
    ["F s s", "stale", "a larger proposal can reach a quorum"],
    ["c c c", "stale", "the time estimate was wrong, and is now corrected"],
    ["g c -", "stale", "the time was wrong for one node"],

    ["s h h", "held", "a larger fence does not help: one holder has a quorum"],
    ["s h i", "split", "a larger fence does not help: two holders have a node each"],

    ["f f f", "unreachable", "no node answers"],
    ["h f f", "unreachable", "one holder on one node, but no quorum can vote"],
    ["g f f", "unreachable", "one grant, but no quorum can vote"],
    ["g g f f", "unreachable", "half of an even number can vote"],
    ["s f f", "unreachable", "a larger fence does not help: no quorum can vote"],
    ["n n h", "unreachable", "unsent requests don't count as votes"],
    ["u u h", "unreachable", "nodes that lost their data cannot vote"],
    ["q q g", "unreachable", "nodes in quarantine cannot vote"],
    ["F F F", "unreachable", "all fences are too far in the future"],
    ["F F h", "unreachable", "a majority of fences is too far in the future"],
  ])("classifies the votes '%s' as %s: %s", (picture, why) => {
    expect(read(picture).why).toBe(why);
  });

  test.each(["g g g", "g g -", "g g f"])(
    "classifies the winning votes '%s' as slow if the validity ran out in transit",
    (picture) => {
      const votes = votesOf(picture);
      expect(classify(ballotOf(votes, { won: true })).why).toBe("slow");
    },
  );
});

describe("why a retried attempt failed", () => {
  test.each<[string, RefusalKind, string]>([
    ["c c c", "unreachable", "all nodes reject the corrected time too"],
    ["g c c", "unreachable", "a quorum rejects the corrected time too"],
    ["c h h", "held", "one node's clock is off, and a holder has the others"],
    ["g c -", "split", "one node's clock is off, and the other two may vote"],
    ["s s s", "stale", "contenders raised the fence, so a larger proposal may win"],
  ])("on a retry, classifies the votes '%s' as %s: %s", (picture, why) => {
    expect(read(picture, { isRepeat: true }).why).toBe(why);
  });
});

describe("what the votes show of a holder (C10)", () => {
  test.each<[string, boolean]>([
    ["h", true],
    ["h h -", true],
    ["x x n", true],
    ["r r g", false],
    ["h f f", false],
  ])("the votes '%s' show one: %s", (picture, showsHolder) => {
    expect(read(picture)).toMatchObject({ showsHolder, split: undefined, isLostTiebreak: false });
  });

  test.each<[string, string[], number[], number[], boolean]>([
    ["h g n", ["ann#1"], [1], [], false],
    ["h i g", ["ann#1", "bob#2"], [2], [], false],
    ["h i s", ["ann#1", "bob#2"], [], [], false],
    ["h i -", ["ann#1", "bob#2"], [], [2], true],
    ["h r t", ["ann#1"], [], [2], false],
  ])(
    "the votes '%s' are split between %j, grants %j and silence %j",
    (picture, rivals, granted, silent, isShutOut) => {
      expect(read(picture)).toMatchObject({
        showsHolder: false,
        split: { rivals, granted, silent, isShutOut },
      });
    },
  );

  test("a lost tiebreak makes a call wait for its winner, and shows no holder", () => {
    const denial = classify(ballotOf(votesOf("h - -"), { asked: [true, false, false] }));
    expect(denial).toMatchObject({ why: "held", isLostTiebreak: true, showsHolder: false });
  });
});

describe("whether what left too few nodes to vote may pass (L10)", () => {
  /** The nodes' clocks are `aheadMs` past τ, and the attempt began `ageMs` ago. */
  function hindranceOf(votes: (Vote | undefined)[], aheadMs = 0, ageMs = 0) {
    const tally = { ...ballotOf(votes), t0: -ageMs, tauUs: NODE_US - 1_000 * aheadMs };
    return classify(tally, true).hindrance;
  }

  test.each<[string, Denial["hindrance"], number?, number?]>([
    ["t t t", "silence"],
    ["g t n", "silence"],
    ["e t n", "silence"],
    ["t n n", undefined],
    ["g e n", "passing"],
    ["u u h", "passing"],
    ["g f n", undefined],
    ["F F F", "passing"],
    ["c c c", "passing", 400, 300],
    ["c c c", undefined, 401, 300],
    ["c c c", undefined, -101, 0],
  ])("the votes '%s' mean %s (%s ms ahead of τ after %s ms)", (picture, hindrance, aheadMs, ageMs) => {
    expect(hindranceOf(votesOf(picture), aheadMs, ageMs)).toBe(hindrance);
  });

  test("a quarantine passes only if it is about to end", () => {
    const quarantined = (leftMs: number) =>
      ({ ...votesOf("q")[0], untilUs: NODE_US + 1_000 * leftMs }) as Vote;
    const hindrances = [2, 9_000].map((leftMs) => hindranceOf([...votesOf("g n"), quarantined(leftMs)]));
    expect(hindrances).toEqual(["passing", undefined]);
  });

  test("grants that are further apart than the window pass if the attempt took as much longer", () => {
    const votes = [
      ...votesOf("g n"),
      { kind: "granted", nowUs: NODE_US + 1_000 * (WINDOW_MS + 51) } as const,
    ];
    expect([hindranceOf(votes, 0, 51), hindranceOf(votes, 0, 50)]).toEqual(["passing", undefined]);
  });

  test("a fence that is two windows ahead doesn't pass", () => {
    expect(hindranceOf([{ ...voteOf("F"), fence: NODE_US + 2_000 * WINDOW_MS } as Vote])).toBeUndefined();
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
])("the votes '%s' mean that waiting can't bring a quorum: %s", (picture, isLasting) => {
  expect(read(picture).isLasting).toBe(isLasting);
});

describe("time until a quorum can be free", () => {
  test.each<[string, number | undefined, string]>([
    ["h5", 5, "when the only lock has expired"],
    ["h0", 0, "it expires now"],
    ["h5 h9 h7", 7, "when the second of three has expired"],
    ["h10 h9 h100", 10, "times are sorted numerically"],
    ["h1 h2 h3 h4", 3, "when the third of four has expired"],
    ["h5 h1 h4 h2 h3", 3, "when the third of five has expired"],
    ["g h9 h5", 5, "one node is free already"],
    ["s h9 h5", 5, "one node is free for a larger fence"],
    ["s s h9", 0, "a quorum is free for a larger fence"],
    ["f h9 h5", 9, "a failed node may hold it indefinitely"],
    ["- h9 h5", 9, "a silent node may hold it indefinitely"],
    ["c h9 h5", 9, "a node that rejected the time may hold it indefinitely"],
    ["u h9 h5", 9, "an unadmitted node may hold it indefinitely"],
    ["q h9 h5", 9, "a quarantined node may hold it indefinitely"],
    ["h-1 h9 h5", 9, "a lock without a TTL never expires"],
    ["h-1 h-1 h5", undefined, "a quorum of locks without a TTL never expires"],
    ["f f h5", undefined, "too few nodes reply"],
    ["- - -", undefined, "no node replies"],
  ])("with the votes '%s', a quorum can be free in %s ms: %s", (picture, freeInMs) => {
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
    ["the median of three replies", [took(9), took(1), took(2)], 2],
    ["the mean of the middle two of four replies", [took(1), took(2), took(4), took(80)], 3],
    ["the median of both grants and refusals", [refused(4), took(8), refused(5)], 5],
    ["the median of the nodes that replied", [voteOf("f"), undefined, took(7)], 7],
    ["the median of the timed replies", [took(undefined), took(7), took(undefined)], 7],
    ["at most the node timeout", [took(80), took(90), took(100)], 50],
    ["1 ms if no node replied", [voteOf("f"), undefined, voteOf("n")], 1],
  ])("estimates the round trip as %s", (_, votes, roundTripMs) => {
    expect(classify(ballotOf(votes)).roundTripMs).toBe(roundTripMs);
  });
});

describe("position in the queue", () => {
  test.each<[string, number | undefined, string]>([
    ["h:0 h:0 h:0", 0, "the first in all queues"],
    ["h:2 h:1 h:3", 1, "the best position counts if the queues differ"],
    ["h h:3 g", 3, "one node's queue is enough"],
    ["h:3 i:2 f", 2, "the holders may differ"],
    ["h:0 x:0 h:0", undefined, "another library sends no release notice"],
    ["h:0 x h:0", undefined, "another library sends no notice, even on a node without a queue"],
    ["h h h", undefined, "it is in no queue"],
    ["g s f", undefined, "the key is free"],
  ])("the votes '%s' give the queue position %s: %s", (picture, ahead) => {
    expect(read(picture).ahead).toBe(ahead);
  });
});

test.each<[string, readonly (number | undefined)[], readonly string[]]>([
  ["are empty if no node reports a holder", [undefined, undefined], []],
  ["include a key that one node reports", [1, undefined], ["b"]],
  ["are listed once each, in key order", [2, 0, 2], ["a", "c"]],
])("the held keys of a denial %s", (_, held, keys) => {
  const votes = held.map((key): Vote | undefined => {
    const vote = voteOf("h");
    return key === undefined || vote?.kind !== "refused" ? voteOf("s") : ({ ...vote, key } as Vote);
  });
  expect(heldNodeKeysOf(ballotOf(votes), ["a", "b", "c"])).toEqual(keys);
});

describe("a fence too far in the future to exceed (N8)", () => {
  test.each<[number, number, number | undefined, string]>([
    [100, 100, 100, "no valid proposal is larger"],
    [99.999, 100, undefined, "a proposal can still be 1 µs larger"],
    [3_600_000, 100, 3_600_000, "an hour ahead"],
    [-5, 100, undefined, "it is behind the node's clock, as usual"],
    [1_000, 0, 1_000, "the limit is 1 s without a window"],
    [999.999, 0, undefined, "it is within the 1 s limit"],
    [1_000, 2_000, undefined, "within a window of two seconds"],
  ])(
    "a fence %d ms ahead with a %d ms clock window is out of reach for %s ms: %s",
    (aheadMs, clockWindowMs, expected) => {
      const vote: Vote = {
        kind: "refused",
        reason: "stale",
        fence: NODE_US + Math.round(1_000 * aheadMs),
        nowUs: NODE_US,
      };
      expect(outOfReachMs(vote, clockWindowMs)).toBe(expected);
    },
  );

  test.each(["g", "c", "u", "q", "m", "f", "L", "-"])(
    "the vote '%s' reports no out-of-reach fence",
    (word) => {
      expect(outOfReachMs(voteOf(word), WINDOW_MS)).toBeUndefined();
    },
  );

  test("a 'held' refusal reports no out-of-reach fence, however large the fence is", () => {
    const vote = { ...voteOf("h"), fence: NODE_US + 1e12 } as Vote;
    expect(outOfReachMs(vote, WINDOW_MS)).toBeUndefined();
  });
});

describe("votes in node reports", () => {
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
  ])("reports the vote '%s' (asked: %s) as %s with the reason %s", (word, isAsked, verdict, reason) => {
    expect(termsOf(voteOf(word), isAsked, WINDOW_MS)).toEqual({ verdict, reason });
  });
});
