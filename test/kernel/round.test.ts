/** Whom a round asks, and when it is decided. */
import { describe, expect, test } from "vitest";

import { Round } from "../../src/quorum/round.ts";
import type { Claim } from "../../src/rules.ts";
import { excluded } from "../../src/single/standing.ts";
import type { Kind } from "../../src/table/calls.ts";
import { at } from "./table/server.ts";
import { fleetOf, QUARANTINED } from "./rounds.ts";

const REQUEST = {
  keys: ["k"],
  shape: "x",
  holder: "me",
  ttlMs: 1_000,
  fence: 7,
  keeper: "a",
  from: "b",
  place: { sinceUs: 1, staysMs: 2, claimMs: 3, owner: "me" },
};

function begun(kind: Kind, site = fleetOf(), claim?: Partial<Claim>) {
  const heard: Round[] = [];
  const claimant = claim && {
    claim: () => ({ fence: at(0), stamps: [], isValid: true, validUntil: 0, isAdoption: false, ...claim }),
    onAnswer: (each: Round) => heard.push(each),
  };
  return { ...site, heard, round: new Round(site.fleet, { ...REQUEST, kind }, claimant) };
}

const outcomeOf = ({ isDecided, isGone, win }: Round) =>
  win ? "won" : isGone ? "gone" : isDecided ? "lost" : "open";

test("C1: a round sends its request to every voter, and is valid from before that", () => {
  const { round, voters } = begun("lock");
  expect(voters.map(({ ballots }) => ballots)).toMatchObject(
    voters.map(() => [{ ...REQUEST, kind: "lock" }]),
  );
  expect(round).toMatchObject({
    t0: 1_000,
    validUntil: 1_688,
    sentTo: 0b111,
    diedOn: 0,
    isDecided: false,
    isPending: true,
  });
});

test.each([
  ["lock", 0b0001],
  ["extend", 0b1101],
] as const)("as %s, it leaves out the servers that don't take it", (kind, sentTo) => {
  const site = fleetOf(4);
  Object.assign(site.voters[1]!, { standing: excluded("no") });
  Object.assign(site.voters[2]!, { standing: QUARANTINED });
  Object.assign(site.voters[3]!, { backlog: { reason: "timeout" } });
  const { round, voters } = begun(kind, site);
  expect([round.sentTo, round.answers[1]?.reason]).toEqual([sentTo, "withheld"]);
  expect(voters.map(({ ballots }) => ballots.length)).toEqual(
    voters.map((_, server) => (sentTo >> server) & 1),
  );
});

test.each([
  ["lock", "canLock"],
  ["extend", "canRenew"],
] as const)(
  "as %s, it asks nobody unless the fleet %s, and ends after the sockets were read",
  async (kind, able) => {
    const site = fleetOf();
    site.parts[able] = false;
    const { round, clock } = begun(kind, site);
    await clock.advance(0);
    expect([round.sentTo, round.isDecided]).toEqual([0, false]);
    await clock.advance(1);
    await round.decided;
  },
);

test.each([
  ["g..", "open"],
  ["gg.", "won"],
  ["gl.", "open"],
  ["glt", "lost"],
  ["gt.", "open"],
  ["tt.", "lost"],
  ["ttt..", "lost"],
  ["A..", "open"],
  ["AA.", "lost"],
  ["At.", "open"],
  ["gA.", "open"],
  ["ABC..", "open"],
  ["ABCD.", "lost"],
  ["AAA..", "lost"],
])("a new lock with the answers %s is %s", (letters, outcome) => {
  const { round, answer } = begun("lock", fleetOf(letters.length));
  answer(letters);
  expect(outcomeOf(round)).toBe(outcome);
});

