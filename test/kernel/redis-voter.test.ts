/** A voter and its admission. */
import { describe, expect, test } from "vitest";

import { ConnectionEndedError } from "../../src/redis/connection.ts";
import { RedisVoter } from "../../src/single/redis-voter.ts";
import { Batch } from "../../src/single/voter.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import { Bridge } from "../../src/upgrade/bridge.ts";
import { at, LONE, QUORUM } from "./table/server.ts";
import { FIRST, headOf, LOCK, RUN, SECOND, Site } from "./site.ts";

const ENDED = new ConnectionEndedError();
const VOTES = "votes admitted all";
const [UNDATED, EXCLUDED] = ["out unadmitted leases", "out excluded none"];

describe("an admission", () => {
  test("reads a server before its first vote, and writes nothing to one that is in order", async () => {
    const site = new Site();
    site.server.run("HSET", TABLE, FIELDS.horizon, `5 ${at(9)} 0\n`);
    expect([
      site.voter.standing.state,
      site.voter.isFit,
      (await site.take())[0]?.reason,
      site.voter.isDating,
    ]).toEqual(["unreachable", false, "not-admitted", false]);
    site.events.up();
    expect([site.state, site.voter.isExamining]).toEqual(["recovering connecting none", true]);
    await site.clock.advance(0);
    expect([site.state, site.voter.isExamining, site.log]).toEqual([
      VOTES,
      false,
      ["INFO", "TIME", "HMGET", "SCRIPT EXISTS", "is a", "time", "horizons"],
    ]);
    expect(site.voter).toMatchObject({
      name: "a",
      index: 2,
      runId: RUN,
      formerRunId: undefined,
      due: undefined,
      info: new Map(Object.entries(site.info)),
      found: { nowUs: at(0) },
    });
  });

  test("uses a greeting only if the session has come up with it, and only once", async () => {
    const site = new Site();
    const [greeter, other] = [{ read: site.link.read }, { read: site.link.read }];
    const readings = async (greeted: object | undefined, up: typeof greeter | undefined) => {
      if (greeted) site.events.greet?.(greeted as never);
      return (await site.during(() => site.events.up(up))).filter((step) => step === "INFO").length;
    };
    expect([
      await readings(greeter, greeter),
      await readings(undefined, greeter),
      await readings(greeter, other),
      await readings(undefined, undefined),
    ]).toEqual([0, 1, 1, 1]);
  });

  test("resolves once the server has been read", async () => {
    const site = new Site();
    await site.voter.examine();
    expect(site.state).toBe(VOTES);
  });

  test("counts only for its own session", async () => {
    const site = await Site.up();
    site.link.session++;
    site.voter.update();
    expect([site.state, site.voter.isFit]).toEqual(["recovering undefined none", false]);
    for (const step of ["HMGET", "SCRIPT LOAD"]) {
      site.hasScript = 0;
      site.instead.set(step, () => site.link.session++);
      expect([(await site.examine()).includes("time"), site.voter.isFit]).toEqual([step !== "HMGET", false]);
    }
    site.link.isReady = false;
    expect(await site.examine()).toEqual([]);
  });

  test("that is asked for during another one follows it", async () => {
    const site = await Site.up();
    const second = Promise.withResolvers<void>();
    site.instead.set("INFO", () => site.instead.set("INFO", () => second.promise));
    await site.during(() => [site.voter.examine(), site.voter.examine()]);
    expect([site.log.filter((step) => step === "time").length, site.voter.isExamining]).toEqual([1, true]);
  });

  test.each([
    [999, "unreachable"],
    [1_001, undefined],
  ])("a connection that ends after %i ms of quiet is %s", async (ms, state) => {
    const site = await Site.up();
    await site.clock.advance(ms);
    Object.assign(site.link, { isReady: false, phase: "reconnecting" });
    site.events.down(site.link.lastError as never);
    expect(site.voter.standing.state).toBe(state);
  });

  test.each([
    ["INFO", new Error("LOADING"), EXCLUDED, true],
    ["TIME", new Error("BUSY"), EXCLUDED, false],
    ["TIME", ENDED, "recovering connecting none", false],
  ])("that %s fails with %s is %s, and dials again: %s", async (step, error, state, redials) => {
    const site = new Site();
    site.instead.set(step, error);
    expect([
      (await site.during(() => site.events.up())).includes("redial"),
      site.state,
      site.voter.isFit,
    ]).toEqual([redials, state, false]);
    site.events.down(site.link.lastError as never);
    expect(site.voter.standing.state).not.toBe("excluded");
    await site.examine();
    expect(site.state).toBe(VOTES);
  });

  test.each([
    [{ redis_mode: "sentinel" }, new Error("ERR unknown command"), "is a Sentinel", true, false],
    [{ redis_mode: "cluster" }, ["1", "1000000"], "proxy", true, false],
    [{ redis_version: "4" }, undefined, "Redis 4", true, false],
    [{ role: "slave" }, undefined, "give the address of the master$", false, true],
    [{ master_replid: undefined, run_id: undefined }, undefined, "accept that with", true, false],
  ])("refuses a server with %j", async (fields, time, words, needsOperator, redials) => {
    const site = new Site();
    Object.assign(site.info, fields);
    if (time) site.instead.set("TIME", time);
    const log = await site.during(() => site.events.up());
    expect([site.voter.standing, log.includes("redial"), log.includes("amend")]).toMatchObject([
      { takes: "none", needsOperator, detail: expect.stringMatching(words) },
      redials,
      false,
    ]);
  });

  test("a permission that is missing needs an operator, unless the server has worked", async () => {
    const [fresh, worked] = [new Site(), await Site.up()];
    for (const site of [fresh, worked])
      await (site.instead.set("HMGET", new Error("NOPERM")), site.examine());
    expect([fresh, worked].map(({ voter }) => voter.standing.needsOperator)).toEqual([true, false]);
  });

  test("leaves a later version's table and a twin's alone", async () => {
    const later = await Site.up("2|later");
    expect([later.state, later.voter.standing.needsOperator, later.server.head]).toEqual([
      EXCLUDED,
      true,
      "2|later",
    ]);
    const twin = new Site("");
    Object.assign(twin.peers, { twin: {}, objection: "a twin" });
    await twin.examine();
    expect([twin.state, twin.voter.isFit, twin.server.head]).toEqual([EXCLUDED, true, undefined]);
  });

  test("loads a script that is missing", async () => {
    const site = await Site.up();
    site.hasScript = 0;
    site.instead.set("SCRIPT LOAD", new Error("NOPERM"));
    expect([(await site.examine()).slice(-2), site.state]).toEqual([["time", "SCRIPT LOAD"], VOTES]);
  });
});

