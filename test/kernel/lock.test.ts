/** What an attempt leaves behind, and until when a held lock may be relied on. */
import { describe, expect, test } from "vitest";

import { attempt, HeldLock, type Wish } from "../../src/quorum/lock.ts";
import { Round } from "../../src/quorum/round.ts";
import { at } from "./table/server.ts";
import { fleetOf, QUARANTINED } from "./rounds.ts";

const WISH: Wish = {
  nodeKeys: ["k"],
  sharedKeys: undefined,
  owner: "web",
  note: undefined,
  ttlMs: 1_000,
  minValidityMs: 0,
};

async function tried(letters: string, wish: Partial<Wish> = {}, site = fleetOf(letters.length)) {
  const asking = attempt(site.fleet, { ...WISH, ...wish });
  site.answer(letters);
  await site.clock.advance(3);
  return { ...site, outcome: await asking };
}

async function held(letters = "ggg", wish: Partial<Wish> = {}, site = fleetOf(letters.length)) {
  const { outcome } = await tried(letters, wish, site);
  const lock = outcome as HeldLock;
  const steps: string[] = [];
  lock.renewer = {
    beforeWin: () => steps.push(`before ${lock.validUntil}`),
    onRound: ({ win, isGone }) => steps.push(win ? "won" : isGone ? "gone" : "failed"),
  };
  return { ...site, lock, steps, last: () => site.voters[0]?.ballots.at(-1) };
}

describe("an attempt", () => {
  test.each([
    [{}, { shape: "x", holder: "web#me.0", keeper: "-", from: "-", fence: 0, ttlMs: 1_000 }],
    [
      { nodeKeys: ["a", "b"], note: "n" },
      { shape: "xx", holder: "web#me.0 n" },
    ],
    [{ nodeKeys: ["a", "b"], sharedKeys: ["b"] }, { shape: "xs" }],
    [{ isProbe: true }, { shape: "p" }],
    [
      { foreign: { holder: "theirs", keeper: "me", fence: 0 }, sharedKeys: ["k"] },
      { shape: "t", holder: "theirs", keeper: "me", from: "me" },
    ],
    [
      { foreign: { holder: "theirs", keeper: "me", fence: 7 }, nodeKeys: ["a", "b"], sharedKeys: ["b"] },
      { shape: "tr", fence: 7 },
    ],
  ])("for %j asks for %j", async (wish, request) => {
    expect((await tried("g", wish)).voters[0]?.ballots).toMatchObject([request]);
  });

  test.each([
    [687, HeldLock, "000"],
    [688, Round, "111"],
  ])("that needs %i ms of validity", async (minValidityMs, kind, releases) => {
    const { outcome, released } = await tried("ggg", { minValidityMs });
    expect([outcome instanceof kind, released()]).toEqual([true, releases]);
  });

  test.each([true, false])("C10: counts its grant if its list is accepted: %s", async (isAccepted) => {
    const site = fleetOf();
    site.parts.upkeep = { beforeLock: async () => isAccepted };
    expect((await tried("ggg", {}, site)).outcome instanceof HeldLock).toBe(isAccepted);
  });

  test.each([
    ["gA.", "101"],
    ["AA.", "000"],
    ["dqt", "001"],
    ["gfr", "100"],
    ["AAt", "001"],
    ["AAAt.", "00010"],
  ])("that has lost with %s is released on %s", async (letters, releases) => {
    const { released, fleet, voters } = await tried(letters);
    expect([released(), fleet.shared.undoing.count]).toEqual([releases, Number(releases !== "000")]);
    for (const each of voters.flatMap((voter) => voter.releases))
      expect(each).toMatchObject({ holder: "web#me.0", wakes: true, until: 3_000 });
  });

  test.each([
    ["..g", "001"],
    ["..A", "000"],
  ])("that a quorum has refused is released after the late answer %s on %s", async (late, releases) => {
    const { answer, released } = await tried("AA.");
    answer(late);
    expect(released()).toBe(releases);
  });

  test("is released again where its request may run after the release", async () => {
    const { answer, released, voters, deadlines } = await tried("utA");
    answer(".g.");
    voters[1]?.releases[0]?.hear(1, undefined);
    answer(".g.");
    expect(released()).toBe("120");
    for (const run of deadlines) run();
    expect(released()).toBe("220");
  });

  test.each([
    ["me", 1],
    ["-", 0],
  ])(
    "C11: that fails to take a lock over as %s releases nothing, and disowns it %i times",
    async (keeper, orders) => {
      const { released, voters } = await tried("gmm", { foreign: { holder: "theirs", keeper, fence: 0 } });
      expect([released(), voters[0]?.orders]).toEqual([
        "000",
        Array(orders).fill({ op: "disown", keys: ["k"], holder: "theirs", keeper }),
      ]);
    },
  );

  test("waits while 1,024 rounds are in flight", async () => {
    const { fleet, voters, answer, clock } = fleetOf(1);
    for (let count = 0; count <= 1_024; count++) void attempt(fleet, WISH);
    expect(voters[0]?.ballots).toHaveLength(1_024);
    answer("g");
    await clock.advance(0);
    expect(voters[0]?.ballots).toHaveLength(1_025);
  });
});

