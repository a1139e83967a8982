/** T1, T9, C9 and C10: heads, sweeps, horizons, lists and reads. */
import { describe, expect, test } from "vitest";

import * as calls from "../../../src/table/calls.ts";
import { FIELDS, TABLE } from "../../../src/table/names.ts";
import { OTHER_TYPE } from "../../../src/table/snapshot.ts";
import { at, LONE, Server, USED } from "./server.ts";

const PLACE = { sinceUs: at(-5), staysMs: 2_000, claimMs: 0, owner: "web" };

describe("T1: a head", () => {
  const amend = (server: Server, known: string, head: calls.Head, resetsMark?: boolean) =>
    server.run(...calls.amend(known, head, resetsMark).list);
  const fresh = calls.newHead("id", {
    process: "process",
    past: "data-loss",
    lineage: "lineage",
    evicted: "7",
  });

  test("is written only over the one that the client has read", () => {
    const server = new Server();
    expect([amend(server, "", fresh), server.mark]).toEqual([[at(0), USED], 5]);
  });

  test("that is new gets the time and a raised mark, also on a full server", () => {
    const server = Object.assign(new Server(), { isFull: true });
    expect(amend(server, USED, fresh)).toEqual([at(0), `1|0|process|id@${at(0)}+6||data-loss|lineage|7`]);
    expect([calls.parseHead(server.head), server.mark]).toEqual([
      { ...fresh, name: `id@${at(0)}+6`, beganUs: at(0), firstMark: 6 },
      6,
    ]);
  });

  test.each([
    ["", false],
    [USED, true],
  ])("begins with the mark 1 in a new table, and after a reset (%#)", (known, resetsMark) => {
    const server = new Server(LONE, known);
    amend(server, known, fresh, resetsMark);
    expect([calls.parseHead(server.head)?.firstMark, server.mark]).toEqual([1, 1]);
  });

  test("keeps its name and the mark when it is dated", () => {
    const server = new Server();
    const dated = { ...(calls.parseHead(USED) as calls.Head), dateUs: 77 };
    amend(server, USED, dated);
    expect([calls.parseHead(server.head), server.mark]).toEqual([dated, 5]);
  });
});

describe("T9: a sweep", () => {
  const sweep = (server: Server, caller = {}, keptUs?: number) =>
    server.run(...calls.sweep(caller, keptUs).list);
  function held(): Server {
    const server = new Server();
    server.take();
    server.take({ key: "read\nby", shape: "s" });
    return server;
  }

  test("removes the entries that ended 10 minutes ago, also on a full server, and raises the mark", () => {
    const server = Object.assign(held(), { isFull: true });
    expect(sweep(server.to(601_000))).toBe(0);
    expect([sweep(server.to(601_000.001)), server.rest, server.mark]).toEqual([2, [], at(1_000) + 1]);
  });

  test("does nothing after its deadline, or without a head", () => {
    const server = held().to(700_000);
    expect(sweep(server, { deadlineUs: at(699_999) })).toBe(0);
    server.run("HDEL", TABLE, FIELDS.head);
    expect(sweep(server)).toBe(0);
    server.run("HSET", TABLE, FIELDS.head, USED);
    expect(sweep(server, { deadlineUs: at(700_000) })).toBe(2);
  });

  test("C8: leaves what a holder relies on by the client's reckoning", () => {
    const server = held().to(700_000);
    const removed = [1_000, 999].map((doubtUs) =>
      sweep(server, { reckoned: { nowUs: at(1_001), slackUs: 0, doubtUs } }),
    );
    expect(removed).toEqual([0, 2]);
  });

  test("goes on where the last one has stopped, and keeps no ended entry in a crowded table", () => {
    const server = new Server();
    server.take({ keys: Array.from({ length: 150 }, (_, index) => `k${index}`) });
    server.take({ key: "living", ttlMs: 9_000 });
    const inCrowd = () => server.to(2_000).run(...calls.sweep({}).list.with(-2, "10"));
    expect(inCrowd()).toBeLessThanOrEqual(calls.SWEEP_STEP);
    expect(server.rest).toContain("cursor");
    inCrowd();
    expect(server.rest).toEqual(["living"]);
  });

  test("leaves a writer's plain key, which may be another library's by now", () => {
    const server = new Server();
    server.take();
    server.to(2_000).run("SET", "k", "alice", "PX", "1");
    sweep(server, {}, 0);
    expect([server.rest, server.plain()]).toEqual([[], ["alice", 1]]);
  });

  test("removes a line only without waiters, and never takes a list for an entry", () => {
    const server = new Server();
    server.order({ op: "queue", key: "k", isWatcher: false, place: PLACE });
    server.run("HSET", TABLE, FIELDS.lists, "list\n- 0 - 1 1 1 1 1 1");
    sweep(server, {}, 0);
    expect(server.rest).toEqual(["line:k", "lists", "waiting"]);
    sweep(server.to(2_001), {}, 0);
    expect(server.rest).toEqual(["lists"]);
  });
});