describe("T1, C12: an incarnation", () => {
  test("begins on a server without a table, and has no vote until a horizon after its date", async () => {
    const site = await Site.up("");
    const { name = "" } = site.head ?? {};
    expect([site.head, site.state]).toMatchObject([
      {
        name: expect.stringMatching(/^[\w-]{11}@/),
        process: `master_replid:${FIRST}`,
        past: "new",
        dateUs: Infinity,
      },
      UNDATED,
    ]);
    site.voter.isDating = true;
    site.voter.update();
    expect(site.voter.standing.kind).toBe("recovering");
    const dates = [];
    for (const [whose, dateUs] of [
      ["other", 1],
      [name, at(0)],
      [name, at(-50)],
      [name, at(-51)],
    ] as const)
      dates.push((await site.voter.date(whose, dateUs), site.head?.dateUs));
    expect(dates).toEqual([Infinity, at(0), at(0), at(-51)]);
    site.voter.update();
    expect(site.state).toBe("quarantined quarantined leases");
  });

  test.each([
    [new Error("OOM"), EXCLUDED],
    ["OK", EXCLUDED],
    [ENDED, UNDATED],
  ])("whose date fails with %s is %s", async (reply, state) => {
    const site = await Site.up("");
    site.instead.set("amend", reply);
    await site.voter.date(site.head?.name ?? "", at(0));
    site.voter.update();
    expect(site.state).toBe(state);
  });

  test.each([
    ["a restart", { run_id: SECOND }, "", "data-loss"],
    ["a promotion", { master_replid2: FIRST }, "", "failover"],
    ["a demotion", {}, "cmdstat_slaveof:calls=1", "data-loss"],
    ["a first replica", {}, "", undefined],
  ])("after %s with a new replication ID", async (_, fields, counted, past) => {
    const site = await Site.up("");
    await site.voter.amend({ ...site.head!, dateUs: 0, isUsed: true });
    const { name } = site.head ?? {};
    Object.assign(site.info, { master_replid: SECOND, ...fields });
    site.statistics += `\n${counted}`;
    expect(await site.take()).toMatchObject([{ reason: "not-admitted" }]);
    expect([site.head?.name === name, site.head]).toMatchObject([
      past === undefined,
      { process: `master_replid:${SECOND}`, past: past ?? "new", isUsed: past === undefined },
    ]);
    expect([site.voter.runId, site.voter.formerRunId]).toEqual(
      "run_id" in fields ? [SECOND, RUN] : [RUN, undefined],
    );
  });

  test("begins with a new replication ID if the server hides its statistics", async () => {
    const site = await Site.up();
    [site.statistics, site.info["master_replid"]] = ["", SECOND];
    await site.examine();
    expect(site.head).toMatchObject({ isUsed: false, lineage: "" });
  });

  test.each([
    [{}, "data-loss"],
    [{ evicted_keys: "1" }, "eviction"],
    [{ maxmemory: "9", maxmemory_policy: "allkeys-lru", evicted_keys: "0" }, "data-loss"],
  ])("after a lost table with %j has the past %s", async (fields, past) => {
    const site = await Site.up();
    Object.assign(site.info, fields);
    site.server.run("DEL", TABLE);
    await site.take();
    expect(site.head?.past).toBe(past);
  });

  test.each([
    [{ redlockClients: true }, "volatile-lru", ["take", "INFO"], "eviction"],
    [{ redlockClients: true }, "noeviction", ["take"], "eviction"],
    [{ redlockClients: true, allowEviction: true }, "volatile-lru", ["take"], "new"],
    [{}, "allkeys-lru", ["take"], "new"],
  ])(
    "C14: with %j under %s, a new lock needs %j, and after an eviction the past is %s",
    async (options, maxmemory_policy, steps, past) => {
      const site = new Site("", options);
      Object.assign(site.info, { maxmemory: "9", maxmemory_policy, evicted_keys: "3" });
      await site.examine();
      await site.voter.amend({ ...site.head!, dateUs: 0 });
      expect([await site.take(), site.log]).toMatchObject([[{ waiters: 0 }], steps]);
      site.info["evicted_keys"] = "4";
      expect([await site.take({ kind: "extend", fence: 1 }), site.log]).toMatchObject([
        [{ waiters: 0 }],
        ["take"],
      ]);
      expect((await site.take({ keys: ["other"] }))[0]?.reason).toBe(
        steps.length > 1 ? "not-admitted" : undefined,
      );
      await site.examine();
      expect(site.head).toMatchObject({ past, evicted: past === "new" ? "3" : "4" });
    },
  );

  test.each([
    [6_000, ["take"]],
    [6_001, ["take", "INFO"]],
  ])("C14: %i ms after a reading without a limit, a new lock needs %j", async (ms, steps) => {
    const site = new Site("", { redlockClients: true });
    site.info["maxmemory_policy"] = "noeviction";
    await site.examine();
    await site.voter.amend({ ...site.head!, dateUs: 0 });
    await site.clock.advance(ms);
    await site.take();
    expect(site.log.filter((step) => step !== "time")).toEqual(steps);
  });

  test("keeps the mark of the last one", async () => {
    const site = await Site.up();
    site.info["master_replid"] = SECOND;
    await site.examine();
    expect(site.head?.firstMark).toBe(6);
  });

  test("begins when the mark has fallen, and counts no vote from before", async () => {
    const site = await Site.up("");
    await site.voter.amend({ ...site.head!, dateUs: 0 });
    await site.take();
    site.server.run("HSET", TABLE, FIELDS.mark, "1");
    expect([await site.take({ keys: ["other"] }), site.state]).toMatchObject([
      [{ reason: "not-admitted" }],
      UNDATED,
    ]);
  });

  test("that another client has begun has no vote before this one has read it", async () => {
    for (const head of [headOf("1", "new"), headOf().replace(`master_replid:${FIRST}`, "run_id")]) {
      const site = await Site.up();
      site.server.run("HSET", TABLE, FIELDS.head, head);
      site.instead.set("INFO", () => new Promise(() => {}));
      expect([await site.take(), site.state]).toMatchObject([
        [{ reason: "not-admitted" }],
        "recovering undefined none",
      ]);
    }
  });

  test("two replies that show a change cause one reading", async () => {
    const site = await Site.up();
    site.server.run("DEL", TABLE);
    const ballot = (kind: "lock" | "keep") =>
      site.peers.outbox.take({ ...LOCK, kind, hear: () => {} }, 1 << 2);
    const log = await site.during(() => [ballot("keep"), ballot("lock")]);
    expect(["take", "INFO"].map((step) => log.filter((each) => each === step).length)).toEqual([2, 1]);
  });

  test.each([
    ["", "out unadmitted none"],
    [headOf(), "out unadmitted none"],
  ])("is only due for a client that reads (%#)", async (head, state) => {
    const site = new Site(head, { readOnly: true });
    site.info["master_replid"] = SECOND;
    await site.examine();
    expect([site.state, site.voter.due?.isUsed, site.server.head ?? ""]).toEqual([state, false, head]);
  });

  test("C8: gets a later date when a lone server jumps in its quarantine", async () => {
    const site = await Site.up(headOf("0", "young", at(0)));
    site.aheadMs = 60_000;
    await site.examine();
    expect([site.head?.dateUs, site.voter.standing.kind]).toEqual([at(60_000), "quarantined"]);
  });
});

