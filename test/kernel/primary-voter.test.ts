/** M7 and M8: a cluster's primary as a voter, with one table for each slot. */
import { describe, expect, test } from "vitest";

import { PrimaryVoter, type Slots } from "../../src/cluster/primary-voter.ts";
import { SlotMarks } from "../../src/cluster/slot-marks.ts";
import { tableOf } from "../../src/cluster/slots.ts";
import type { Member } from "../../src/cluster/topology.ts";
import type { Confirmation } from "../../src/redis/authority.ts";
import type { Quarantine } from "../../src/single/standing.ts";
import { parseHead } from "../../src/table/calls.ts";
import { FIELDS } from "../../src/table/names.ts";
import type { Words } from "../../src/table/words.ts";
import { FIRST, headOf, SECOND, Site } from "./site.ts";
import { at, LONE, NO_PLAIN_KEY } from "./table/server.ts";

const [HOME, SLOT] = [1, 2];
const EXTEND = { kind: "extend", fence: at(0), ttlMs: 2_000 };
const [MOVED, ASK] = [new Error("MOVED 2 b:2"), new Error("ASK 2 b:2")];
const datedAt = (ms: number) => headOf("0", "young", at(ms));

/** The primary of three slots. The key `k` is in the second, and `k3` in the third. */
async function primaryWith(head = headOf(), options = {}, home = headOf()) {
  const member = { session: 0 };
  /** What the voter has asked of its cluster. */
  const told: string[] = [];
  const youths: [number, Quarantine | undefined, boolean][] = [];
  const topology = {
    slots: [HOME, SLOT, 3],
    home: HOME,
    reply: {} as Confirmation,
    isNamedByAll: true,
    replicas: [] as { phase: string }[],
    slotsOf: () => topology.slots,
    homeOf: () => topology.home,
    ownerOf: (slot: number) => (topology.slots.includes(slot) ? member : undefined),
    replicasOf: () => topology.replicas,
    confirm: async () => topology.reply,
    confirmAdmission: async () => topology.isNamedByAll,
    follow: async (slot: number) => void told.push(`follow ${slot}`),
    noteMove: () => told.push("move"),
    noteOpen: (slot: number) => told.push(`open ${slot}`),
    reach: async ({ host }: { host: string }) => {
      told.push(`reach ${host}`);
      const call = async (...words: string[]) => (words[0] === "ASKING" ? "OK" : site.link.call(...words));
      return { call, ask: (words: Words[]) => site.link.ask(words) };
    },
  };
  const cluster = {
    topology,
    marks: new SlotMarks(),
    slotOf: (key: string) => Number(key.slice(1) || SLOT),
    of: (keys: string[]) => ({
      outbox: { give: (_: unknown, servers: number) => told.push(`give ${keys.join()} ${servers}`) },
    }),
    noteYouth: (slot: number, _: unknown, quarantine: Quarantine | undefined, isWanted: boolean) =>
      youths.push([slot, quarantine, isWanted]),
  };
  const site: Site = new Site(
    "",
    { mode: "cluster", ...options },
    { ...LONE, hasForeignClients: "redlockClients" in options },
    (link, peers) => new PrimaryVoter(link, member as Member, peers, cluster as unknown as Slots),
  );
  const store = (slot: number, text: string, mark = "5") =>
    text === ""
      ? site.server.run("DEL", tableOf(slot))
      : site.server.run("HSET", tableOf(slot), FIELDS.head, text, FIELDS.mark, mark);
  const fieldOf = (slot: number, field: string) => site.server.run("HGET", tableOf(slot), field);
  store(HOME, home);
  store(SLOT, head);
  store(3, headOf());
  await site.during(() => site.events.up());
  const vote = async (request = {}) => (await site.take(request, 1))[0];
  return {
    site,
    voter: site.voter as PrimaryVoter,
    member,
    topology,
    told,
    youths,
    store,
    fieldOf,
    vote,
    verdict: async (request = {}) =>
      ((answer) => answer && (answer.reason ?? "granted"))(await vote(request)),
    stored: (slot = SLOT) => parseHead(fieldOf(slot, FIELDS.head)),
  };
}

