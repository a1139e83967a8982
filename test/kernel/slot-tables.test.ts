/** T1, M7 and M8: how a primary's slots begin their incarnations, and get their dates. */
import { describe, expect, test } from "vitest";

import { type SlotHead, SlotTables } from "../../src/cluster/slot-tables.ts";
import { tableOf } from "../../src/cluster/slots.ts";
import type { Link } from "../../src/redis/link.ts";
import type { Peers } from "../../src/single/admission.ts";
import { parseHead } from "../../src/table/calls.ts";
import { FIELDS } from "../../src/table/names.ts";
import { FIRST, headOf, SECOND, Site } from "./site.ts";
import { at } from "./table/server.ts";

const UNDATED = headOf("0", "young", "");
const FORMER = headOf().replace(FIRST, SECOND);
const range = (count: number) => Array.from({ length: count }, (_, slot) => slot);

/** A primary that has one slot for each head. An empty one is a missing table. */
function primaryWith(heads: readonly string[], options = {}) {
  const site = new Site("", { mode: "cluster", ...options });
  const { clock, link, server } = site;
  const store = (slot: number, head: string) => server.run("HSET", tableOf(slot), FIELDS.head, head);
  const textOf = (slot: number) => (server.run("HGET", tableOf(slot), FIELDS.head) as string | null) ?? "";
  for (const [slot, head] of heads.entries()) if (head !== "") store(slot, head);
  /** When heads were read, and how many. */
  const batches: [at: number, size: number][] = [];
  const { call } = link;
  link.call = (...words) => {
    if (words.join() === "INFO") batches.push([clock.now(), 0]);
    if (words[0] === "HMGET") (batches.at(-1) as number[])[1]!++;
    return call(...words);
  };
  const owner = {
    link: link as unknown as Link,
    slots: range(heads.length),
    hasSeenUse: false,
    isNamed: true,
    asked: [] as (readonly number[])[],
    noted: [] as SlotHead[],
    async confirmDate(slots: readonly number[]) {
      owner.asked.push(slots);
      clock.skip(5);
      return owner.isNamed;
    },
    noteHead: (found: SlotHead) => void owner.noted.push(found),
  };
  site.peers.timeUs = () => at(clock.now());
  const tables = new SlotTables(owner, site.peers as unknown as Peers);
  /** Its requests leave after 1 ms. */
  const tend = (slot = 0, rolledBack?: string) =>
    Promise.all([tables.tend(slot, rolledBack), clock.advance(10)]);
  return {
    site,
    clock,
    owner,
    tables,
    batches,
    store,
    textOf,
    tend,
    headOf: (slot = 0) => parseHead(textOf(slot)),
  };
}