describe("a vote", () => {
  async function besideLibrary(info: Site["info"]) {
    const site = new Site("", { redlockClients: true });
    Object.assign(site.info, { evicted_keys: "0", ...info });
    await site.examine();
    await site.voter.amend({ ...site.head!, dateUs: 0 });
    await site.take({ keys: ["first"] });
    return site;
  }

  test("C12: that waits for INFO shows no older table when a later one has a larger mark", async () => {
    const site = await besideLibrary({ maxmemory: "9", maxmemory_policy: "volatile-lru" });
    const info = Promise.withResolvers<void>();
    site.instead.set("INFO", () => info.promise);
    const answers = await site.take();
    await site.take({ kind: "extend", keys: ["first"], fence: at(2_000) });
    await site.during(info.resolve);
    expect([answers, site.state]).toMatchObject([[{ waiters: 0 }], VOTES]);
  });

  test("C12: on a session that has been replaced neither counts nor shows an older table", async () => {
    const site = await Site.up();
    const { run } = site.link;
    let deliver = () => {};
    site.link.run = (command, now, answered, ...rest) =>
      run(command, now, (...reply) => (deliver = () => answered(...reply)), ...rest);
    const answers = await site.take();
    site.link.run = run;
    await site.reconnect();
    await site.take({ kind: "extend", fence: at(0) });
    await site.during(deliver);
    expect([answers, site.state]).toMatchObject([[{ reason: "not-admitted" }], VOTES]);
  });

  test("ends a server's refusal only once its check has passed", async () => {
    const site = await besideLibrary({ maxmemory: "9", maxmemory_policy: "volatile-lru" });
    site.instead.set("INFO", new Error("BUSY"));
    await site.take({ keys: ["a"] });
    const info = Promise.withResolvers<void>();
    site.instead.set("INFO", () => info.promise);
    await site.take({ keys: ["b"] });
    const before = site.voter.standing.kind;
    await site.during(info.resolve);
    expect([before, site.state]).toEqual(["out", VOTES]);
  });

  test("C14: needs INFO 6 s after a reading was asked for, however late that was handled", async () => {
    const site = await besideLibrary({ maxmemory_policy: "noeviction" });
    site.instead.set("TIME", () => new Promise<void>((done) => site.clock.at(6_001, done)));
    await site.during(() => site.voter.examine(), 6_001);
    await site.take();
    expect(site.log).toContain("INFO");
  });

  test("C14: needs INFO while the head lacks the last reading's count of evictions", async () => {
    const site = await besideLibrary({ maxmemory_policy: "noeviction" });
    site.info["evicted_keys"] = "1";
    site.instead.set("INFO commandstats", () => new Promise(() => {}));
    await site.examine();
    expect(await site.take()).toMatchObject([{ reason: "not-admitted" }]);
  });

  test("has the incarnation as the reply shows it", async () => {
    const site = await Site.up(headOf("0"));
    expect(await site.take()).toMatchObject([
      { server: 2, nowUs: at(0), incarnation: { name: "old", isUsed: true } },
    ]);
    expect(site.log).toEqual(["take"]);
  });

  test.each([
    [LONE, at(10_000), `${at(0)},10000,0`],
    [QUORUM, at(9_993), ""],
    [{ ...QUORUM, clockWindowMs: 0 }, at(10_000), ""],
  ])("carries a deadline, and on a lone server the reckoning (%#)", async (terms, deadlineUs, reckoning) => {
    const site = await Site.up(headOf(), {}, terms);
    await site.take();
    expect([site.lastWords.at(-1), site.lastWords[6], site.lastWords[7]?.split(" ").at(-1)]).toEqual([
      `master_replid:${FIRST}`,
      `${deadlineUs}`,
      reckoning,
    ]);
  });

  test.each([
    [100, 0, false],
    [101, 0, true],
    [0, 0.002, true],
    [9, -0.002, true],
  ])("after %i ms, with a clock %f ms ahead, has its time noted: %s", async (ms, aheadMs, isNoted) => {
    const site = await Site.up();
    await site.clock.advance(ms);
    site.aheadMs = aheadMs;
    await site.take();
    expect(site.log.includes("time")).toBe(isNoted);
  });

  test.each([
    [LONE, 60_000, []],
    [LONE, 60_001, ["ahead 60001"]],
    [QUORUM, 60_001, []],
  ])("warns of a lone server's mark that is far ahead (%#)", async (terms, ms, warnings) => {
    const site = await Site.up(headOf(), {}, terms);
    site.server.run("HSET", TABLE, FIELDS.mark, `${at(ms)}`);
    await site.take();
    expect(site.log.slice(1)).toEqual(warnings);
  });

  test("that meets a longer quarantine reads the server again", async () => {
    const site = await Site.up(headOf("0", "young", at(-20_000)));
    site.server.run("HSET", TABLE, FIELDS.horizon, `30000 ${at(9)} 0\n`);
    expect([await site.take(), site.log.includes("horizons")]).toMatchObject([
      [{ reason: "quarantined" }],
      true,
    ]);
  });

  test.each([
    [ENDED, { reason: "unreachable" }, VOTES, false],
    [new Error("READONLY"), { reason: "error", cause: "replica" }, "out excluded all", true],
    [new Error("BUSY"), { cause: "busy" }, "out excluded all", false],
    ["OK", { detail: expect.stringContaining("type string") }, "out excluded all", false],
    [["1"], { detail: expect.stringContaining("type array") }, "out excluded all", false],
  ])(
    "that fails with %s leaves the server its standing until a new lock is granted",
    async (reply, fault, state, redials) => {
      const site = await Site.up();
      site.instead.set("take", reply);
      expect([await site.take({}, 5_000), site.state, site.log.includes("redial")]).toMatchObject([
        [fault],
        state,
        redials,
      ]);
      await site.take({ kind: "extend", fence: 1 });
      expect(site.state).toBe(state);
      await site.take({ keys: ["other"] });
      expect(site.state).toBe(VOTES);
    },
  );

  test("from a replica is a passing fault while its session is being replaced", async () => {
    const site = await Site.up();
    site.link.phase = "replacing";
    const kinds = [];
    for (const error of ["READONLY", "NOPERM"])
      kinds.push((site.instead.set("take", new Error(error)), await site.take(), site.voter.standing.kind));
    expect([kinds, site.voter.standing.needsOperator]).toEqual([["recovering", "out"], true]);
    expect([(await site.reconnect()).includes("read"), site.state]).toEqual([false, VOTES]);
  });

  test.each([
    [new Error("NOPERM"), "out excluded all"],
    [undefined, VOTES],
    [ENDED, "out excluded all"],
  ])("after a refusal, a reading tries a script that is missing, here with %s", async (error, state) => {
    const site = await Site.up();
    site.instead.set("take", new Error("BUSY"));
    await site.take();
    site.hasScript = 0;
    if (error) site.instead.set("read", error);
    await site.examine();
    expect([site.state, site.voter.standing.cause]).toEqual([
      state,
      error && (error === ENDED ? "busy" : "no-permission"),
    ]);
  });

  test.each([
    ["noeviction", headOf(), "out excluded all"],
    ["volatile-lru", headOf(), VOTES],
    ["noeviction", "", "out excluded leases"],
  ])("a reading shows a server that is full under %s", async (maxmemory_policy, head, state) => {
    const site = new Site(head);
    Object.assign(site.info, { maxmemory: "1", used_memory: "2", maxmemory_policy });
    site.hasScript = 0;
    for (const _ of "12") await site.examine();
    expect(site.state).toBe(state);
    site.info["used_memory"] = "1";
    site.hasScript = 1;
    await site.examine();
    expect(site.voter.standing.cause).toBeUndefined();
  });

  test("a cache that has refused a lock for its memory stays out while it is full", async () => {
    const site = await Site.up();
    Object.assign(site.info, { maxmemory: "1", used_memory: "2", maxmemory_policy: "volatile-lru" });
    site.instead.set("take", new Error("OOM command not allowed"));
    expect(await site.take()).toMatchObject([{ detail: expect.stringContaining("raise maxmemory") }]);
    await site.examine();
    expect(site.state).toBe("out excluded all");
  });

  test("is checked by the client if the server refuses INFO in scripts", async () => {
    const site = await Site.up();
    const refusal = new Error("This Redis command is not allowed from script");
    site.instead.set("take", refusal);
    expect([await site.take(), site.state]).toMatchObject([[{ reason: "not-admitted" }], VOTES]);
    expect([await site.take({}, 5_000), site.lastWords.at(-1), site.log]).toMatchObject([
      [{ mark: 5 }],
      "",
      ["take", "INFO"],
    ]);
    site.instead.set("INFO", () => site.link.session++);
    expect(await site.take({ keys: ["a"] })).toMatchObject([{ reason: "unreachable" }]);
    await site.examine();
    site.instead.set("take", refusal);
    expect(await site.take()).toMatchObject([{ reason: "error" }]);
    site.info["master_replid"] = SECOND;
    expect(await site.take({ keys: ["b"] }, 5_000)).toMatchObject([{ reason: "not-admitted" }]);
  });

  test.each([
    [{}, ["take", "INFO"]],
    [{ restartGuard: "trust" }, ["take"]],
  ])("of a server with only a run ID is checked by a client with a guard (%j)", async (options, log) => {
    const site = new Site(headOf().replace(`master_replid:${FIRST}`, `run_id:${RUN}`), options);
    site.info["master_replid"] = undefined;
    await site.examine();
    expect([await site.take(), site.log]).toMatchObject([[{ mark: 5 }], log]);
  });

  test("whose time lies between its request and its reply agrees", async () => {
    const site = await Site.up();
    await site.clock.advance(10);
    const timesNoted = async (aheadMs: number) => {
      site.aheadMs = aheadMs;
      site.instead.set(
        "take",
        () => new Promise<void>((resolve) => site.clock.at(site.clock.now() + 4, resolve)),
      );
      await site.take({}, 4);
      return site.log.includes("time");
    };
    expect([await timesNoted(0), await timesNoted(-4), await timesNoted(0.002)]).toEqual([
      false,
      false,
      true,
    ]);
  });

  test("is not sent behind 4,096 open calls", async () => {
    const site = await Site.up();
    site.link.run = () => {};
    for (let count = 0; count <= 4_096; count++) void site.voter.read([]);
    expect(await site.take()).toMatchObject([{ reason: "not-admitted" }]);
  });

  test("counts only once enough replicas have it", async () => {
    const site = await Site.up(headOf(), { waitReplicas: 1 });
    expect([await site.take(), site.log, site.state]).toMatchObject([
      [{ reason: "replicas" }],
      ["take", "WAIT"],
      "out excluded leases",
    ]);
    await site.examine();
    expect(site.state).toBe(VOTES);
    await site.take({ keys: ["a"] });
    site.replicas = 1;
    expect([await site.take({ keys: ["b"] }), site.state]).toMatchObject([[{ mark: 5 }], VOTES]);
  });

  test("that times out is heard again when it comes, and three of them stop new locks", async () => {
    const site = await Site.up();
    const replies = Promise.withResolvers<void>();
    site.link.quietForMs = Infinity;
    const answers = [];
    for (const key of "abc")
      answers.push((site.instead.set("take", () => replies.promise), await site.take({ keys: [key] }, 300)));
    expect([site.voter.isSilent, site.voter.backlog?.reason]).toEqual([true, "timeout"]);
    await site.during(replies.resolve);
    expect([answers[0], site.voter.isSilent, site.voter.backlog]).toMatchObject([
      [{ reason: "timeout" }, { mark: 5 }],
      false,
      undefined,
    ]);
  });
});