describe("M8: a slot", () => {
  test("has its own table, whose head comes with the vote", async () => {
    const { site, voter, vote, fieldOf, youths } = await primaryWith(headOf("1", "own"));
    expect(await vote()).toMatchObject({ server: 0, incarnation: { name: "own", isOld: true } });
    expect([fieldOf(SLOT, "k"), fieldOf(HOME, "k"), youths]).toEqual([
      expect.stringMatching(/^alice/),
      null,
      [],
    ]);
    expect(await voter.read(["k"])).toMatchObject({ head: { name: "own" } });
    expect(await voter.read([])).toMatchObject({ head: { name: "old" } });
    expect(await voter.scan("")).toMatchObject({ keys: new Map([["k", { holder: "alice" }]]) });
    await voter.order({ op: "revoke", keys: ["k"], holder: "alice" });
    expect([fieldOf(SLOT, "k"), site.server.plain()]).toEqual([expect.stringContaining("!"), NO_PLAIN_KEY]);
  });

  test.each([
    ["is missing", "", {}],
    ["has come from another process", headOf().replace(FIRST, SECOND), {}],
    [
      "has come from another process, and the client checks that",
      headOf().replace(FIRST, SECOND),
      { infoInScripts: false },
    ],
  ])("begins an incarnation if its table %s", async (_, head, options) => {
    const { site, verdict, stored, youths } = await primaryWith(head, options);
    expect([await verdict(), site.log.includes("SCRIPT EXISTS")]).toEqual(["not-admitted", true]);
    expect(stored()).toMatchObject({ process: `master_replid:${FIRST}`, dateUs: at(1) });
    expect(youths[0]).toMatchObject([SLOT, { endsAt: 12_001 }, false]);
  });

  test.each([{}, { infoInScripts: false }])(
    "begins one after a restart that the connection has hidden (%j)",
    async (options) => {
      const { site, verdict, stored } = await primaryWith(headOf(), options);
      Object.assign(site.info, { run_id: SECOND, master_replid: SECOND });
      expect([await verdict(), stored()?.process, stored(HOME)?.process]).toEqual([
        "not-admitted",
        `master_replid:${SECOND}`,
        `master_replid:${SECOND}`,
      ]);
    },
  );

  test("C12: begins one if its mark has fallen, and then forgets the old mark", async () => {
    const { store, verdict, stored } = await primaryWith(headOf("1", `old@${at(9_000)}+1`));
    await verdict();
    store(SLOT, headOf("1", `old@${at(9_000)}+1`), "4");
    expect([await verdict({ keys: ["l2"] }), stored()?.past]).toEqual(["not-admitted", "data-loss"]);
    expect(await verdict(EXTEND)).toBe("granted");
  });

  test.each([
    [headOf("0"), datedAt(-60_000), false],
    [headOf(), datedAt(-60_000), true],
    [headOf("0"), headOf("1", "old", 1), true],
    [headOf("0"), headOf("0"), true],
  ])(
    "that is missing was lost if a table was used, or init has declared the home (%#)",
    async (head, home, is) => {
      const { voter, vote } = await primaryWith(head, {}, home);
      await vote(EXTEND);
      expect(voter.hasSeenUse).toBe(is);
    },
  );

  test.each([true, false])(
    "C12: forgets its mark only if this client has written its head (%s)",
    async (isAmended) => {
      const { voter, store, verdict } = await primaryWith();
      await verdict();
      store(SLOT, headOf(), "4");
      voter.noteHead({ slot: SLOT, text: "", head: undefined, isRolledBack: false, isAmended });
      expect(await verdict({ keys: ["l2"] })).toBe(isAmended ? "granted" : "not-admitted");
    },
  );

  test("C14: has its own count of evictions", async () => {
    const { site, store, verdict } = await primaryWith(headOf(), { redlockClients: true });
    site.info["evicted_keys"] = "1";
    store(HOME, `${headOf()}1`);
    await site.examine();
    expect(await verdict()).toBe("not-admitted");
  });

  test("gets the release that a closing voter leaves to its process", async () => {
    const { site, voter } = await primaryWith();
    site.link.server.runOnReturn = ([, words]) => site.log.push(`${words?.list[1]}`);
    site.instead.set("give", new Error("CLUSTERDOWN"));
    await site.give();
    expect(await site.during(() => voter.close())).toEqual([tableOf(SLOT), "close"]);
  });
});