describe("a slot that a call has met", () => {
  test("is left alone if its head is right and dated", async () => {
    const { site, owner, tend } = primaryWith([headOf(), ""]);
    await tend();
    expect([site.log, owner.asked]).toEqual([["INFO", "HMGET"], []]);
    expect(owner.noted).toMatchObject([{ slot: 0, text: headOf(), isAmended: false }]);
  });

  test.each([
    ["", false, "new"],
    ["", true, "data-loss"],
    [FORMER, false, "data-loss"],
    [FORMER.replace("1|1", "1|0"), false, "new"],
    [FORMER.replace("1|1", "1|0").replace("new", "failover"), false, "data-loss"],
  ])(
    "begins an incarnation, and is dated after all primaries have named its server (%#)",
    async (head, hasSeenUse, past) => {
      const primary = primaryWith([head]);
      primary.owner.hasSeenUse = hasSeenUse;
      await primary.tend();
      const begun = { beganUs: at(1), dateUs: at(6), process: `master_replid:${FIRST}`, isUsed: false, past };
      expect([primary.headOf(), primary.owner.asked]).toMatchObject([begun, [[0]]]);
      expect(primary.owner.noted[0]).toMatchObject({ head: begun, isAmended: true });
    },
  );

  test("keeps its mark", async () => {
    const { site, tend, headOf: stored } = primaryWith([FORMER]);
    site.server.run("HSET", tableOf(0), FIELDS.mark, "70");
    await tend();
    expect(stored()?.firstMark).toBe(71);
  });

  test.each([
    [headOf(), true],
    [headOf("1", "replaced"), false],
  ])("C12: begins one if it still has the head that was found rolled back (%#)", async (text, begins) => {
    const { tables, tend, textOf } = primaryWith([headOf()]);
    void tables.tend(0, text);
    await tend();
    expect(textOf(0) !== headOf()).toBe(begins);
  });

  test.each([
    ["a later version's head", "2|", {}],
    ["a read-only client", "", { readOnly: true }],
    ["a read-only client, and no date", UNDATED, { readOnly: true }],
    ["no guard, and no date", UNDATED, { restartGuard: "trust" }],
  ])("gets no write with %s", async (_, head, options) => {
    const { site, owner, tend } = primaryWith([head], options);
    await tend();
    expect([site.log, owner.noted.length]).toEqual([["INFO", "HMGET"], 1]);
  });

  test.each([
    [51, at(51)],
    [51.001, at(6)],
  ])("has a date %d ms after the start lowered if that is over 50 ms ahead", async (ms, dateUs) => {
    const primary = primaryWith([headOf("0", "young", at(ms))]);
    await primary.tend();
    expect(primary.headOf()?.dateUs).toBe(dateUs);
  });

  test("has no date raised", async () => {
    const primary = primaryWith([headOf("0", "young", at(100))]);
    primary.site.aheadMs = 200;
    await primary.tend();
    expect(primary.headOf()?.dateUs).toBe(at(100));
  });

  test("gets no date while a primary names another server, or from another session", async () => {
    const [unnamed, replaced] = [primaryWith([UNDATED]), primaryWith([UNDATED])];
    unnamed.owner.isNamed = false;
    replaced.site.instead.set("TIME", () => replaced.site.link.session++);
    await Promise.all([unnamed.tend(), replaced.tend()]);
    expect([unnamed.textOf(0), replaced.textOf(0)]).toEqual([UNDATED, UNDATED]);
  });

  test.each([
    ["HMGET", new Error("MOVED 0 b:2")],
    ["amend", new Error("ASK 0 b:2")],
    ["amend", "OK"],
    ["amend", [at(0), null]],
  ])("is passed over if its %s ends with %s, unlike the others of its turn", async (command, reply) => {
    const { site, owner, tables, tend, batches } = primaryWith([FORMER, FORMER]);
    owner.slots = [];
    site.instead.set(command, reply);
    void tables.tend(0);
    await tend(1);
    expect([owner.noted.map(({ slot }) => slot), owner.asked, batches]).toEqual([[1], [[1]], [[1, 2]]]);
  });

  test("is read again for a later call", async () => {
    const { tend, batches } = primaryWith([headOf()]);
    await tend();
    await tend();
    expect(batches).toHaveLength(2);
  });

  test("in quarantine is looked at again, at most every 500 ms", async () => {
    const { clock, tables, batches } = primaryWith([headOf()]);
    for (const ms of [499, 1, 0]) {
      tables.lookAgain([0]);
      await clock.advance(ms);
    }
    expect(batches.map(([ms]) => ms)).toEqual([0, 500]);
  });
});