describe("a release", () => {
  test("says whether a waiter has heard, and times out only without a reply", async () => {
    const site = await Site.up();
    site.link.quietForMs = Infinity;
    const receipts = [];
    for (const reply of [[], ["other"], ["k"], "OK"])
      receipts.push(...(site.instead.set("give", reply), await site.give(9_000, 5_000)));
    expect(receipts).toMatchObject([undefined, undefined, "told", { reason: "error" }]);
  });

  test.each([
    [1, true, true],
    [0, true, false],
    [0, false, true],
  ])(
    "that fails before %i ms (connected: %s) is repeated in the next session: %s",
    async (until, isReady, isRepeated) => {
      const site = await Site.up();
      site.instead.set("give", ENDED);
      site.link.isReady = isReady;
      expect([await site.give(until, 5_000), site.voter.owesReleases]).toMatchObject([
        [{ reason: "unreachable" }],
        isRepeated,
      ]);
      expect([(await site.reconnect())[0] === "give", site.voter.owesReleases]).toEqual([isRepeated, false]);
    },
  );

  test("that has failed is repeated after a reading, or left to the process's other lockers", async () => {
    const site = await Site.up();
    const fail = () => (site.instead.set("give", ENDED), site.give());
    await fail();
    expect(await site.examine()).toContain("give");
    await fail();
    expect([await site.during(() => site.voter.close()), site.clock.pending]).toEqual([
      ["bequeaths give", "close"],
      0,
    ]);
    site.link.phase = "closed";
    await fail();
    expect(site.log).toEqual(["give", "bequeaths give"]);
  });
});

