/** The rules of a release hold for each one in a batch. */
import { once } from "node:events";

import { Redis } from "ioredis";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";

import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { fenceKey, noticeChannel } from "../../src/node/key-names.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { STATUS } from "../../src/node/wire/opcodes.ts";
import { VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { callHead, encodeRequest, voteCall } from "../../src/node/wire/script-codec.ts";

/** Far from the server's clock, so that no test depends on it. */
const PAST_US = 1_000_000_000_000_000;
const FUTURE_US = 9_000_000_000_000_000;
const TTL_MS = 1_000;
const TERMS = { clockWindowMs: 0, leadMs: 1_000, fenceTtlMs: 3_600_000, lingerMs: 0, quarantineMs: 0 };
/** Releases need no admission. */
const HEAD = callHead({ marker: "", floor: 0, votesFromUs: 0 }, TERMS, TTL_MS);

let cluster: Cluster;
let redis: Redis;

beforeAll(async () => {
  cluster = await startCluster(1);
  redis = new Redis(cluster.nodes[0]?.port ?? 0, "127.0.0.1", { protocol: 2 });
});
afterAll(async () => {
  redis.disconnect();
  await cluster.stop();
});
beforeEach(async () => {
  await redis.flushall();
  await storeLock("a");
  await storeLock("b");
});

async function storeLock(key: string, fence = PAST_US): Promise<void> {
  await redis.mset(key, "holder", fenceKey(key), `${fence} ${FUTURE_US / 1_000} holder`);
}

function release(key: string, { holder = "holder", proposal = PAST_US } = {}): Request {
  return { op: "release", keys: [key], holder, proposal, wakes: true };
}

async function statusesOf(...requests: Request[]): Promise<unknown> {
  const encoded = requests.map((request) => encodeRequest(request, TTL_MS));
  const reply = await redis.call("EVAL", VOTE_SCRIPT, ...argumentsOf(voteCall(encoded, HEAD, 0)));
  return Array.isArray(reply) ? reply[1] : STATUS.granted.repeat(requests.length);
}

test("R1: a batch of releases deletes only the locks of their holders", async () => {
  await statusesOf(release("a"), release("b", { holder: "other" }));
  expect(await redis.mget("a", "b")).toEqual([null, "holder"]);
});

test("R2: a release in a batch raises a fence that is below its proposal", async () => {
  await statusesOf(release("a"), release("b", { proposal: PAST_US + 1 }));
  expect(await redis.mget("b", fenceKey("b"))).toEqual([null, String(PAST_US + 1)]);
});

test("R2: a release in a batch owes its tombstone if the proposal is too far ahead, and above the fence", async () => {
  await storeLock("b", FUTURE_US);
  const statuses = await statusesOf(
    release("a", { proposal: FUTURE_US }),
    release("b", { proposal: FUTURE_US }),
  );
  expect(statuses).toBe(STATUS.owing + STATUS.granted);
});

test("a later request of the batch finds the released key free", async () => {
  const stay: Request = { op: "stay", keys: ["a"], waiter: "waiter", sinceUs: PAST_US };
  expect(await statusesOf(release("a"), stay)).toBe(STATUS.granted + STATUS.missing);
});

test("Q3: a release in a batch notifies the first waiter", async () => {
  const listener = redis.duplicate();
  onTestFinished(() => listener.disconnect());
  await listener.subscribe(noticeChannel("waiter"));
  await statusesOf({ op: "stay", keys: ["b"], waiter: "waiter", sinceUs: PAST_US });

  const notice = once(listener, "message");
  expect(await statusesOf(release("a"), release("b"))).toBe(STATUS.granted + STATUS.notified);
  expect(await notice).toEqual([noticeChannel("waiter"), "b"]);
});
