/** M5: which server behind an address is a successor, which needs a mandate, and what a probe confirms. */
import dns from "node:dns";

import { describe, expect, test, vi } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import { ByAddress } from "../../src/mandate/address.ts";
import { resolveOptions } from "../../src/options/settings.ts";
import { resolvable } from "../../src/redis/address/name-lookups.ts";
import type { Confirmation, Refusal } from "../../src/redis/authority.ts";
import type { Route } from "../../src/redis/connection.ts";
import type { Link } from "../../src/redis/link.ts";
import type { Query } from "../../src/redis/reader.ts";
import { digestOf, type Head } from "../../src/table/calls.ts";
import { FIRST, RUN, SECOND } from "./site.ts";
import { at, LONE } from "./table/server.ts";

type Fields = Record<string, string | undefined>;

const [USUAL_MS, BRIEF_MS] = [1_830, 751];
const REPLICA = { slave0: "ip=b,state=online,offset=1", repl_backlog_active: "1" };
const BACKLOG = { repl_backlog_active: "1" };
const RESTARTED = { run_id: "d".repeat(40), master_replid: SECOND };
const PROMOTED = { master_replid2: SECOND };
const LOCAL = { key: "127.0.0.1:6379", epoch: 0, needsOwnDate: false, elsewhereUs: -Infinity };
const FAILED = { fault: "no route" };

/** A server that `init` has declared, at an address that the client has just reached. */
function behind(route: Route | undefined, options = {}) {
  const clock = new VirtualClock();
  const settings = resolveOptions({ mode: "single", nodes: ["redis://a"], ...options });
  const world = {
    head: { dateUs: 0, process: `master_replid:${FIRST}`, names: {} } as Partial<Head> | undefined,
    reachedAgoMs: 0,
    reply: {} as Confirmation,
    probeMs: 0,
    /** Whether each probe has knocked. */
    knocks: [] as boolean[],
    /** By command. */
    replies: { PUBSUB: ["__sentinel__:hello"] } as Record<string, unknown>,
    calls: [] as string[],
  };
  const link = {
    name: "127.0.0.1:6379",
    session: 1,
    dialler: { route },
    server: { connection: { way: { endpoint: { host: "10.0.0.1", port: 6_379 }, ends: "addr=c laddr=s" } } },
    probe: { reachedAgoMs: () => world.reachedAgoMs, leftRunId: undefined as string | undefined },
    async call(command: string) {
      world.calls.push(command);
      const reply = world.replies[command];
      return typeof reply === "function" ? (reply as () => unknown)() : reply;
    },
    read: <T>({ ask }: Query<T>): Promise<T> => ask(link),
    async confirm(_: string, knocks: boolean) {
      world.knocks.push(knocks);
      clock.skip(world.probeMs);
      return world.reply;
    },
  };
  const peers = { settings, terms: LONE, clock };
  const source = new ByAddress(link as unknown as Link, peers, () => world.head as Head | undefined);
  const read = (fields: Fields = {}) => {
    const all = { run_id: RUN, master_replid: FIRST, master_replid2: "000", tcp_port: "6379", ...fields };
    const lines = Object.entries<string | undefined>(all).filter(([, value]) => value !== undefined);
    return source.noteReading(
      new Map(lines as [string, string][]),
      at(clock.now()),
      world.head as Head | undefined,
    );
  };
  return { clock, world, link, source, read, probe: () => source.confirm(RUN) };
}

