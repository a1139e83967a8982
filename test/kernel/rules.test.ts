/** Each rule at its bounds. spec/model shows that the rules are enough. */
import { describe, expect, test } from "vitest";

import * as rules from "../../src/rules.ts";
import { at, LONE, QUORUM } from "./table/server.ts";

const TRUST = { ...QUORUM, isGuarded: false };
const OLD = { name: "old", firstMark: 10, dateUs: 0, isUsed: true };
const YOUNG = { name: "young", firstMark: 10, dateUs: at(-1), isUsed: false };
const CLAIM = { fence: at(-50), stamps: [], isValid: true, validUntil: 500, isAdoption: false };

const vote = (server: number, rest: Partial<rules.Vote> = {}) => ({
  server,
  incarnation: OLD,
  nowUs: at(0),
  mark: 20,
  born: 20,
  ...rest,
});

test("a quorum is more than half", () => {
  expect([1, 2, 3, 4, 5].map(rules.quorumOf)).toEqual([1, 2, 2, 3, 3]);
});

test.each([
  [10_000, LONE, 9_147],
  [1_000, QUORUM, 688],
  [1_000, { ...QUORUM, driftFactor: 0.001 }, 697],
  [60_000, QUORUM, 9_147],
  [60_000, TRUST, 54_898],
])("C1: a TTL of %i ms gives its validity (%#)", (ttlMs, terms, validMs) => {
  expect(rules.validityMs(ttlMs, terms)).toBe(validMs);
});

test("C3: a quarantine lasts one horizon, and only under a guard", () => {
  expect([at(10_000) - 1, at(10_000)].map((nowUs) => rules.isQuarantined(nowUs, at(0), LONE))).toEqual([
    true,
    false,
  ]);
  expect([rules.isQuarantined(0, Infinity, TRUST), rules.quarantineUs(TRUST)]).toEqual([false, 0]);
});

test.each([
  [QUORUM, at(100), at(100), true],
  [QUORUM, at(100) + 1, 0, false],
  [QUORUM, at(0) - 1, 0, false],
  [QUORUM, at(0), at(100) + 1, false],
  [{ ...QUORUM, clockWindowMs: 1 }, at(0), at(1) + 1, false],
  [{ ...QUORUM, clockWindowMs: 0 }, at(9_000), at(1_000), true],
  [{ ...QUORUM, clockWindowMs: 0 }, at(0), at(1_000) + 1, false],
  [LONE, at(0), at(9_000), true],
])("C2: whether a vote fits one of the time 0 (%#)", (terms, nowUs, mark, fits) => {
  expect(rules.fits(nowUs, mark, at(0), terms)).toBe(fits);
});

test("a lone server's mark has no limit", () => {
  expect(rules.leadUs(LONE)).toBe(0);
  // The script reads whole numbers, and 0 is a lone server's.
  expect([16.1, 1e-4].map((clockWindowMs) => rules.leadUs({ ...QUORUM, clockWindowMs }))).toEqual([
    16_101, 1,
  ]);
});

describe("a new lock", () => {
  test("C4: gets the earliest time, or the largest mark plus 1", () => {
    const fenceOf = (mark: number) => rules.count([vote(0, { nowUs: at(5), mark }), vote(1)], QUORUM)?.fence;
    expect([fenceOf(at(0) - 2), fenceOf(at(0))]).toEqual([at(0), at(0) + 1]);
    expect(rules.count([vote(0, { nowUs: 1, mark: 0 })], { ...LONE, isGuarded: false })?.fence).toBe(1);
  });

  test("C2: wins with a quorum of votes that fit, and leaves the others out", () => {
    const votes = [vote(0, { nowUs: at(-500) }), vote(1), vote(2, { mark: at(101) }), vote(3), vote(4)];
    expect(rules.count(votes, { ...QUORUM, servers: 5 })).toEqual({
      votes: [votes[1], votes[3], votes[4]],
      fence: at(0),
    });
    expect(rules.count(votes.slice(0, 4), { ...QUORUM, servers: 5 })).toBeUndefined();
  });

  test.each([
    [YOUNG, false],
    [{ ...YOUNG, isOld: true }, true],
    [{ ...OLD, isOld: false }, false],
  ])("C3: counts no young server (%#)", (incarnation, wins) => {
    expect(rules.count([vote(0, { incarnation })], LONE) !== undefined).toBe(wins);
  });
});

test.each([
  [{}, {}, true],
  [{ born: 10 }, {}, true],
  [{ born: 9 }, {}, false],
  [{ born: CLAIM.fence }, {}, false],
  [{ incarnation: { ...OLD, dateUs: CLAIM.fence } }, {}, true],
  [{ incarnation: YOUNG }, {}, false],
  [{}, { stamps: [{ name: "other", mark: 20 }] }, false],
  [{}, { stamps: [{ name: "old", mark: 19 }] }, false],
  [{ incarnation: YOUNG }, { stamps: [null, { name: "young", mark: 20 }] }, true],
  [{ incarnation: YOUNG }, { trustsDisks: true }, true],
  [{ born: CLAIM.fence }, { trustsDisks: true }, false],
])("C5: whether an entry is known (%#)", (given, claim, isKnown) => {
  expect(rules.isKnown(vote(0, given), { ...CLAIM, ...claim })).toBe(isKnown);
});

test("C5: a stamp has the incarnation and the mark", () => {
  expect(rules.stampOf(vote(0, { mark: 30 }))).toEqual({ name: "old", mark: 30 });
});

