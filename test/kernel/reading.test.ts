/** What a client reads of a server without the script, and which servers it refuses. */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import { resolveOptions } from "../../src/options/settings.ts";
import type { Reader } from "../../src/redis/reader.ts";
import * as reading from "../../src/single/reading.ts";

const [RUN, REPLICATION] = ["a".repeat(40), "b".repeat(40)];
const infoOf = (fields: Record<string, string | undefined> = {}) =>
  new Map(
    Object.entries({ redis_version: "5.0.0", run_id: RUN, master_replid: REPLICATION, ...fields }).flatMap(
      ([name, value]) => (value === undefined ? [] : [[name, value] as const]),
    ),
  );

/** Replies by the command's words, and refuses any other. */
function serverOf(replies: Record<string, unknown>): Reader {
  const call = async (...words: (string | number)[]) => {
    const [, reply] = Object.entries(replies).find(([start]) => words.join(" ").startsWith(start)) ?? [];
    return reply ?? Promise.reject(new Error("NOPERM"));
  };
  return { read: ({ ask }) => ask({ call }) };
}

const clock = new VirtualClock(3);

test("a reading has the time, the head, the horizons in use and the lists", async () => {
  const replies = {
    TIME: ["12", "0"],
    HMGET: ["head", "5 12000000 1\n9 11999999 1\n", "lists", "20 11\n10 12\n"],
    "SCRIPT EXISTS": [1],
  };
  expect(await reading.readTable(serverOf(replies), clock)).toEqual({
    nowUs: 12e6,
    askedAt: 3,
    answeredAt: 3,
    head: "head",
    horizons: [{ ms: 5, sinceUs: 1 }],
    lists: "lists",
    runs: [
      { quarantineMs: 20, atUs: 11 },
      { quarantineMs: 10, atUs: 12 },
    ],
    hasScript: true,
  });
  expect(
    await reading.readTable(serverOf({ TIME: [1, 999_999], HMGET: [null, null, null] }), clock),
  ).toMatchObject({ nowUs: 1_999_999, head: "", horizons: [], lists: "", runs: [], hasScript: false });
});

test.each([[["12", "1000000"]], [["12", "-1"]], [["1.5", "0"]], ["OK"], ["x".repeat(99)]])(
  "the time %j is a proxy's",
  async (reply) => {
    await expect(reading.readTime(serverOf({ TIME: reply }), clock)).rejects.toThrow(
      `no time (${String(reply).slice(0, 40)}), so a proxy`,
    );
  },
);

test("INFO, its statistics and a page of the table", async () => {
  const server = serverOf({
    "INFO commandstats": "statistics",
    INFO: "# Server\r\nrole:master\r\n",
    "HSCAN holdfast:key:table 4 COUNT 9": [7, ["a", "b"]],
  });
  expect([
    await reading.readInfo(server),
    await reading.readStatistics(server, new Map()),
    await reading.readStatistics(serverOf({}), new Map()),
    await reading.readPage(server, "4", 9),
  ]).toEqual([new Map([["role", "master"]]), "statistics", "", ["7", ["a", "b"]]]);
});

test("T1: a process is named by its replication ID, or else by its run ID", () => {
  const infos = [
    infoOf(),
    infoOf({ master_replid: "hidden" }),
    infoOf({ run_id: undefined }),
    infoOf({ run_id: "", master_replid: undefined }),
  ];
  expect(infos.map(reading.processOf)).toEqual([
    `master_replid:${REPLICATION}`,
    `run_id:${RUN}`,
    `master_replid:${REPLICATION}`,
    "",
  ]);
  expect(infos.map(reading.runIdOf)).toEqual([RUN, RUN, REPLICATION, undefined]);
});

test("C12: a lineage needs the run ID and the statistics", () => {
  const statistics =
    "cmdstat_info:calls=1\ncmdstat_slaveof:calls=2,usec=3\ncmdstat_config|resetstat:calls=1,usec=9";
  expect([
    reading.lineageOf(infoOf(), statistics),
    reading.lineageOf(infoOf(), ""),
    reading.lineageOf(infoOf({ run_id: undefined }), statistics),
  ]).toEqual([`${RUN}  calls=2  calls=1,usec=9`, "", ""]);
  expect(
    [undefined, "000", "0a0"].map((master_replid2) => reading.wasPromoted(infoOf({ master_replid2 }))),
  ).toEqual([false, false, true]);
});

test.each([
  [{ maxmemory: "1", used_memory: "2" }, true],
  [{ maxmemory: "0", used_memory: "2" }, false],
  [{ maxmemory: "5", used_memory: "7", mem_not_counted_for_evict: "2" }, false],
])("%j is full: %s", (fields, isFull) => {
  expect(reading.isFull(infoOf(fields))).toBe(isFull);
});

test.each([
  [{ maxmemory: "1", maxmemory_policy: "allkeys-lru" }, true],
  [{ maxmemory: "0", maxmemory_policy: "allkeys-lru" }, false],
  [{ maxmemory: "1", maxmemory_policy: "volatile-lru", evicted_keys: "1" }, false],
  [{}, true],
])("%j may evict the table: %s", (fields, mayEvict) => {
  expect(reading.mayEvictLocks(infoOf(fields), { hasForeignClients: false })).toBe(mayEvict);
});