describe("M7: every incarnation is a successor", () => {
  test("which is young for a horizon and a mandate, and contested for the mandate", async () => {
    const { site, vote, youths } = await primaryWith(datedAt(-500));
    expect(await vote(EXTEND)).toMatchObject({
      server: 0,
      incarnation: { isOld: false, contestedUntil: 1_500 },
    });
    expect(youths).toEqual([[SLOT, { cause: "new", endsAt: 11_500, longerMs: undefined }, true]]);
    await site.clock.advance(11_498);
    expect([await vote(EXTEND), await vote(EXTEND)]).toMatchObject([
      { incarnation: { isOld: false } },
      { incarnation: { isOld: true } },
    ]);
  });

  test("C8: a jump of its server's clock doesn't shorten that", async () => {
    const { site, vote, youths } = await primaryWith(datedAt(-7_000));
    site.aheadMs = 6_000;
    await vote(EXTEND);
    expect(youths[0]?.[1]?.endsAt).toBe(5_000);
  });

  test("C9: a longer horizon lengthens it", async () => {
    const { site, vote, youths } = await primaryWith(datedAt(0));
    site.peers.horizonMs = () => 30_000;
    await vote(EXTEND);
    expect(youths[0]?.[1]).toMatchObject({ endsAt: 32_000, longerMs: 30_000 });
  });

  test("unless the client has no guard", async () => {
    const { vote } = await primaryWith(datedAt(0), { restartGuard: "trust" });
    expect(await vote()).toMatchObject({ incarnation: { isOld: true } });
  });

  test.each([
    [true, at(1), 2],
    [false, Infinity, 0],
  ])(
    "and has no vote without a date, which needs every primary (%s)",
    async (isNamedByAll, dateUs, noted) => {
      const { topology, vote, stored, youths } = await primaryWith(headOf("0", "young", ""));
      topology.isNamedByAll = isNamedByAll;
      expect(await vote(EXTEND)).toMatchObject({
        reason: "not-admitted",
        detail: expect.stringMatching(/every master/),
      });
      expect([stored()?.dateUs, youths.filter(([slot]) => slot === SLOT).length]).toEqual([dateUs, noted]);
    },
  );

  test("the home's quarantine stops no other slot, and has all of them seen to", async () => {
    const { site, voter, stored, verdict } = await primaryWith("", {}, datedAt(0));
    expect([site.state, voter.standing.quarantine?.endsAt, stored()?.dateUs]).toEqual([
      "quarantined quarantined all",
      12_000,
      at(0),
    ]);
    expect(await verdict({ keys: ["k3"] })).toBe("granted");
    expect((await site.examine()).filter((command) => command === "HMGET")).toHaveLength(1);
  });

  test("so has a later incarnation of the home that is old already", async () => {
    const { site, store, stored } = await primaryWith("");
    expect([site.state, stored()]).toEqual(["votes admitted all", undefined]);
    store(HOME, headOf("1", "later"));
    await site.examine();
    expect(stored()).toBeDefined();
  });

  test("a home that another step has written is read again", async () => {
    const { site, voter } = await primaryWith();
    const reads = async (slot: number, isAmended: boolean) =>
      (
        await site.during(() =>
          voter.noteHead({ slot, text: "", head: undefined, isRolledBack: false, isAmended }),
        )
      ).length > 0;
    expect([await reads(HOME, true), await reads(HOME, false), await reads(SLOT, true)]).toEqual([
      true,
      false,
      false,
    ]);
  });
});

