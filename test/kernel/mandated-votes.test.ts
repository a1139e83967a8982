/** M1 to M3 in a voter: a server's answer counts only under a mandate. */
import { describe, expect, test } from "vitest";

import type { Confirmation } from "../../src/redis/authority.ts";
import { RedisVoter } from "../../src/single/redis-voter.ts";
import { digestOf } from "../../src/table/calls.ts";
import { headOf, Site } from "./site.ts";
import { at, LONE } from "./table/server.ts";

const DENIED = { fault: "another is named" };
const UNMANDATED = { reason: "not-admitted", detail: "no mandate: another is named" };

/** Confirmed at the time 0. Later questions get `reply` after 10 ms. */
async function mandated(reply: Confirmation = {}) {
  const site = new Site();
  site.source.lastsMs = 1_830;
  await site.during(() => site.events.up());
  site.source.confirm = () => {
    site.log.push("confirm");
    return new Promise((resolve) => site.clock.at(site.clock.now() + 10, () => resolve(reply)));
  };
  return site;
}

describe("M1: a vote", () => {
  test("under a mandate counts at once", async () => {
    const site = await mandated();
    expect([await site.take(), site.log]).toMatchObject([[{ born: 5 }], ["take"]]);
  });

  test("without one is asked for beside the question, and waits for its answer", async () => {
    const site = await mandated();
    await site.clock.advance(1_831);
    const answers = await site.take({}, 9);
    expect([answers, site.log.slice(0, 2)]).toEqual([[], ["confirm", "take"]]);
    await site.clock.advance(1);
    expect(answers).toMatchObject([{ born: 5 }]);
  });

  test.each(["alice", "bob"])(
    "doesn't count after a denial, and nor does a refusal (%s holds)",
    async (holder) => {
      const site = await mandated(DENIED);
      site.server.take({ holder, ttlMs: 9_000 });
      await site.clock.advance(1_831);
      expect(await site.take({ kind: "extend", fence: 9 }, 10)).toEqual([UNMANDATED]);
      expect([site.state, site.voter.standing.detail]).toEqual(["out unadmitted none", UNMANDATED.detail]);
    },
  );

  test("needs one as soon as the standing has followed its source", async () => {
    const site = await Site.up();
    Object.assign(site.source, { lastsMs: 1_830, confirm: async () => DENIED });
    site.voter.update();
    expect(await site.take()).toEqual([UNMANDATED]);
  });

  test("that has failed waits for no mandate", async () => {
    const site = await mandated();
    await site.clock.advance(1_831);
    site.instead.set("take", new Error("BUSY"));
    expect(await site.take()).toMatchObject([{ reason: "error" }]);
  });
});

test.each([
  ["lock", UNMANDATED],
  ["adopt", UNMANDATED],
  ["extend", { born: 9 }],
])("M3: only a new lease needs its mandate until the reply: %s", async (kind, answer) => {
  const site = await mandated(DENIED);
  site.instead.set("take", () => new Promise<void>((arrive) => site.clock.at(1_831, arrive)));
  const answers = await site.take({ kind, fence: kind === "lock" ? 0 : 9 }, 1_841);
  expect(answers.at(-1)).toMatchObject(answer);
});

test("a voter that closes renews no mandate", async () => {
  const site = await mandated();
  await site.take();
  await site.voter.close();
  expect(site.clock.pending).toBe(0);
});

describe("an admission", () => {
  const SUCCESSION = {
    key: "a",
    epoch: 0,
    needsOwnDate: false,
    hasPredecessor: true,
    handOverMs: 2_000,
    contestMs: 2_000,
  };

  test.each([
    [{}, "out unadmitted leases"],
    [{ restartGuard: "trust" }, "votes admitted all"],
  ])("M2: with %j, finds a successor %s until its name has a date", async (options, state) => {
    const site = new Site(headOf("1", "old", at(-60_000)), options);
    site.source.succession = SUCCESSION;
    await site.during(() => site.events.up());
    expect(site.state).toBe(state);
  });

  test("M2: stores a successor's date under its name", async () => {
    const site = new Site(headOf("1", "old", at(-60_000)));
    site.source.succession = SUCCESSION;
    await site.during(() => site.events.up());
    await site.voter.date("old", at(0));
    expect(site.head).toMatchObject({ dateUs: at(-60_000), names: { [digestOf("a")]: at(0) } });
  });

  test("M5: excludes a server to which its source objects", async () => {
    const site = new Site();
    site.source.noteReading = async () => "watched";
    await site.during(() => site.events.up());
    expect(site.voter.standing).toMatchObject({ state: "excluded", detail: "watched", needsOperator: true });
  });

  test("writes nothing by a reading whose session has ended while the source looked at it", async () => {
    const site = new Site("");
    site.source.noteReading = async () => (site.link.session++, undefined);
    await site.during(() => site.events.up());
    expect([site.head, site.voter.isFit]).toEqual([undefined, false]);
  });

  test.each([
    [undefined, 751],
    [{ primaryName: "locks" }, 1_830],
  ])("asks the address unless the client has Sentinels (%j)", (sentinels, lastsMs) => {
    const { voter } = new Site(
      headOf(),
      {},
      LONE,
      (link, peers) => new RedisVoter(Object.assign(link, { dialler: { sentinels } }), 2, peers),
    );
    expect(voter.mandate.source.lastsMs).toBe(lastsMs);
  });
});

test.each([
  [{}, 2_000],
  [{ addressMoveMs: 915 }, 3_000],
])(
  "M2: behind Sentinel, a client with %j lets a successor wait %i ms longer",
  async (options, handOverMs) => {
    const behindSentinels = { dialler: { sentinels: {} }, sentinels: { epoch: 1 } };
    const { voter } = new Site(
      headOf(),
      options,
      LONE,
      (link, peers) => new RedisVoter(Object.assign(link, behindSentinels), 2, peers),
    );
    await voter.mandate.source.noteReading?.(new Map(), 0, undefined);
    expect(voter.mandate.source.succession?.handOverMs).toBe(handOverMs);
  },
);