describe("once a quorum has answered without a winner, it waits for four round trips of a quiet server", () => {
  test.each([
    ["gA.", {}, 0, 2],
    ["gl.", {}, 0, 2],
    ["gA.", {}, 10, 40],
    ["gA.", { roundTripMs: 10, quietForMs: 5 }, 0, 35],
    ["gA.", { quietForMs: 1.5 }, 0, 0.5],
  ])("%s, %j and %i ms: %f ms", async (letters, voter, tookMs, waitMs) => {
    const { round, answer, clock, voters } = begun("lock");
    Object.assign(voters[2]!, voter);
    await clock.advance(tookMs);
    answer(letters);
    await clock.advance(waitMs + 0.9);
    expect(round.isDecided).toBe(false);
    await clock.advance(0.2);
    expect(round.isDecided).toBe(true);
  });

  test("not for one that has been quiet so long, and not before a quorum has answered", async () => {
    const [hung, early] = [begun("lock"), begun("lock")];
    hung.voters[2]!.quietForMs = 2;
    hung.answer("gA.");
    early.answer("At.");
    await early.clock.advance(99);
    expect([hung.round.isDecided, early.round.isDecided]).toEqual([true, false]);
  });

  test("and leaves no timer", () => {
    const { answer, clock } = begun("lock");
    answer("gAg");
    expect(clock.pending).toBe(0);
  });
});

test.each([
  ["gg.", {}, "won"],
  ["gl.", {}, "open"],
  ["mA.", {}, "gone"],
  ["kv.", {}, "gone"],
  ["fb.", {}, "gone"],
  ["rdq", {}, "lost"],
  ["yy.", {}, "open"],
  ["yyy", {}, "won"],
  ["yy.", { isValid: false }, "gone"],
  ["gy.", { isValid: false }, "open"],
  ["mm..", {}, "open"],
  ["mm..", { isValid: false }, "gone"],
])("an extension with the answers %s and the claim %j is %s", async (letters, claim, outcome) => {
  const { round, answer, heard, clock } = begun("extend", fleetOf(letters.length), claim);
  answer(letters);
  await clock.advance(99);
  expect([outcomeOf(round), round.isDecided, heard.length]).toEqual([
    outcome,
    outcome !== "open",
    letters.replaceAll(".", "").length,
  ]);
});

test("an extension that has won is not gone afterwards, and stays won once its lease is in doubt", () => {
  const claim = { isValid: true };
  const { round, answer } = begun("extend", fleetOf(), claim);
  answer("yyy");
  claim.isValid = false;
  answer("..y");
  expect([outcomeOf(round), round.isGone]).toEqual(["won", false]);
});

test("a kept lock needs a quorum of grants, whether they count or not", () => {
  const { round, answer } = begun("keep");
  answer("y..");
  expect(round.isDecided).toBe(false);
  answer(".y.");
  expect(outcomeOf(round)).toBe("lost");
});

test("C4, C5: a late vote changes no fence, but its stamp counts", () => {
  for (const kind of ["lock", "extend"] as const) {
    const { round, answer } = begun(kind, fleetOf(), kind === "lock" ? undefined : {});
    answer("g..");
    expect(round.counted).toEqual([]);
    answer(".g.");
    answer("..g", { mark: at(50) });
    expect(round.counted).toHaveLength(3);
    if (kind === "lock") expect(round.win?.fence).toBe(at(0));
  }
});

test("a round keeps what each server has answered, also after a timeout", async () => {
  const { round, answer, clock } = begun("lock", fleetOf(5));
  const late: number[] = [];
  let isComplete = false;
  await clock.advance(3);
  answer("tuAr.");
  void round.complete().then(() => (isComplete = true));
  round.onLateAnswer = (server) => late.push(server);
  answer(".u...");
  await clock.advance(1);
  expect(isComplete).toBe(false);
  answer("....f");
  await round.complete();
  expect([isComplete, late, round.tookMs, round.diedOn, round.isPending]).toEqual([
    true,
    [1, 4],
    [undefined, 4 - 1, 3, 3, 4],
    0b10,
    true,
  ]);
  answer("g....");
  expect([round.isPending, round.votes.length, round.rivals.length, round.refusals]).toEqual([
    false,
    1,
    3,
    2,
  ]);
});

test.each([
  ["gl.", true],
  ["gg.", false],
  ["l..", false],
  ["gl...", false],
])("the grants %s are a quorum at times too far apart: %s", (letters, isMisfit) => {
  const { round, answer } = begun("extend", fleetOf(letters.length), {});
  answer(letters);
  expect(round.isMisfit).toBe(isMisfit);
});