describe("M8: the slots that nobody uses", () => {
  const right = (count: number) => range(count).map(() => headOf());

  test("begin once another slot of their server has had to", async () => {
    const { clock, tend, headOf: stored } = primaryWith(["", ""]);
    await tend();
    await clock.advance(10);
    expect(stored(1)?.dateUs).toBe(at(11));
  });

  test.each([{ restartGuard: "trust" }, { readOnly: true }])("are left alone with %j", async (options) => {
    const { clock, tables, batches } = primaryWith([""], options);
    tables.walk([0]);
    await clock.advance(10);
    expect(batches).toEqual([]);
  });

  test("are read 64 at a time, with a pause of 50 ms that doubles while others have done the work", async () => {
    const { clock, owner, tables, batches } = primaryWith(right(129));
    tables.walk(owner.slots);
    tables.walk([128]);
    await clock.advance(150);
    expect([batches, clock.pending]).toEqual([
      [
        [0, 64],
        [50, 64],
        [150, 1],
      ],
      0,
    ]);
    tables.walk([7]);
    expect(batches).toHaveLength(4);
  });

  test("are walked however many they are", async () => {
    const { clock, tables, batches } = primaryWith([]);
    tables.walk(range(1_000));
    tables.close();
    await clock.advance(0);
    expect(batches).toEqual([[0, 64]]);
  });

  test("follow without a pause after a batch that needed this client", async () => {
    const { clock, owner, tables, batches } = primaryWith([UNDATED, ...right(64)]);
    tables.walk(owner.slots);
    await clock.advance(100);
    expect(batches).toEqual([
      [0, 64],
      [5, 1],
    ]);
  });

  test("are taken in a random order, so that clients share them", async () => {
    const { site, clock, owner, tables } = primaryWith(right(128));
    site.peers.random = () => 0.5;
    tables.walk(owner.slots);
    await clock.advance(0);
    expect(owner.noted[0]?.slot).toBe(64);
  });

  test("aren't all read again for a call during the walk", async () => {
    const { clock, owner, tables, batches, store, tend } = primaryWith(right(65));
    tables.walk(owner.slots);
    await clock.advance(0);
    store(0, UNDATED);
    await tend();
    await clock.advance(1_000);
    expect(batches.map(([, size]) => size)).toEqual([64, 1, 1]);
  });

  test("are tried until the cluster names their server, at least every 2 s, and until the voter closes", async () => {
    const { clock, owner, tables, batches } = primaryWith([UNDATED]);
    owner.confirmDate = async () => false;
    tables.walk([0]);
    await clock.advance(7_200);
    tables.close();
    await clock.advance(0);
    expect([batches.map(([ms]) => ms), clock.pending]).toEqual([
      [0, 50, 150, 350, 750, 1_550, 3_150, 5_150, 7_150],
      0,
    ]);
  });

  test.each(["INFO", "TIME"])("are tried again after a fault at %s", async (command) => {
    const { site, clock, tables, headOf: stored } = primaryWith([UNDATED]);
    site.instead.set(command, command === "INFO" ? new Error("LOADING") : () => site.link.session++);
    tables.walk([0]);
    await clock.advance(100);
    expect(stored()?.dateUs).toBeLessThan(Infinity);
  });

  test("aren't tried again if they need no date", async () => {
    const { clock, tables, batches } = primaryWith([UNDATED]);
    tables.walk([0]);
    await clock.advance(1_000);
    expect(batches).toHaveLength(1);
  });
});

describe("C13: init", () => {
  test("reads 512 slots at a time, begins those that are due, and dates none", async () => {
    const { tables, batches } = primaryWith(["", ...range(512).map(() => headOf())]);
    const found = await tables.readAll();
    expect([found.length, found[0]?.head?.dateUs, batches]).toEqual([
      513,
      Infinity,
      [
        [0, 512],
        [0, 1],
      ],
    ]);
  });

  test("ends the walk", async () => {
    const { clock, owner, tables, batches } = primaryWith([UNDATED]);
    owner.isNamed = false;
    tables.walk([0]);
    await clock.advance(10);
    await tables.readAll();
    await clock.advance(1_000);
    expect(batches).toHaveLength(2);
  });

  test.each([
    ["that it has read", UNDATED, 0, 1],
    ["that another client has dated since", headOf("0", "young", 9), 0, 2],
    ["that has begun since", headOf("0", "later", 9), 9, 1],
  ])("declares only an incarnation of the same name: one %s", async (_, since, dateUs, writes) => {
    const { site, owner, tables, store } = primaryWith([UNDATED, headOf()]);
    const seen = await tables.readAll();
    store(0, since);
    const log = await site.during(() => tables.declare(seen));
    expect([log.length, owner.noted.find(({ slot }) => slot === 0)?.head?.dateUs]).toEqual([writes, dateUs]);
  });

  test("gives up after three tries", async () => {
    const { site, tables } = primaryWith([headOf("0", "young", 1)]);
    const seen = await tables.readAll();
    let tries = 0;
    site.link.ask = () => Promise.reject(new Error(`ASK ${tries++} b:2`));
    await tables.declare(seen);
    expect(tries).toBe(3);
  });
});