describe("a successor", () => {
  test.each<[string, Fields[], boolean]>([
    ["has not been read", [], false],
    ["is the first", [{}], false],
    ["has a replica", [REPLICA, REPLICA], false],
    ["has restarted", [{}, RESTARTED], false],
    ["follows one with only a backlog", [BACKLOG, RESTARTED], false],
    ["was promoted", [PROMOTED], true],
    ["was promoted, and has restarted since", [PROMOTED, RESTARTED], true],
    ["follows one with a replica", [REPLICA, RESTARTED], true],
    ["follows one whose replica had left", [REPLICA, {}, RESTARTED], true],
    ["would hide a promotion", [{ master_replid: undefined, master_replid2: undefined }], true],
    ["hides only its run ID", [{ run_id: undefined }], false],
    ["has both IDs, and no field for an earlier one", [{ master_replid2: undefined }], false],
  ])("is a server that %s: %j, %s", async (_, readings, is) => {
    const { source, read } = behind("direct");
    for (const fields of readings) await read(fields);
    expect(source.succession?.handOverMs).toBe(is ? 7_465 : 0);
  });

  test("is any server once the user has set addressMoveMs, and waits for that on a fast clock", async () => {
    const { source, read } = behind("direct", { addressMoveMs: 915 });
    await read();
    expect(source.succession).toEqual({
      ...LOCAL,
      hasPredecessor: true,
      handOverMs: 3_000,
      contestMs: 3_000,
    });
  });

  test("M3: may also be any other server at an address that can move, which is contested for a brief mandate", () => {
    expect([behind("direct").source.succession, behind("fixed").source.succession]).toEqual([
      { ...LOCAL, hasPredecessor: false, handOverMs: 0, contestMs: expect.closeTo(BRIEF_MS / 0.915) },
      undefined,
    ]);
  });

  test.each([
    [{}, false, 0],
    [{}, true, 5_000],
    [PROMOTED, true, 5_000 - 7_465],
  ])("C12: with %j, after a probe (%s), was reached by no client until %i ms", async (fields, probes, ms) => {
    const { clock, source, read, probe } = behind("direct");
    await read();
    clock.skip(5_000);
    if (probes) await probe();
    // As a clock that is slow by 8.5% counts 20 s.
    clock.skip(probes ? 18_300 : 13_300);
    await read({ ...RESTARTED, ...fields });
    expect(source.succession?.elsewhereUs).toBeCloseTo(at(ms - 1_700), 0);
  });

  test.each([
    [RUN, true],
    [FIRST, false],
  ])("has taken the address from the last server while that still ran (%#)", async (leftRunId, is) => {
    const { link, source, read } = behind("direct");
    link.probe.leftRunId = leftRunId;
    await read();
    await read();
    expect(source.succession?.handOverMs).toBe(0);
    await read(RESTARTED);
    expect(source.succession?.handOverMs).toBe(is ? 7_465 : 0);
  });
});

describe("M2: a name needs a date of its own", () => {
  test.each<[string, Route, object, boolean]>([
    ["redis.example:6379", "direct", {}, true],
    ["redis.example:6379/3", "direct", { addressMoveMs: 0 }, true],
    ["10.0.0.1:6379", "forwarded", {}, true],
    ["fd00::1:6379", "forwarded", {}, true],
    ["localhost.example:6379", "direct", {}, true],
    ["10.0.0.1:6379", "fixed", { addressMoveMs: 0 }, false],
    ["redis.example:6379", "direct", { readOnly: true }, false],
    ["localhost:6379", "forwarded", {}, false],
    ["127.0.0.2:6379/1", "forwarded", {}, false],
    ["::1:6379", "forwarded", {}, false],
    ["/run/redis:1", "direct", {}, false],
  ])("if it is %s, on the route %s, with %j: %s", async (name, route, options, needs) => {
    const { link, source, read } = behind(route, options);
    link.name = name;
    await read();
    expect(source.succession?.needsOwnDate).toBe(needs);
  });

  test.each([
    [{}, ["CLIENT"]],
    [{ [digestOf("10.0.0.1:6379")]: 5 }, []],
  ])(
    "unless its route is fixed, which the reading asks for if the head lacks that date (%#)",
    async (names, calls) => {
      const { link, world, read } = behind(undefined);
      link.name = "10.0.0.1:6379";
      Object.assign(world.head ?? {}, { names });
      await read();
      expect(world.calls).toEqual(calls);
    },
  );
});

describe("a mandate", () => {
  test.each<[Route | undefined, object, Fields, number | undefined]>([
    ["direct", {}, {}, BRIEF_MS],
    ["forwarded", {}, REPLICA, BRIEF_MS],
    [undefined, {}, {}, BRIEF_MS],
    ["direct", { addressMoveMs: 0 }, {}, USUAL_MS],
    ["fixed", {}, {}, undefined],
    ["fixed", { addressMoveMs: 0 }, {}, USUAL_MS],
    ["fixed", {}, REPLICA, USUAL_MS],
    ["fixed", {}, BACKLOG, USUAL_MS],
    ["fixed", {}, PROMOTED, USUAL_MS],
    ["direct", { restartGuard: "trust" }, REPLICA, undefined],
    ["direct", { readOnly: true }, REPLICA, undefined],
  ])("on the route %s with %j, for a server with %j, lasts %s ms", async (route, options, fields, ms) => {
    const { source, read } = behind(route, options);
    await read(fields);
    expect(source.lastsMs).toBe(ms);
  });

  test("begins with the connection, if the client knows when that was opened", () => {
    const { world, link, source } = behind("direct");
    world.reachedAgoMs = 30;
    expect(source.reachedAt).toBe(-30);
    Object.assign(link, { probe: undefined });
    expect(source.reachedAt).toBe(-Infinity);
  });

  test("is brief until the client has found that the address can't move", async () => {
    const { clock, world, source, read, probe } = behind(undefined);
    world.replies["CLIENT"] = "addr=c laddr=s";
    await read();
    expect(source.lastsMs).toBe(BRIEF_MS);
    await Promise.all([probe(), clock.advance(0)]);
    expect(source.lastsMs).toBeUndefined();
  });
});