describe("other calls", () => {
  test.each([
    ["read", (voter: RedisVoter) => voter.read([])],
    ["close", (voter: RedisVoter) => voter.close()],
  ])("%s follows the requests before it", async (step, call) => {
    const site = await Site.up();
    const log = await site.during(
      () => (site.peers.outbox.take({ ...LOCK, kind: "keep", hear: () => {} }, 1 << 2), call(site.voter)),
    );
    expect(log).toEqual(["take", step]);
  });

  test("resolve to their reply, or to a fault", async () => {
    const site = await Site.up();
    const { voter } = site;
    await site.take({}, 2_000);
    expect([await voter.read(["k"]), await voter.scan(""), await voter.sweep(0)]).toMatchObject([
      { mark: 5 },
      { keys: { size: 1 } },
      1,
    ]);
    await site.clock.advance(5_000);
    expect(voter.isSilent).toBe(false);
    site.instead.set("read", ENDED);
    expect(await voter.read([])).toMatchObject({ reason: "unreachable" });
    site.link.isReady = false;
    let fault: unknown;
    expect([await site.during(() => voter.read([]).then((found) => (fault = found))), fault]).toEqual([
      [],
      undefined,
    ]);
    await site.clock.advance(1);
    expect(fault).toMatchObject({ reason: "unreachable" });
  });

  test.each([
    ["disown", ENDED, true],
    ["disown", new Error("BUSY"), false],
    ["revoke", ENDED, false],
  ] as const)("%s that fails with %s is repeated: %s", async (op, error, isRepeated) => {
    const site = await Site.up();
    site.instead.set(op, error);
    expect(await site.voter.order({ ...LOCK, op })).toBeDefined();
    expect((await site.reconnect()).includes(op)).toBe(isRepeated);
  });

  test("show the link", async () => {
    const site = await Site.up();
    const { voter } = site;
    expect([voter.quietForMs, voter.isListening, voter.roundTripMs]).toEqual([77, true, 0]);
    site.link.server.connection.health = { roundTripMs: 4 };
    expect([
      voter.roundTripMs,
      await site.during(
        () => (
          voter.listen(
            () => {},
            () => {},
          ),
          voter.stopListening()
        ),
      ),
    ]).toEqual([4, ["listen", "stop"]]);
  });
});

