/** Who must not vote, by what it says of itself (G2), and what of it may pass without an operator. */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { mayEvict, type ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import {
  evictionObjection,
  isOfService,
  isUnchanged,
  objection,
  readContinuity,
  readServerAgain,
  readServerInfo,
} from "../../../src/fleet/guard/server-info.ts";
import { markerText, parseMarker, SEALED } from "../../../src/node/marker-text.ts";
import type { Reader } from "../../../src/redis/reader.ts";
import { safetyOf } from "../support/guarded-nodes.ts";

const MET: ServerInfo = {
  runId: "a".repeat(40),
  replicationId: "b".repeat(40),
  lacks: [],
  evictedKeys: 0,
  role: "master",
  serverMode: "standalone",
  version: "7.0.15",
  maxMemory: 0,
  maxMemoryPolicy: "noeviction",
  nodeUs: 1,
  askedAt: 0,
  answeredAt: 0,
  marker: undefined,
  otherVersion: undefined,
};

const TRUST = { allowEviction: false, restartGuard: "trust" };

/** `lasts`: for one that never was admitted, and for one that was. */
test.each<[Partial<ServerInfo>, RegExp | undefined, boolean]>([
  [{}, undefined, false],
  [{ version: "8.1.0" }, undefined, false],
  [{ version: "10.0.0" }, undefined, false],
  [{ version: "" }, undefined, false],
  [{ version: "5.0.0" }, undefined, false],
  [{ version: "4.0.14" }, /Redis 4\.0\.14: Redis 5 or later is needed, or Valkey/, true],
  [{ otherVersion: "2" }, /another version of holdfast \(2; this client has 1\)/, true],
  [{ serverMode: "cluster" }, /cluster mode/, true],
  [{ product: "Garnet" }, /it is Garnet, whose scripts are not atomic/, true],
  [{ serverMode: "cluster", role: "slave" }, /cluster mode/, true],
  [{ serverMode: "sentinel", role: "unknown", nodeUs: Number.NaN }, /Sentinel/, true],
  [{ role: "slave" }, /not a master but has the role slave/, false],
  [{ role: "active-replica", version: "6.3.4" }, /has the role active-replica/, false],
  [{ maxMemory: 1, maxMemoryPolicy: "allkeys-lru" }, /may evict/, true],
  [{ maxMemory: 1, maxMemoryPolicy: "allkeys-lru", role: "slave" }, /not a master/, false],
  [{ nodeUs: Number.NaN }, /its time/, true],
])("decides whether a server with %j may vote", (more, said, lasts) => {
  const met = { ...MET, ...more };
  const found = objection(met, TRUST, true);
  if (said === undefined) expect(found).toBeUndefined();
  else expect(found?.detail).toMatch(said);
  expect(found?.isLasting === true).toBe(lasts);
});

test("tells only a quorum that a master and its replicas are one node", () => {
  const detail = (isOnly: boolean) => objection({ ...MET, role: "slave" }, TRUST, isOnly)?.detail;
  expect(detail(false)).toContain("are one node, not a quorum");
  expect(detail(true)).toMatch(/give the address of the master$/);
});

test("doesn't exclude an evicting server if allowEviction is set", () => {
  const met = { ...MET, maxMemory: 1, maxMemoryPolicy: "allkeys-lru" };
  expect(objection(met, { ...TRUST, allowEviction: true }, true)).toBeUndefined();
});

/** Whether a single server with trust, one with a guard, one of a quorum with trust, and one with a guard may vote. */
test.each<[Partial<ServerInfo>, object, boolean[]]>([
  [{}, {}, [true, true, true, true]],
  [{}, { infoInScripts: false }, [true, true, true, true]],
  [{ product: "Dragonfly", lacks: ["run_id"] }, {}, [true, true, false, false]],
  [{ lacks: ["run_id"] }, { infoInScripts: false, waitReplicas: 1 }, [true, true, false, false]],
  [{ product: "Upstash", lacks: ["run_id", "master_replid"] }, {}, [true, false, false, false]],
  [{ lacks: ["run_id", "master_replid"] }, { infoInScripts: false }, [true, false, false, false]],
  [{ lacks: ["run_id", "master_replid"] }, { access: "reader" }, [true, true, false, false]],
  [{ lacks: ["master_replid"] }, {}, [true, true, false, false]],
  [{ lacks: ["master_replid"] }, { waitReplicas: 1 }, [true, true, false, false]],
  [{ lacks: ["master_replid"] }, { infoInScripts: false }, [true, true, true, false]],
  [{ lacks: ["master_replid"] }, { infoInScripts: false, waitReplicas: 1 }, [true, true, true, true]],
])("G1: decides which guards accept a server with %j and the options %j", (more, options, may) => {
  const met = { ...MET, ...more };
  const found = [true, false].flatMap((isOnly) =>
    ["trust", "strict"].map((restartGuard) => objection(met, { ...TRUST, ...options, restartGuard }, isOnly)),
  );
  expect(found.map((each) => each === undefined)).toEqual(may);
  for (const each of found) {
    if (each === undefined) continue;
    expect(each.isLasting).toBe(true);
    expect(each.detail).toContain(each === found[1] ? 'restartGuard: "trust"' : "a quorum cannot");
    expect(each.detail).toContain(`INFO has no ${met.lacks.join(" and no ")}`);
    if (met.product !== undefined) expect(each.detail).toContain(`it is ${met.product}`);
  }
});

describe("reading a server", () => {
  const IDS = `run_id:${MET.runId}\r\nmaster_replid:${MET.replicationId}\r\n`;
  const markerOf = (incarnation = MET.runId, id = MET.replicationId, evictedKeys = 0) =>
    `1|master_replid:${id}|${incarnation}||1||1|0|0|0|${evictedKeys}|1||`;
  const clock = new VirtualClock();

  /** A reply that is an error is thrown. `asked` has the name and the allowed age of each query. */
  function readerOf(INFO: string, more: Record<string, unknown> = {}) {
    const replies: Record<string, unknown> = { INFO, TIME: [0, 1], MGET: [null], ...more };
    const call = async (command: string) => {
      if (replies[command] instanceof Error) throw replies[command];
      return replies[command];
    };
    const asked: string[] = [];
    const read: Reader["read"] = ({ name, ask }, maxAgeMs = 0) => {
      asked.push(`${name} ${maxAgeMs}`);
      return ask({ call });
    };
    return { read, asked };
  }

  test.each<[string, Partial<ServerInfo>]>([
    ["", { ...MET, version: "", replicas: 0, departedReplicas: NaN, hasBacklog: false, wasReplica: false }],
    ["role:slave", { role: "slave" }],
    ["redis_mode:sentinel", { serverMode: "sentinel", role: "unknown" }],
    ["server_mode:cluster", { serverMode: "cluster" }],
    ["evicted_keys:3\r\nmaxmemory:5", { evictedKeys: 3, maxMemory: 5 }],
    ["repl_backlog_active:1", { hasBacklog: true }],
    ["connected_slaves:1\r\nslave0:state=wait_bgsave", { hasBacklog: true, replicas: 0 }],
    ["slave0:ip=x,state=online", { replicas: 1 }],
    ["master_replid2:000", { wasReplica: false }],
    ["master_replid2:0a0", { wasReplica: true }],
    ["dragonfly_version:1", { product: "Dragonfly" }],
  ])("INFO with %j", async (lines, expected) => {
    expect(await readServerInfo(readerOf(IDS + lines), clock, "marker")).toMatchObject(expected);
  });

  test("a server without ids is read as a managed service", async () => {
    const server = await readServerInfo(readerOf(""), clock, "marker");
    expect(server).toMatchObject({ runId: "0".repeat(40), lacks: ["run_id", "master_replid"] });
    expect([IDS, `run_id:${MET.runId}`].map(isOfService)).toEqual([false, true]);
  });

  test.each(["standalone", "cluster"] as const)("accepts no earlier INFO: %s", async (mode) => {
    const reader = readerOf(IDS);
    await readServerInfo(reader, clock, "marker", mode);
    expect(reader.asked).toEqual(["INFO 0", "TIME 0", "marker marker:{seal} 0"]);
  });

  test("a refused command is an error, unless the server's mode explains it", async () => {
    const refusing = (info: string) =>
      readServerInfo(readerOf(info, { MGET: new Error("refused") }), clock, "marker");
    await expect(refusing(IDS)).rejects.toThrow("refused");
    expect(await refusing(`${IDS}redis_mode:sentinel`)).toMatchObject({
      serverMode: "sentinel",
      nodeUs: NaN,
    });
  });

  test.each([
    ["slot", SEALED, "17!", true],
    ["slot", SEALED, "17", true],
    ["slot", SEALED, "18!", false],
    ["slot", SEALED, null, false],
    ["slot", "", null, true],
    ["holdfast:node", SEALED, null, true],
  ])(
    "D5: the marker of %s with '%s' names its incarnation beside %s: %s",
    async (key, options, seal, isNamed) => {
      const stored = { ...parseMarker(markerOf())!, incarnation: "run:id:17", options };
      const { marker } = await readServerInfo(
        readerOf(IDS, { MGET: [markerText(stored), seal] }),
        clock,
        key,
      );
      expect(marker).toEqual(isNamed ? stored : { ...stored, incarnation: "" });
    },
  );

  test.each([
    ["the same marker", markerOf(), true],
    ["another incarnation", markerOf("other"), false],
    ["another replication id", markerOf(MET.runId, "other"), false],
    ["another count of evictions", markerOf(MET.runId, MET.replicationId, 1), false],
    ["no marker", null, false],
  ])("the last INFO is kept only with an unchanged marker: %s", async (_, marker, isKept) => {
    const known = await readServerInfo(readerOf(IDS, { MGET: [markerOf()] }), clock, "marker");
    const again = await readServerAgain(
      readerOf("", { MGET: [marker], TIME: [0, 2] }),
      clock,
      "marker",
      known,
    );
    expect(again).toEqual(isKept ? { ...known, nodeUs: 2 } : undefined);
  });

  test.each([
    [`run_id:${MET.runId}`, true],
    [`run_id:${MET.runId}\r\nmaster_replid2:000`, false],
    [IDS, false],
  ])("P4: a server with %j hides whether it was promoted: %s", async (lines, hidesPromotion) => {
    expect(await readServerInfo(readerOf(lines), clock, "marker")).toMatchObject({ hidesPromotion });
  });

  test("G19: the INFO after a grant is never an earlier one", async () => {
    const reader = readerOf(`${IDS}evicted_keys:3`);
    const { runId, replicationId } = MET;
    expect(await readContinuity(reader)).toMatchObject({ runId, replicationId, evictedKeys: 3 });
    expect(reader.asked).toEqual(["INFO after a grant 0"]);
  });

  test("a quiet locker notices a changed role, in an INFO of the current period (G13)", async () => {
    const known = await readServerInfo(readerOf(IDS), clock, "marker");
    const reader = readerOf(IDS);
    expect(await isUnchanged(reader, known, 100)).toBe(true);
    expect(reader.asked).toEqual(["INFO of a quiet locker 95"]);
    expect(await isUnchanged(readerOf(`${IDS}role:slave`), known, 100)).toBe(false);
  });
});

test.each<[Partial<ServerInfo>, RegExp | undefined]>([
  [{ serverMode: "cluster" }, undefined],
  [{ serverMode: "standalone" }, /give mode: "single"/],
  [{ serverMode: "standalone", lacks: ["run_id"] }, undefined],
])("in cluster mode, only a managed service may report another mode: %j", (more, said) => {
  const found = objection({ ...MET, ...more }, { ...TRUST, serverMode: "cluster" }, true);
  expect(found?.detail).toEqual(said && expect.stringMatching(said));
});

const [LRU, COUNTED] = [{ maxmemory_policy: "volatile-lru" }, { evicted_keys: "0" }];

/** Whether it may evict, and whether it votes with a guard and with trust. */
test.each<[Record<string, string>, boolean, boolean, boolean]>([
  [{ maxmemory_policy: "noeviction" }, false, true, true],
  [{ ...LRU, maxmemory: "0" }, false, true, true],
  [{ ...LRU, maxmemory: "1", ...COUNTED }, true, true, false],
  [{ ...LRU, maxmemory: "1" }, true, false, false],
  [{ ...LRU, ...COUNTED }, true, true, true],
  [{ maxmemory: "0", ...COUNTED }, true, true, true],
  [{}, true, false, true],
])("G2: a server that reports %j may evict: %s", async (fields, ...expected) => {
  const text = Object.entries({ run_id: MET.runId, ...fields }).map(([name, value]) => `${name}:${value}`);
  const call = (command: string) => Promise.resolve(command === "INFO" ? text.join("\r\n") : [1, 0]);
  const server = await readServerInfo({ read: ({ ask }) => ask({ call }) }, new VirtualClock(), "marker");
  const found = ["strict", "trust"].map((restartGuard) =>
    objection(server, { ...TRUST, restartGuard }, true),
  );
  expect([mayEvict(server), ...found.map((each) => each === undefined)]).toEqual(expected);
  for (const each of found) if (each) expect(each.detail).toContain("allowEviction");
  expect(objection(server, { allowEviction: true, restartGuard: "strict" }, true)).toBeUndefined();
});

test.each([
  [{ hidesEviction: true }, "its INFO hides maxmemory-policy"],
  [{ maxMemory: 1, maxMemoryPolicy: "volatile-lru" }, "its maxmemory-policy is volatile-lru"],
])("a server with %j that counts no evictions is refused, since %s", (facts, cause) => {
  expect(evictionObjection({ ...MET, ...facts, hidesEvictedKeys: true }, safetyOf())).toContain(cause);
});