describe("objections", () => {
  const TRUST = { restartGuard: "trust" };
  const EVICTS = { maxmemory: "1", maxmemory_policy: "allkeys-lru" };
  const [NO_RUN, NO_REPLICATION] = [{ run_id: undefined }, { master_replid: undefined }];

  test.each([
    [1, {}, {}, undefined],
    [1, { garnet_version: "1" }, {}, "Garnet"],
    [1, { server_mode: "sentinel" }, {}, "is a Sentinel"],
    [1, { redis_mode: "cluster" }, {}, "cluster mode"],
    [1, { redis_version: "4.0.14" }, {}, "Redis 5 or later"],
    [1, EVICTS, {}, undefined],
    [1, EVICTS, TRUST, "policy is allkeys-lru"],
    [1, EVICTS, { ...TRUST, allowEviction: true }, undefined],
    [1, {}, TRUST, undefined],
    [
      1,
      { ...EVICTS, maxmemory_policy: "volatile-lru" },
      { ...TRUST, redlockClients: true },
      "is volatile-lru",
    ],
    [1, { ...EVICTS, maxmemory_policy: "noeviction" }, { ...TRUST, redlockClients: true }, undefined],
    [1, NO_RUN, {}, undefined],
    [
      1,
      { ...NO_RUN, ...NO_REPLICATION, dragonfly_version: "1" },
      {},
      "it is Dragonfly, whose INFO has no run_id and no master_replid",
    ],
    [1, { ...NO_RUN, ...NO_REPLICATION }, TRUST, undefined],
    [3, {}, {}, undefined],
    [3, NO_REPLICATION, TRUST, "its INFO has no master_replid"],
    [3, NO_REPLICATION, { infoInScripts: false }, "a quorum cannot"],
    [3, NO_REPLICATION, { infoInScripts: false, waitReplicas: 1 }, undefined],
    [3, NO_REPLICATION, { infoInScripts: false, ...TRUST }, undefined],
    [3, NO_RUN, { infoInScripts: false, ...TRUST }, "no run_id"],
  ])("one of %i servers with %j and %j: %s", (servers, fields, options, objection) => {
    const nodes = ["a", "b", "c"].slice(0, servers).map((host) => `redis://${host}`);
    const settings = resolveOptions({
      mode: servers === 1 ? "single" : "quorum",
      nodes,
      ...options,
    } as Parameters<typeof resolveOptions>[0]);
    expect(reading.objectionTo(infoOf(fields), settings, servers === 1)).toEqual(
      objection && expect.stringContaining(objection),
    );
  });

  test("a replica has no vote, and a quorum hears that it is no server of its own", () => {
    const replica = infoOf({ role: "slave" });
    expect([
      reading.objectionToRole(infoOf(), true),
      reading.objectionToRole(replica, true),
      reading.objectionToRole(replica, false),
    ]).toEqual([
      undefined,
      expect.stringMatching(/role slave.*master$/),
      expect.stringContaining("not a quorum"),
    ]);
  });
});

describe("C12: in a cluster", () => {
  const member = infoOf({ cluster_enabled: "1" });
  const QUIET = "cmdstat_info:calls=1\ncluster_state:ok";

  test.each([
    ["cluster_stats_messages_auth-req_sent:1", true],
    ["cmdstat_cluster|failover:calls=1", true],
    ["cmdstat_cluster|replicate:calls=1", true],
    ["cmdstat_cluster|reset:calls=1", true],
    ["cmdstat_cluster|nodes:calls=1", false],
  ])("%s changes the lineage: %s", (line, changes) => {
    expect(reading.lineageOf(member, `${QUIET}\n${line}`) !== reading.lineageOf(member, QUIET)).toBe(changes);
  });

  test("a lineage needs the cluster's counts too, which only its servers are asked for", async () => {
    const server = serverOf({
      "INFO commandstats": "cmdstat_info:calls=1",
      "CLUSTER INFO": "cluster_state:ok",
    });
    const [both, one] = [
      await reading.readStatistics(server, member),
      await reading.readStatistics(server, infoOf()),
    ];
    expect([both, one, reading.lineageOf(member, one)]).toEqual([QUIET, "cmdstat_info:calls=1", ""]);
  });

  test("a server votes only for a client in that mode", () => {
    const settings = resolveOptions({ mode: "cluster", nodes: ["redis://a"] });
    expect(reading.objectionTo(infoOf({ redis_mode: "cluster" }), settings, true)).toBeUndefined();
  });
});

test.each([
  [{}, {}, true],
  [{ evicted_keys: "0" }, {}, false],
  [{}, { allowEviction: true }, false],
])(
  "C14: a cache with %j, which hides or shows its evictions, is refused with %j: %s",
  (fields, options, is) => {
    const settings = resolveOptions({
      mode: "single",
      nodes: ["redis://a"],
      redlockClients: true,
      ...options,
    });
    const info = infoOf({ maxmemory: "1", maxmemory_policy: "volatile-lru", ...fields });
    expect(reading.objectionTo(info, settings, true)?.includes("no evicted_keys") ?? false).toBe(is);
  },
);
