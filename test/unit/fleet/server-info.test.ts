/** Who must not vote, by what it says of itself (G2), and what of it may pass without an operator. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import type { ServerInfo } from "../../../src/fleet/node-status.ts";
import { objection, readServerInfo } from "../../../src/fleet/server-info.ts";
import { remedyFor, withRemedy } from "../../../src/fleet/remedies.ts";
import type { Connection, Reading } from "../../../src/redis/connection.ts";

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
test.each<[Partial<ServerInfo>, RegExp | undefined, [boolean, boolean]]>([
  [{}, undefined, [false, false]],
  [{ version: "8.1.0" }, undefined, [false, false]],
  [{ version: "10.0.0" }, undefined, [false, false]],
  [{ version: "" }, undefined, [false, false]],
  [{ version: "5.0.0" }, undefined, [false, false]],
  [{ version: "4.0.14" }, /Redis 4\.0\.14: Redis 5 or later is needed, or Valkey/, [true, true]],
  [{ otherVersion: "2" }, /another version of holdfast \(2; this client has 1\)/, [true, true]],
  [{ serverMode: "cluster" }, /cluster mode/, [true, true]],
  [{ product: "Garnet" }, /it is Garnet, whose scripts are not atomic/, [true, true]],
  [{ serverMode: "cluster", role: "slave" }, /cluster mode/, [true, true]],
  [{ serverMode: "sentinel", role: "unknown", nodeUs: Number.NaN }, /Sentinel/, [true, true]],
  [{ role: "slave" }, /not a master but has the role slave/, [true, false]],
  [{ role: "active-replica", version: "6.3.4" }, /has the role active-replica/, [true, false]],
  [{ maxMemory: 1, maxMemoryPolicy: "allkeys-lru" }, /may evict/, [true, true]],
  [{ maxMemory: 1, maxMemoryPolicy: "allkeys-lru", role: "slave" }, /not a master/, [true, false]],
  [{ nodeUs: Number.NaN }, /its time/, [true, true]],
])("%j", (more, said, lasts) => {
  const met = { ...MET, ...more };
  const found = [objection(met, TRUST, true, false), objection(met, TRUST, true, true)];
  for (const each of found) {
    if (said === undefined) expect(each).toBeUndefined();
    else expect(each?.detail).toMatch(said);
    if (each !== undefined) expect(withRemedy(each.detail)).toBe(each.detail);
  }
  expect(found.map((each) => each?.isLasting === true)).toEqual(lasts);
});

test("what is allowed is not objected to", () => {
  const met = { ...MET, maxMemory: 1, maxMemoryPolicy: "allkeys-lru" };
  expect(objection(met, { ...TRUST, allowEviction: true }, true, false)).toBeUndefined();
});

/** Whether a single server with trust, one with a guard, and one of a quorum may vote. */
test.each<[Partial<ServerInfo>, boolean | undefined, boolean[]]>([
  [{}, undefined, [true, true, true]],
  [{ product: "Dragonfly", lacks: ["run_id"] }, undefined, [true, false, false]],
  [{ product: "Upstash", lacks: ["run_id", "master_replid"] }, undefined, [true, false, false]],
  [{ product: "Upstash", lacks: ["run_id", "master_replid"] }, false, [true, false, false]],
  [{ lacks: ["master_replid"] }, undefined, [true, false, false]],
  [{ lacks: ["master_replid"] }, false, [true, true, true]],
])("ids that are missing: %j, infoInScripts %j", (more, infoInScripts, may) => {
  const met = { ...MET, ...more };
  const found = [
    objection(met, { ...TRUST, infoInScripts }, true, false),
    objection(met, { ...TRUST, infoInScripts, restartGuard: "strict" }, true, false),
    objection(met, { ...TRUST, infoInScripts }, false, false),
  ];
  expect(found.map((each) => each === undefined)).toEqual(may);
  for (const each of found) {
    if (each === undefined) continue;
    expect(each.isLasting).toBe(true);
    expect(each.detail).toContain(`INFO has no ${met.lacks.join(" and no ")}`);
    if (met.product !== undefined) expect(each.detail).toContain(`it is ${met.product}`);
  }
});

test.each([
  "WRONGPASS invalid username-password pair or user is disabled.",
  "NOAUTH Authentication required.",
  "NOPERM User lock has no permissions to run the 'evalsha' command",
  "not admitted: NOPERM this user has no permissions to access one of the keys",
  "ERR This Redis command is not allowed from script script: 5c1f, on @user_script:4.",
  "self-signed certificate in certificate chain",
  "unable to verify the first certificate",
  "certificate has expired",
  "Hostname/IP does not match certificate's altnames: IP: 127.0.0.1 is not in the cert's list",
  "0017:error:0A00010B:SSL routines:ssl3_get_record:wrong version number",
  'Unknown RESP type 72 "H". Please report this.',
  'Protocol error, got "H" as reply type byte. Please report this.',
  "ERR DB index is out of range",
  "CROSSSLOT Keys in request don't hash to the same slot",
  "ERR unknown command 'EVALSHA', with args beginning with: ",
  "ERR Unknown Redis command called from script script: 5c1f, on @user_script:4.",
  "ERR Error running script (call to f_5c1f): @user_script:4: @user_script: 4: Unknown Redis command called from Lua script",
  "ERR ACL failure in script: User lock has no permissions to run the 'set' command script: 5c1f, on @user_script:4.",
  "ERR The user executing the script can't run this command or subcommand script: 5c1f, on @user_script:4.",
])("an operator must mend %j", (detail) => {
  const remedy = remedyFor(detail) ?? "none";
  expect(withRemedy(detail)).toBe(`${detail}; ${remedy}`);
  expect(withRemedy(withRemedy(detail))).toBe(withRemedy(detail));
});

test.each([
  "connect ECONNREFUSED 127.0.0.1:6379",
  "getaddrinfo ENOTFOUND redis-1",
  "getaddrinfo EAI_AGAIN redis-1",
  "getaddrinfo ENOTFOUND certificate-store",
  "connect ETIMEDOUT",
  "read ECONNRESET",
  "LOADING Redis is loading the dataset in memory",
  "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
  "READONLY You can't write against a read only replica.",
  "OOM command not allowed when used memory > 'maxmemory'.",
  "BUSY Redis is busy running a script.",
  "NOREPLICAS Not enough good replicas to write.",
  "TRYAGAIN Multiple keys request during rehashing of slot",
  "NOSCRIPT No matching script.",
  "ERR max number of clients reached",
  "connected, but silent for 2000 ms",
  "the connection was closed",
  "waits for its admission",
])("%j may pass", (detail) => {
  expect(remedyFor(detail)).toBeUndefined();
  expect(withRemedy(detail)).toBe(detail);
});

test.each(["b", "c"])("a slot reuses an INFO only if its marker has the same id (%s)", async (digit) => {
  const marker = `1|master_replid:${digit.repeat(40)}|${MET.runId}||1||1|0|0|0|0|1||`;
  const read = ({ ask }: Reading<unknown>, maxAgeMs = 0) => {
    const INFO = `master_replid:${(maxAgeMs > 0 ? "b" : "c").repeat(40)}`;
    const replies: Record<string, unknown> = { INFO, TIME: [1, 0], MGET: [marker] };
    return ask({ call: async (command) => replies[command], run: () => {} });
  };
  const server = await readServerInfo({ read } as Connection, new VirtualClock(), "marker", "cluster");
  expect(server.replicationId).toBe(digit.repeat(40));
});