describe("the route", () => {
  test("is asked for once in each session, with the first probe after a reading", async () => {
    const { clock, world, link, read, probe } = behind(undefined);
    const counts = [];
    for (const step of [probe, read, probe, probe, () => link.session++, probe]) {
      await Promise.all([step(), clock.advance(0)]);
      counts.push(world.calls.length);
    }
    expect(counts).toEqual([0, 0, 1, 1, 1, 2]);
  });

  test.each([
    [{ dateUs: 1 }, {}, true],
    [{ process: "another" }, {}, true],
    [{ dateUs: 1, isUsed: true }, {}, false],
    [{ dateUs: 1 }, { restartGuard: "trust" }, false],
  ])(
    "is asked for with the reading of a head with %j, by a client with %j: %s",
    async (head, options, is) => {
      const { world, read } = behind(undefined, options);
      Object.assign(world.head ?? {}, head);
      await read();
      expect(world.calls).toEqual(is ? ["CLIENT"] : []);
    },
  );
});

describe("a server at a fixed address may have a replica", () => {
  test.each<[string, Fields[], boolean]>([
    ["without a sign of one", [{}, {}], false],
    ["after a restart that has changed its replication ID", [{}, RESTARTED], false],
    ["after a restart that has ended its backlog", [BACKLOG, RESTARTED], false],
    ["after its backlog has gone", [BACKLOG, {}], true],
    ["with a new replication ID", [{}, { master_replid: SECOND }], true],
  ])("%s: %j, %s", async (_, readings, may) => {
    const { source, read } = behind("fixed");
    for (const fields of readings) await read(fields);
    expect(source.lastsMs).toBe(may ? USUAL_MS : undefined);
  });

  test.each<[Fields[], Confirmation, boolean]>([
    [[BACKLOG, {}], {}, false],
    [[BACKLOG, {}], FAILED, true],
    [[BACKLOG], {}, true],
    [[REPLICA, {}], {}, true],
  ])("until a probe follows the end of a mere backlog (%#)", async (readings, reply, may) => {
    const { world, source, read, probe } = behind("fixed");
    for (const fields of readings) await read(fields);
    world.reply = reply;
    await probe();
    expect(source.lastsMs).toBe(may ? USUAL_MS : undefined);
  });

  test.each([
    [BACKLOG, {}],
    [{ master_replid: SECOND }, BACKLOG],
  ])("if it had a backlog at any time of that probe (%#)", async (before, during) => {
    const { source, read, probe } = behind("fixed");
    await read();
    await read(before);
    await Promise.all([probe(), read(during)]);
    expect(source.lastsMs).toBe(USUAL_MS);
  });

  test("if its connection was over a minute old at the first reading", async () => {
    const lastsMsAfter = async (reachedAgoMs: number) => {
      const { world, source, read } = behind("fixed");
      world.reachedAgoMs = reachedAgoMs;
      await read();
      return source.lastsMs;
    };
    expect([await lastsMsAfter(60_000), await lastsMsAfter(60_001)]).toEqual([undefined, USUAL_MS]);
  });

  test("and an old connection hides no promotion", async () => {
    const { world, source, read } = behind("fixed");
    world.reachedAgoMs = 60_001;
    await read(PROMOTED);
    expect(source.succession).toBeDefined();
  });

  test.each([
    [undefined, USUAL_MS],
    [{ dateUs: at(-70_499) }, USUAL_MS],
    [{ dateUs: at(-70_500) }, undefined],
  ])("unless the address has led to it a minute after its quarantine (%#)", async (head, ms) => {
    const { world, source, read } = behind("fixed");
    Object.assign(world, { head, reachedAgoMs: 500 });
    await read();
    expect(source.lastsMs).toBe(ms);
  });

  test.each([
    [{ dateUs: at(0) }, {}, true],
    [{ dateUs: 0 }, {}, false],
    [{ dateUs: at(0) }, { restartGuard: "trust" }, false],
  ])("so with the head %j and %j, a quiet client must read and probe it: %s", async (head, options, must) => {
    const { world, source, read } = behind("direct", options);
    world.head = head;
    await read();
    expect(source.isUnsettled).toBe(must);
  });

  test("which neither time nor a reading shows, but a probe after that reading", async () => {
    const { clock, world, source, read, probe } = behind("fixed");
    world.head = { dateUs: at(0) };
    await read();
    clock.skip(70_000);
    await probe();
    await read();
    expect(source.lastsMs).toBe(USUAL_MS);
    await probe();
    expect(source.lastsMs).toBeUndefined();
  });
});