describe("servers that get one batch", () => {
  const REQUEST = { ...LOCK, wakes: true, until: 0, hear: () => {} };

  async function sentTo(method: "take" | "give", ...servers: [keyPrefix: string, aheadMs: number][]) {
    const batch = new Batch(REQUEST, 0);
    const sent = [];
    for (const [keyPrefix, aheadMs] of servers) {
      const site = Object.assign(new Site(headOf(), {}, { ...QUORUM, clockWindowMs: 0 }), { aheadMs });
      site.link.keyPrefix = keyPrefix;
      await site.examine();
      const wasIdle = site.voter.isIdle;
      site.voter[method](batch);
      expect([wasIdle, site.voter.isIdle]).toEqual([true, false]);
      sent.push(batch.words);
    }
    return sent;
  }

  test.each(["take", "give"] as const)(
    "share the words of a %s, unless their key prefixes differ",
    async (method) => {
      const [first, second, third] = await sentTo(method, ["a:", 0], ["a:", 0], ["b:", 0]);
      expect(second).toBe(first);
      expect([first?.list[2], third?.list[2]]).toEqual(["a:k", "b:k"]);
    },
  );

  test("each have their own deadline without a clock window", async () => {
    const sent = await sentTo("take", ["", 0], ["", 60_000]);
    expect(sent.map((words) => words?.list[6])).toEqual([`${at(10_000)}`, `${at(70_000)}`]);
  });

  test("confirm a release, after which nobody waits", async () => {
    const site = await Site.up();
    await site.take();
    expect(await site.give()).toEqual([undefined]);
  });
});