test("M7: a vote needs a mandate for its own slot", async () => {
  const { site, topology, verdict } = await primaryWith();
  topology.reply = { holds: (slot) => slot === 3 };
  await site.clock.advance(2_000);
  expect([await verdict(), await verdict({ keys: ["k3"] })]).toEqual(["not-admitted", "granted"]);
});

describe("a new map", () => {
  test("has the slots seen to that have come to this server", async () => {
    const { site, voter, topology, stored } = await primaryWith("");
    expect(await site.during(() => voter.onMap(new Set()))).toEqual([]);
    topology.slots.push(4);
    for (const slot of [4, 5]) await site.during(() => voter.onMap(new Set([slot])));
    expect([4, 5, SLOT].map((slot) => stored(slot) !== undefined)).toEqual([true, false, false]);
  });

  test("may move the home, and back, which is no rollback", async () => {
    const { site, voter, topology } = await primaryWith(headOf("1", "second"));
    const names = [];
    for (const home of [SLOT, HOME]) {
      topology.home = home;
      await site.during(() => voter.onMap(new Set()));
      names.push(voter.table.head?.name);
    }
    expect(names).toEqual(["second", "old"]);
  });

  test("without a slot of this server moves no home", async () => {
    const { site, voter, topology } = await primaryWith();
    Object.assign(topology, { slots: [], home: 0 });
    expect(await site.during(() => voter.onMap(new Set()))).toEqual([]);
  });

  test("sends a release that has failed to the present primary of its keys", async () => {
    const { site, voter, told } = await primaryWith();
    site.instead.set("give", new Error("CLUSTERDOWN"));
    await site.give();
    voter.onMap(new Set());
    expect(told).toEqual(["move", "give k 1"]);
  });

  test.each([
    ["wrong-password", 0, ["down"], true],
    ["wrong-password", 1, [], false],
    ["wrong-password", 0, ["down", "open"], false],
    ["no-database", 1, ["open"], true],
  ])(
    "decides whether %s needs an operator, after %i sessions and beside replicas %j",
    async (cause, session, phases, needs) => {
      const { site, voter, member, topology } = await primaryWith();
      const fresh = new PrimaryVoter(
        voter.link,
        member as Member,
        site.peers as never,
        { topology } as never,
      );
      Object.assign(site.link, { isReady: false, phase: "down", lastError: { cause, detail: "" } });
      site.peers.onChange = () => fresh.restate();
      member.session = session;
      topology.replicas = phases.map((phase) => ({ phase }));
      fresh.onMap(new Set());
      expect(fresh.standing).toMatchObject({ state: "unreachable", needsOperator: needs });
    },
  );
});