test.each([
  ["fff", 2],
  ["AAA", 1],
])("an attempt that a value of 0.8.0 refuses with %s is sent %d times", async (letters, times) => {
  const { fleet, parts, voters, answer, clock } = fleetOf();
  parts.upkeep = { beforeLock: () => {}, bridges: [{ meet: () => true }] };
  void attempt(fleet, WISH);
  answer(letters, { holder: "readers#shared" } as object);
  await clock.advance(3);
  expect(voters[0]?.ballots).toHaveLength(times);
});

describe("a held lock", () => {
  test("from a token whose fence is unknown claims none", () => {
    const token = { keys: ["k"], holder: "h", fence: 0, keeper: "new", from: "old" };
    expect(new HeldLock(fleetOf().fleet, token, undefined, []).fence).toBe(0);
  });

  const timesOf = ({ validUntil, endsAt, ttlMs, confirmedAt, extendedAt, leftMs }: HeldLock) => [
    validUntil,
    endsAt,
    ttlMs,
    confirmedAt,
    extendedAt,
    leftMs,
  ];

  test("C1, C5: has the fence, the times and the stamps of its round", async () => {
    const { lock } = await held("gg.", { ttlMs: 20_000 });
    expect(timesOf(lock)).toEqual([10_147, 19_297, 20_000, 1_000, 1_000, 19_997]);
    expect(lock).toMatchObject({
      fence: at(0),
      keys: ["k"],
      holder: "web#me.0",
      keeper: "-",
      from: "-",
      waiters: 0,
      serverNames: ["n0", "n1", "n2"],
    });
    expect(lock.stamps).toEqual([0, 1].map(() => ({ name: "old", mark: 5 })));
    expect(lock.claim()).toEqual({
      fence: at(0),
      validUntil: lock.validUntil,
      stamps: [],
      isValid: true,
      isAdoption: false,
      trustsDisks: false,
    });
  });

  test("an extension that wins moves the times, once, and after its lease has read the clock", async () => {
    const { lock, answer, steps, last } = await held();
    lock.renew(2_000);
    expect([last(), lock.claim().stamps]).toMatchObject([
      { kind: "extend", ttlMs: 2_000, fence: at(0), shape: "x" },
      [{}, {}, {}],
    ]);
    answer("g..", { waiters: 3 });
    expect([steps, lock.validUntil]).toEqual([[], 1_688]);
    answer(".gg", { waiters: 1 });
    expect([steps, timesOf(lock), lock.waiters]).toEqual([
      ["before 1688", "won"],
      [2_681, 2_681, 2_000, 1_003, 1_003, 2_000],
      3,
    ]);
    lock.renew(1_000);
    answer("ggg");
    expect([last()?.ttlMs, timesOf(lock), lock.waiters]).toEqual([
      2_000,
      [2_681, 2_681, 2_000, 1_003, 1_003, 2_000],
      0,
    ]);
  });

  test("a confirmation moves only the validity, and a restoration nothing", async () => {
    const { lock, answer, clock, last, steps } = await held("ggg", { ttlMs: 20_000 });
    lock.restore();
    answer("ggg");
    expect([timesOf(lock), steps.at(-1)]).toEqual([[10_147, 19_297, 20_000, 1_000, 1_000, 19_997], "won"]);
    await clock.advance(9_145);
    lock.renew(0);
    answer("ggg");
    expect([last()?.kind, timesOf(lock)]).toEqual([
      "confirm",
      [19_295, 19_297, 20_000, 10_148, 1_000, 10_852],
    ]);
  });

  test("C9: an extension first lets the servers hear of its TTL, and a restoration of none", async () => {
    const { lock, parts, last } = await held("g", { sharedKeys: ["k"] });
    const noted: number[] = [];
    parts.upkeep = { lists: { beforeExtension: (ms: number) => noted.push(ms) } };
    expect([lock.renew(5), lock.restore()].at(-1)).toBe(last());
    expect([noted, last()?.shape]).toEqual([[5, 0], "s"]);
  });

  test("every request has a TTL of at least 1 ms", async () => {
    const { lock, clock, voters } = await held();
    await clock.advance(5_000);
    for (const ask of [() => lock.renew(0), () => lock.keep(-1), () => lock.mend(), () => lock.keep(1.5)])
      ask();
    expect(voters[0]?.ballots.slice(1).map(({ kind, ttlMs }) => `${kind} ${ttlMs}`)).toEqual([
      "confirm 1",
      "keep 1",
      "mend 1",
      "keep 2",
    ]);
  });

  test.each([
    ["mm.", ["gone"]],
    ["gt.", []],
    ["gtu", []],
    ["guu", ["failed"]],
  ])("an extension with %s moves no time, and reports %j", async (letters, reported) => {
    const { lock, answer, steps } = await held();
    lock.renew(2_000);
    answer(letters);
    expect([steps, lock.validUntil]).toEqual([reported, 1_688]);
  });

  test("only the last round wins, and none after the release", async () => {
    const { lock, answer, steps } = await held();
    lock.renew(2_000);
    lock.renew(3_000);
    answer("ggg", {}, -2);
    lock.release();
    answer("ggg");
    expect([steps, lock.validUntil]).toEqual([[], 1_688]);
  });

  test("an earlier round proves it gone, and explains that until a later one wins", async () => {
    const { lock, answer, steps } = await held();
    const [first, second] = [lock.renew(2_000), lock.renew(2_000)];
    answer("m.g", {}, -2);
    expect([steps, lock.evidence === second]).toEqual([[], true]);
    answer(".m.", {}, -2);
    expect([steps, lock.evidence === first, lock.isRefused]).toEqual([["gone"], true, true]);
    answer("ggg");
    expect([second.hasCounted, lock.evidence, lock.isRefused]).toEqual([true, undefined, false]);
  });

  test.each([0, 1])("a round from %d ms before one that has won proves nothing", async (ms) => {
    const { lock, answer, clock, steps } = await held();
    lock.renew(2_000);
    await clock.advance(ms);
    lock.restore();
    answer("ggg");
    answer("mm.", {}, -2);
    expect([steps.at(-1), lock.isRefused]).toEqual(["won", false]);
  });

  test("from a token has no validity, and may be on every server", () => {
    const { fleet, voters, deadlines } = fleetOf(3, { isGuarded: false });
    const stamps = [{ name: "old", mark: 5 }];
    const lock = new HeldLock(
      fleet,
      { keys: ["k"], holder: "h", fence: 9, keeper: "new", from: "old" },
      undefined,
      stamps,
    );
    expect([lock.claim(), lock.stamps, lock.ttlMs, lock.waiters, lock.isRefused]).toEqual([
      { fence: 9, stamps, isValid: false, validUntil: -Infinity, isAdoption: false, trustsDisks: true },
      stamps,
      0,
      0,
      false,
    ]);
    expect(lock.serverNames).toHaveLength(3);
    lock.share();
    lock.renew(0);
    void lock.disown();
    expect([lock.release().uncertain, lock.release().until, deadlines]).toEqual([
      ["n0", "n1", "n2"],
      1_001,
      [],
    ]);
    expect(voters[2]).toMatchObject({
      ballots: [{ shape: "s", keeper: "new", from: "old" }],
      orders: [{ op: "disown", keeper: "new" }],
    });
  });

  test("C2: every round of an adoption is one, also after an earlier one has won late", async () => {
    const { lock, answer } = await held();
    lock.renew(1_000, "adopt");
    answer("ggg", { mark: at(5_000) });
    expect([lock.claim().isAdoption, lock.round?.win]).toEqual([true, undefined]);
  });

  test("from a token that has asked nothing is released once", () => {
    const { fleet, deadlines } = fleetOf();
    const lock = new HeldLock(
      fleet,
      { keys: ["k"], holder: "h", fence: 9, keeper: "-", from: "-" },
      undefined,
      [],
    );
    expect([lock.release().until, deadlines]).toEqual([0, []]);
  });

  test.each([
    ["renew", 6_003],
    ["mend", 2_000],
  ] as const)("is released once, wherever %s has sent it, until %i", async (step, until) => {
    const site = fleetOf();
    site.voters[2]!.standing = QUARANTINED;
    const { lock, released, voters } = await held("gg.", {}, site);
    expect(lock.serverNames).toEqual(["n0", "n1"]);
    lock[step](5_003 - 3);
    expect(lock.release()).toBe(lock.release(false));
    expect([released(), voters[0]?.releases[0]]).toMatchObject(["111", { until, wakes: true, fence: at(0) }]);
  });

  test("is released again where a request has died, or may run later", async () => {
    const { lock, answer, released, voters, deadlines } = await held("gggu.");
    lock.renew(1_000);
    lock.renew(1_000);
    answer("u....", {}, -2);
    answer(".gggt");
    lock.release();
    voters[4]?.releases[0]?.hear(4, undefined);
    answer("....g");
    expect(released()).toBe("11112");
    for (const run of deadlines) run();
    expect(released()).toBe("21122");
  });

  test("forgets a round only with its last answer, and keeps its stamps and where it has died", async () => {
    const { lock, answer, released, deadlines } = await held("gg.");
    lock.retireRound();
    expect(lock.round?.kind).toBe("lock");
    answer("..u");
    lock.retireRound();
    expect([lock.round, lock.stamps]).toEqual([undefined, [0, 1].map(() => ({ name: "old", mark: 5 }))]);
    lock.release();
    for (const run of deadlines) run();
    expect(released()).toBe("112");
  });

  test("is released again where its first request has died", async () => {
    const { lock, released, deadlines } = await held("ggu");
    lock.release();
    for (const run of deadlines) run();
    expect(released()).toBe("112");
  });

  test.each([
    ["mmg", [], false, true],
    ["mmm", [0], false, true],
    ["mmg", [0], true, true],
    ["mbb", [], false, false],
    ["yym", [0, 1], true, false],
  ])(
    "after %s with the young servers %j, it is lost with their data: %s, and refused: %s",
    async (letters, young, isLost, isRefused) => {
      const { lock, answer, voters } = await held();
      for (const server of young) voters[server]!.standing = QUARANTINED;
      lock.renew(0);
      answer(letters);
      expect([lock.isLostWithData, lock.isRefused]).toEqual([isLost, isRefused]);
    },
  );
});

test("a release is repeated where the acquire is answered after it, although an extension came between", async () => {
  const { lock, voters, answer, released } = await held("gg.");
  lock.renew(1_000);
  answer("ggg");
  lock.release().hear(2, undefined);
  answer("..g", {}, 0);
  expect([released(), voters[2]?.releases.at(-1)]).toEqual(["112", lock.releasing]);
});

test("a lock is kept again, until the same time, where an extension is answered after its keeping", async () => {
  const { lock, voters, answer, clock } = await held();
  const last = () => voters[0]?.ballots.slice(2).map(({ kind, ttlMs }) => `${kind} ${ttlMs}`);
  lock.renew(9_000);
  lock.keep(1_000);
  answer("g..", {}, 1);
  answer("gg.");
  await clock.advance(100);
  expect(last()).toEqual(["keep 1000"]);
  answer(".g.", {}, 1);
  expect(last()).toEqual(["keep 1000", "keep 900"]);
});