describe("enlist", () => {
  const enlist = (
    server: Server,
    id: string,
    lastsMs: number,
    horizons: Parameters<typeof calls.enlist>[0] = [],
  ) => server.run(...calls.enlist(horizons, id, `[${id}]`, lastsMs).list);

  test("C10: replies with the lists that are in use and came earlier, also on a full server", () => {
    const server = Object.assign(new Server(), { isFull: true });
    expect([enlist(server, "a", 100), enlist(server, "b", 200), enlist(server, "c", 300)]).toEqual([
      [],
      [["[a]", 100_000]],
      [
        ["[a]", 100_000],
        ["[b]", 200_000],
      ],
    ]);
    expect(enlist(server.to(100), "b", 1)).toEqual([["[a]", 0]]);
    expect(enlist(server.to(100.001), "a", 500)).toEqual([
      ["[b]", 99_999],
      ["[c]", 199_999],
    ]);
    enlist(server.to(200), "b", 1_000);
    expect(server.field(FIELDS.lists)).toBe(`${at(1_200)} b [b]\n${at(300)} c [c]\n${at(600.001)} a [a]\n`);
  });

  test("C10: a list that only reads takes no place", () => {
    const server = new Server();
    enlist(server, "a", 0);
    expect(server.rest).toEqual([]);
    server.run(...calls.enlist([], "a", "[a]", 0.001).list);
    expect(server.rest).toEqual(["lists"]);
  });

  test("keeps the last run with each quarantine for 30 days, unless a longer one ran no earlier", () => {
    const server = new Server();
    const ran = (...runs: [quarantineMs: number, atMs: number][]) => {
      const given = runs.map(([quarantineMs, atMs]) => ({ quarantineMs, atUs: at(atMs) }));
      server.run(...calls.enlist([], "a", "[a]", 0, given).list);
      return server.field(FIELDS.runs);
    };
    expect(ran([9, -1], [100, -7], [20, -5], [100, -5], [100, -9], [100, -6])).toBe(
      `100 ${at(-5)}\n9 ${at(-1)}\n`,
    );
    expect(ran([9, 0], [100, -8])).toBe(`100 ${at(-5)}\n9 ${at(0)}\n`);
    server.to(30 * 86_400_000 - 5);
    expect([ran(), server.to(30 * 86_400_000) && ran(), server.rest]).toEqual([
      `9 ${at(0)}\n`,
      undefined,
      [],
    ]);
  });

  test("C9: stores a horizon for 10 minutes, unless one is in use that is longer and no younger", () => {
    const server = new Server();
    enlist(server, "a", 0, [{ ms: 20, sinceUs: 5 }]);
    enlist(server.to(1), "a", 0, [
      { ms: 10, sinceUs: 5 },
      { ms: 10, sinceUs: 4 },
      { ms: 30, sinceUs: 9 },
    ]);
    enlist(server.to(2), "a", 0, [
      { ms: 30, sinceUs: 7 },
      { ms: 10, sinceUs: 3 },
      { ms: 30, sinceUs: 8 },
    ]);
    expect(server.field(FIELDS.horizon)).toBe(
      `20 ${at(600_000)} 5\n10 ${at(600_002)} 3\n30 ${at(600_002)} 7\n`,
    );
    enlist(server.to(600_002), "a", 0);
    expect(server.field(FIELDS.horizon)).toMatch(/^10 .*\n30 .*\n$/);
    enlist(server.to(600_003), "a", 0);
    expect(server.rest).toEqual([]);
  });
});

test("a read shows entries, plain keys, waiters and notes, and writes nothing", () => {
  const server = new Server();
  server.take();
  server.take({ holder: "bob", place: PLACE });
  server.run("HSET", "hash", "field", "text");
  Object.assign(server, { isFull: true }).order({ op: "note", key: "note", text: "hourly", ttlMs: 70 });
  expect(server.read("k", "hash", "note", "free")).toMatchObject({
    nowUs: at(0),
    mark: 5,
    head: { isUsed: true },
    keys: [
      {
        holder: "alice",
        remainingMs: 1_000,
        entries: [{ fence: at(0) }],
        waiters: [{ waiter: "me", owner: "web", sinceUs: at(-5) }],
      },
      { holder: OTHER_TYPE, remainingMs: Infinity, entries: [] },
      { holder: "hourly", remainingMs: 70 },
      { holder: undefined, remainingMs: 0, waiters: [] },
    ],
  });
  expect(server.commands.filter((name) => /SET|DEL/.test(name))).toEqual([]);
});