describe("M8: a slot that is leaving", () => {
  test.each([
    [MOVED, "not-admitted", ["follow 2", "move"]],
    [ASK, "error", []],
    [new Error("CLUSTERDOWN"), "error", ["move"]],
  ])("refuses a new lock with %s, and its server goes on voting", async (error, reason, asked) => {
    const { site, verdict, told } = await primaryWith();
    site.instead.set("take", error);
    expect([await verdict(), told, site.state]).toEqual([reason, asked, "votes admitted all"]);
  });

  test("tells a refused request only once the client has the new map", async () => {
    const { site, topology } = await primaryWith();
    topology.follow = () => new Promise((mapped) => site.clock.at(5, () => mapped(undefined)));
    site.instead.set("take", MOVED);
    const answers = await site.take({}, 4);
    expect(answers).toEqual([]);
    await site.clock.advance(1);
    expect(answers).toMatchObject([{ reason: "not-admitted" }]);
  });

  test("is told from any other error, which excludes its server", async () => {
    const { site, verdict, told } = await primaryWith();
    site.instead.set("take", new Error("OOM command not allowed"));
    expect([await verdict(EXTEND), told, site.state]).toEqual(["error", [], "out excluded all"]);
  });

  test.each([
    ["extend", "granted"],
    ["mend", "granted"],
    ["keep", "granted"],
    ["confirm", "error"],
    ["adopt", "error"],
  ])("lets only a valid lease go on: %s is %s", async (kind, is) => {
    const { site, verdict } = await primaryWith();
    await verdict();
    site.instead.set("take", ASK);
    expect([await verdict({ ...EXTEND, kind }), site.server.plain()[1]]).toEqual([
      is,
      is === "granted" ? 2_000 : 1_000,
    ]);
  });

  test("takes no extension's late reply for a rollback", async () => {
    const { site, verdict } = await primaryWith();
    await verdict();
    const { call } = site.link;
    site.link.call = async (...words) => {
      if (words[3] === "k") await site.take({ ...EXTEND, keys: ["l2"], fence: at(1) });
      return call(...words);
    };
    site.instead.set("take", ASK);
    const answers = await site.take(EXTEND, 5);
    await site.clock.advance(5);
    expect(answers).toMatchObject([{ mark: at(0) }]);
  });

  test.each([
    [{}, { nowUs: at(0) }],
    [{ waitReplicas: 1 }, { reason: "error" }],
    [{ redlockClients: true }, { reason: "missing" }],
  ])("has its table extended at the target with %j", async (options, answer) => {
    const { site, vote } = await primaryWith(headOf(), options);
    site.instead.set("take", ASK).set("EVAL", ASK);
    site.aheadMs = 500;
    expect(await vote(EXTEND)).toMatchObject(answer);
  });

  test.each([
    [MOVED, ["follow 2", "reach b"]],
    [ASK, []],
  ])("takes a release at once after %s", async (error, asked) => {
    const { site, vote, told, fieldOf } = await primaryWith();
    await vote();
    site.instead.set("give", error);
    expect([await site.give(), told]).toEqual([[undefined], asked]);
    expect([fieldOf(SLOT, "k"), site.server.plain()]).toEqual([null, NO_PLAIN_KEY]);
  });

  test.each([
    [ASK, ["open 1"], /being moved/],
    [MOVED, ["move"], /another server/],
    [new Error("ERR odd"), [], /odd/],
  ])("is reported if it is the home, and a reading ends with %s", async (error, asked, detail) => {
    const { site, voter, told } = await primaryWith();
    site.instead.set("HMGET", error);
    await site.examine();
    expect([told, voter.standing.detail]).toEqual([asked, expect.stringMatching(detail)]);
  });
});

describe("T9: a sweep", () => {
  test("takes the slot that was used last, and the next 16 of the others", async () => {
    const { site, voter, topology, vote } = await primaryWith();
    await vote();
    topology.slots = Array.from({ length: 40 }, (_, index) => 10 + index);
    const { ask } = site.link;
    const swept: (string | undefined)[] = [];
    site.link.ask = (words) => (swept.push(words[1]?.list[1]), ask(words));
    await voter.sweep();
    await voter.sweep();
    const next = (from: number) => [SLOT, ...topology.slots.slice(from, from + 16)].map(tableOf);
    expect(swept).toEqual([...next(0), ...next(16)]);
  });

  test.each([
    [6, 0],
    [7, 7],
  ])("of a table with %i ended entries removes %i, beside a slot that fails", async (count, removed) => {
    const { site, voter, vote } = await primaryWith(headOf(), {}, headOf());
    for (let index = 0; index < count; index++) await vote({ keys: [`${index}3`] });
    await vote();
    await site.clock.advance(2_000);
    site.instead.set("sweep", MOVED);
    expect(await voter.sweep()).toBe(removed);
  });
});

test("a voter that closes ends its walk and its renewals", async () => {
  const { site, voter, topology, vote } = await primaryWith(headOf("0", "young", ""));
  topology.isNamedByAll = false;
  await vote({ keys: ["k3"] });
  await site.during(() => voter.onMap(new Set([SLOT])));
  expect([await site.during(() => voter.close()), site.clock.pending]).toEqual([["close"], 0]);
});