describe("an extension", () => {
  const PUT_BACK = { born: CLAIM.fence };
  const wins = (votes: Partial<rules.Vote>[], claim = {}, terms = QUORUM) =>
    rules.count(
      votes.map((each, server) => vote(server, each)),
      terms,
      { ...CLAIM, ...claim },
    ) !== undefined;

  test("C5: needs a quorum of known entries", () => {
    expect([wins([{}, {}]), wins([{}, PUT_BACK])]).toEqual([true, false]);
  });

  test("C2: ignores the mark of a known entry, unless it is an adoption", () => {
    const ahead = { mark: at(5_000) };
    expect([
      wins([{}, ahead]),
      wins([{}, ahead], { isAdoption: true }),
      wins([{}, PUT_BACK, { ...ahead, ...PUT_BACK, incarnation: YOUNG }]),
    ]).toEqual([true, false, false]);
  });

  test("C6: outlives losses if it is valid, all servers grant, and no quorum may have had a rival", () => {
    const lost = { ...PUT_BACK, incarnation: YOUNG };
    expect([
      wins([lost, lost, PUT_BACK]),
      wins([lost, lost, lost], { isValid: false }),
      wins([lost, lost]),
      wins([lost, PUT_BACK, PUT_BACK]),
    ]).toEqual([true, false, false, false]);
  });

  test("C6: with redlockClients, an entry that was put back may have had one", () => {
    const terms = { ...LONE, hasForeignClients: true };
    expect([PUT_BACK, {}].map((each) => wins([{ ...each, incarnation: YOUNG }], {}, terms))).toEqual([
      false,
      true,
    ]);
  });
});

test("C7: a date is the q-th smallest time", () => {
  expect([rules.dateOf([30, 4, 200], QUORUM), rules.dateOf([30], QUORUM)]).toEqual([30, undefined]);
});

test("C9: a quarantine covers the horizons from before its date", () => {
  expect(
    rules.quarantineMsOf(
      10,
      [
        { ms: 5, sinceUs: 1 },
        { ms: 20, sinceUs: 7 },
        { ms: 30, sinceUs: 8 },
      ],
      7,
    ),
  ).toBe(20);
  const since = (isUsed: boolean, dateUs: number) => rules.reliedSinceUs(50, { ...OLD, isUsed, dateUs });
  expect([since(true, 7), since(false, 0), since(false, 1), since(false, Infinity)]).toEqual([50, 50, 1, 50]);
});

test.each([
  [3, 3, 3, false],
  [3, 3, 2, true],
  [1, 2, 1, false],
  [1, 3, 1, true],
  [3, 4, 3, false],
  [1, 5, 0, true],
  [2, 7, 1, true],
])(
  "C10: quorums of %i and of %i servers with %i in common may miss each other: %s",
  (one, other, shared, mayMiss) => {
    expect(rules.mayMiss(one, other, shared)).toBe(mayMiss);
  },
);

test("C11: a fence comes from a quorum's entries, or from a bound of which one clock is right", () => {
  const fenceIn = (...pairs: [number, number][]) =>
    rules.fenceIn(
      pairs.map(([fence, bound]) => ({ fence, bound })),
      QUORUM,
    );
  expect([fenceIn([7, 9]), fenceIn([0, 9], [7, 8]), fenceIn([0, 100], [0, 9], [0, 20])]).toEqual([
    undefined,
    7,
    20,
  ]);
});

describe("failovers", () => {
  test("C1: a validity ends 8.5% of the horizon early, however small ρ is", () => {
    expect(rules.validityMs(10_000, { ...LONE, driftFactor: 0.001 })).toBe(9_147);
  });

  test("M1: a mandate lasts 2 s on a slow clock", () => {
    expect([LONE, { driftFactor: 0 }].map(rules.mandateMs)).toEqual([1_830, 2_000]);
  });

  test.each([
    [LONE, 751],
    [QUORUM, 551],
    [{ ...LONE, driftFactor: 0.001 }, 841],
    [{ ...LONE, horizonMs: 60_000 }, 1_830],
    [{ ...LONE, horizonMs: 2_000 }, 500],
  ])(
    "M5: a brief mandate lasts as long as the horizon outlasts a lease, and no longer than others (%#)",
    (terms, ms) => {
      expect(rules.briefMandateMs(terms)).toBe(ms);
    },
  );

  test("M5: where it is longer than that, the next server waits for the rest", () => {
    const all = [LONE, QUORUM, { ...LONE, horizonMs: 2_000 }, { ...QUORUM, horizonMs: 2_000 }];
    expect(all.map((terms) => rules.briefHandOverMs(terms))).toEqual([0, 0, 354, 405]);
  });

  test("M2: a successor waits for a mandate, and for the address on a fast clock", () => {
    expect([0, 915, 5_000].map((ms) => rules.handOverMs(ms, LONE))).toEqual([2_000, 3_000, 7_465]);
  });

  test("M3: a lease outlives a failover only if the old primary's last grant is within its validity", () => {
    const wins = (contestedUntil: number) =>
      rules.count([vote(0, { incarnation: { ...YOUNG, contestedUntil } })], LONE, CLAIM) !== undefined;
    expect([500, 501].map(wins)).toEqual([true, false]);
  });
});

test("C2: votes that fit all get stamps, in whatever order they have come", () => {
  const votes = [vote(0, { nowUs: at(50) }), vote(1, { nowUs: at(50) }), vote(2)];
  expect(rules.count(votes, QUORUM)).toMatchObject({ votes, fence: at(0) });
});