describe("a probe", () => {
  test.each<[Fields, Confirmation, Confirmation]>([
    [{}, {}, {}],
    [{}, FAILED, { holds: expect.any(Function) }],
    [{}, { ...FAILED, hasMoved: true }, { ...FAILED, hasMoved: true }],
    [REPLICA, {}, {}],
    [REPLICA, FAILED, FAILED],
  ])("of a server with %j that ends with %j counts as %j", async (fields, reply, counts) => {
    const { clock, world, read, probe } = behind("direct");
    await read(fields);
    clock.skip(100);
    Object.assign(world, { reply, probeMs: 300 });
    expect([await probe(), world.knocks]).toEqual([counts, [false]]);
  });

  test.each<[string, boolean, Confirmation[], number, Fields]>([
    ["a slow failure", true, [FAILED], 226, {}],
    ["a quick one", false, [FAILED], 225, {}],
    ["no other", false, [], 226, {}],
    ["a failure and a success", false, [FAILED, {}], 226, {}],
    ["a failure and a move", false, [FAILED, { ...FAILED, hasMoved: true }], 226, {}],
    ["a failure at another process", false, [FAILED], 226, RESTARTED],
  ])("that hangs after %s counts after 225 ms: %s", async (_, counts, replies, probeMs, fields) => {
    const { clock, world, read, probe } = behind("direct");
    await read();
    world.probeMs = probeMs;
    for (world.reply of replies) await probe();
    world.probeMs = 0;
    await read(fields);
    world.reply = new Promise(() => {}) as Confirmation;
    const results: Confirmation[] = [];
    void probe().then((result) => results.push(result));
    await clock.advance(225);
    expect(results).toEqual([]);
    await clock.advance(1);
    expect(results).toEqual(counts ? [{ holds: expect.any(Function) }] : []);
  });

  test("before the first reading doesn't knock", async () => {
    const { world, probe } = behind("direct");
    expect([await probe(), world.knocks]).toEqual([{}, [false]]);
  });

  test("that has failed stops counting once the server shows a replica", async () => {
    const { world, read, probe } = behind("direct");
    await read();
    world.reply = FAILED;
    const { holds } = (await probe()) as { holds: (slot: undefined) => boolean };
    expect(holds(undefined)).toBe(true);
    await read(REPLICA);
    expect(holds(undefined)).toBe(false);
  });

  test.each<[Refusal, string, boolean]>([
    ["knock", "# Errorstats\nerrorstat_NOPROTO:count=RISING", true],
    ["knock", "# Errorstats\nerrorstat_NOPROTO:count=1", false],
    ["knock", "# Stats", true],
    ["login", "# Errorstats", true],
    ["connection", "# Errorstats", true],
  ])(
    "whose %s is refused confirms a server without replicas that shows %j: %s",
    async (refusal, info, is) => {
      const { world, read, probe } = behind("direct");
      let count = 0;
      await read();
      world.reply = { fault: "WRONGPASS", refusal };
      world.replies["INFO"] = () => info.replace("RISING", String(++count));
      const fault = is ? undefined : "its address may lead to another server, and WRONGPASS";
      expect([(await probe()).fault, [...world.knocks], (await probe()).fault]).toEqual([
        fault,
        [false, true],
        fault,
      ]);
    },
  );

  test.each([
    [["10.0.0.1", "10.0.0.3"], ["10.0.0.2", "10.0.0.1"], true],
    [["10.0.0.1"], ["10.0.0.2"], false],
    [[], ["10.0.0.2"], true],
  ])("that fails confirms the server, if the name had %j and has %j: %s", async (before, now, is) => {
    const { link, world, read, probe } = behind("direct");
    const answerOf = (addresses: string[]) => addresses.map((address) => ({ address, family: 4 }));
    using _ = vi
      .spyOn(dns, "lookup")
      .mockImplementation((...all: unknown[]) =>
        (all.at(-1) as (...reply: unknown[]) => void)(null, answerOf(now)),
      );
    link.name = "moving.test:6379";
    Object.assign(link.probe, { addresses: answerOf(before) });
    await resolvable({ host: "moving.test" }, new AbortController().signal);
    await read();
    world.reply = { ...FAILED, refusal: "connection" as const };
    expect((await probe()).fault).toBe(is ? undefined : "its name has another address now, and no route");
  });

  /** Each INFO shows one more refusal, and a replica that has acknowledged the stream as it was at the last. */
  function refusing(syncs: number) {
    const all = behind("direct");
    let count = 0;
    all.world.reply = { fault: "full", refusal: "connection" };
    all.world.replies["INFO"] = () =>
      `uptime_in_seconds:1\nrejected_connections:${++count}\nsync_full:${syncs}\nsync_partial_ok:0\nconnected_slaves:1\n` +
      `slave0:ip=b,state=online,offset=${count}\nmaster_repl_offset:${count}`;
    const isConfirmed = async () => {
      const [{ fault }] = await Promise.all([all.probe(), all.clock.advance(2_000)]);
      return fault === undefined;
    };
    return { ...all, isConfirmed };
  }

  test.each([
    [0, true],
    [1, false],
  ])("M6: that a new process refuses confirms it only if init has declared it (%#)", async (dateUs, is) => {
    const { world, read, isConfirmed } = refusing(1);
    world.head = { dateUs };
    await read(REPLICA);
    expect(await isConfirmed()).toBe(is);
  });

  test.each([
    [3, true],
    [4, false],
  ])(
    "M6: that is refused confirms a server if no replica has left since a reading (%#)",
    async (syncs, is) => {
      const { clock, world, read, probe, isConfirmed } = refusing(syncs);
      const { reply } = world;
      await read({ ...REPLICA, sync_full: "2", sync_partial_ok: "1", connected_slaves: "1" });
      clock.skip(5_000);
      world.reply = {};
      await probe();
      world.reply = reply;
      expect(await isConfirmed()).toBe(is);
    },
  );
});