test.each([
  [RUN, 0],
  [SECOND, 5_000],
])("C8: only another process has its clock taken as it is (%#)", async (runId, ms) => {
  const site = await Site.up();
  site.aheadMs = 5_000;
  site.info["run_id"] = runId;
  await site.reconnect();
  await site.take();
  expect(site.lastWords.join(" ")).toContain(` ${at(ms)},`);
});

test.each([true, false])(
  "U3: the marker of 0.8.0, which a cluster has in a primary's middle slot, may show use (%s)",
  async (isUse) => {
    const site = new Site(headOf("0"));
    const read: string[] = [];
    Object.assign(site.link, {
      readTraces: async (_: unknown, table: string) => read.push(table),
      note: () => isUse,
    });
    Object.setPrototypeOf(site.link, Bridge.prototype);
    Object.defineProperty(site.voter, "slots", { value: [1, 2, 3] });
    Object.assign(site.voter, {
      tableOf: (slot?: number) => (slot ? `slot ${slot}` : TABLE),
    });
    await site.during(() => site.events.up());
    expect([site.voter.table.hasSeenUse, read]).toEqual([isUse, ["slot 2"]]);
  },
);

test.each([
  [{}, true],
  [{ master_replid: SECOND }, false],
  [{ role: "slave" }, false],
  [{ maxmemory: "1", used_memory: "2" }, false],
  [{ redis_mode: "cluster" }, false],
  [{ run_id: undefined }, true],
])("one INFO with %j shows that a lone server is unchanged: %s", async (fields, is) => {
  const site = await Site.up();
  Object.assign(site.info, fields);
  expect(await site.voter.isUnchanged()).toBe(is);
  site.instead.set("INFO", ENDED);
  expect(await site.voter.isUnchanged()).toBe(false);
});

test("M5: no INFO shows that while its address needs a probe", async () => {
  const site = await Site.up();
  site.source.isUnsettled = true;
  expect(await site.during(() => site.voter.isUnchanged())).toEqual([]);
  expect(await site.voter.isUnchanged()).toBe(false);
});

test.each([
  ["db.test:6379", false, "db.test:6379"],
  ["localhost:6379", false, undefined],
  ["db.test:6379", true, undefined],
])(
  "M2: a client of %s (in a cluster: %s) stores its dates under the name %s",
  (name, isOfCluster, address) => {
    const { voter } = new Site(headOf(), {}, LONE, (link, peers, source) => {
      Object.assign(link, { name, dialler: {} });
      return new RedisVoter(link, 0, peers, isOfCluster ? source : undefined);
    });
    expect(voter.table.address).toBe(address);
  },
);

test("a voter is doubted while its connection is", async () => {
  const site = await Site.up();
  expect(site.voter.isDoubted).toBe(false);
  site.link.phase = "doubted";
  expect(site.voter.isDoubted).toBe(true);
});

test("a server outside a cluster has one table", () => {
  expect(new Site().voter.tableOf(undefined)).toBe(TABLE);
});