describe("Sentinels that watch a server", () => {
  const WATCHED = { ...REPLICA, pubsub_channels: "1" };

  test("take its vote, since the address may not follow their failover", async () => {
    expect(await behind("direct").read(WATCHED)).toMatch(/^Sentinels watch it.*addressMoveMs/);
    expect(await behind(undefined).read(WATCHED)).toMatch(/^Sentinels watch it/);
  });

  test.each<[string, Route | undefined, object, Fields]>([
    ["behind a proxy", "forwarded", {}, WATCHED],
    ["behind another port", undefined, {}, { ...WATCHED, tcp_port: "7000" }],
    ["with addressMoveMs", "direct", { addressMoveMs: 0 }, WATCHED],
    ["without a guard", "direct", { restartGuard: "trust" }, WATCHED],
    ["if it has no replica", "direct", {}, { pubsub_channels: "1" }],
    ["if it has no subscriber", "direct", {}, { ...WATCHED, pubsub_channels: "0" }],
  ])("aren't looked for %s", async (_, route, options, fields) => {
    expect(await behind(route, options).read(fields)).toBeUndefined();
  });

  test("do so from its start, since it may be the old primary that has restarted", async () => {
    const { world, read } = behind("fixed");
    world.head = undefined;
    expect(await read({ pubsub_channels: "1" })).toMatch(/^Sentinels watch it/);
  });

  test("do so until it restarts, also when they no longer reach it", async () => {
    const { read } = behind("fixed");
    await read(WATCHED);
    expect([await read(REPLICA), await read(RESTARTED)]).toEqual([
      expect.stringMatching(/^Sentinels/),
      undefined,
    ]);
  });

  test("are told from other subscribers by their channel", async () => {
    const { world, read } = behind("direct");
    world.replies["PUBSUB"] = [];
    expect(await read(WATCHED)).toBeUndefined();
  });
});
