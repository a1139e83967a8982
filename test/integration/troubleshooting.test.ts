/** Each section of docs/troubleshooting.md begins with the message that its error has, whole or in part. */
import { readFileSync } from "node:fs";

import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker, type HoldfastErrorCode } from "../../src/index.ts";
import Redlock, { type ExecutionError } from "../../src/integrations/redlock/index.ts";
import { startFleet } from "../harness/fleet.ts";
import { aborted, failure } from "../harness/failure.ts";

const page = readFileSync(new URL("../../docs/troubleshooting.md", import.meta.url), "utf8");

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startFleet(1);
});
afterAll(() => cluster.stop());

const memory = (options = {}) => createLocker({ mode: "memory", ...options });

/** Triggers each error on a server at `url`. */
const CASES: Readonly<Record<HoldfastErrorCode, (url: string) => Promise<Error>>> = {
  ACQUIRE_TIMEOUT: async (url) => {
    await using theirs = createLocker({ mode: "single", nodes: [url] });
    await using mine = createLocker({ mode: "single", nodes: [url] });
    await using _lease = await theirs.acquire("invoice:42");
    return await failure(mine.acquire("invoice:42", { waitMs: 100 }));
  },
  QUORUM_UNREACHABLE: async () => {
    const nodes = ["redis://127.0.0.1:1", "redis://127.0.0.1:2", "redis://127.0.0.1:3"]; // Nothing listens there.
    await using locker = createLocker({ mode: "quorum", nodes });
    return await failure(locker.acquire("invoice:42", { waitMs: 100 }));
  },
  LEASE_LOST: async () => {
    await using locker = memory();
    const { signal } = await locker.acquire("invoice:42", { maxHoldMs: 100 });
    await aborted(signal);
    return signal.reason as Error;
  },
  DEADLOCK: async () => {
    await using locker = memory();
    return await failure(locker.using("a", (lease) => locker.using(["a", "b"], { within: lease }, () => {})));
  },
  UPGRADE: async () => {
    await using locker = memory();
    return await failure(
      locker.using("index", { shared: true }, (lease) => locker.using("index", { within: lease }, () => {})),
    );
  },
  QUEUE_FULL: async () => {
    await using locker = memory({ queueLengthMax: 1 });
    const lease = await locker.acquire("report");
    const waiting = locker.using("report", () => {});
    const error = await failure(locker.acquire("report"));
    await lease.release();
    await waiting;
    return error;
  },
  LOCKER_CLOSED: async () => {
    const locker = memory();
    await locker.close();
    return failure(locker.acquire("report"));
  },
  CONFIG_INVALID: () => failure(Promise.resolve().then(() => createLocker({ mode: "quorum" } as never))),
  OPTION_RANGE: () => failure(Promise.resolve().then(() => memory({ ttlMs: 0 }))),
  EXECUTION_FAILED: async (url) => (await refusedByRedlock(url)).error,
  RESOURCE_LOCKED: async (url) => (await refusedByRedlock(url)).vote,
};

async function refusedByRedlock(url: string): Promise<{ readonly error: Error; readonly vote: Error }> {
  const redlock = new Redlock([new Redis(url)], { retryCount: 0 });
  const lock = await redlock.acquire(["invoice:42"], 5_000);
  const error = (await failure(redlock.acquire(["invoice:42"], 5_000))) as ExecutionError;
  const [attempt] = await Promise.all(error.attempts);
  await lock.release();
  await redlock.quit();
  const [vote] = attempt?.votesAgainst.values() ?? [];
  if (vote === undefined) throw new Error("no vote against a lock that is held");
  return { error, vote };
}

/** Without what differs from run to run: times, fences, holders, attempts. */
function inGeneral(text: string): string {
  return text
    .replaceAll(/\S+#[\w.-]*\w/g, "HOLDER")
    .replaceAll(/\b\d+ attempts?\b/g, "ATTEMPTS")
    .replaceAll(/\b\d{16}\b/g, "FENCE")
    .replaceAll(/\b\d+(\.\d+)? ms\b/g, "TIME");
}

test.each(Object.entries(CASES))(
  "troubleshooting.md quotes the real message of %s",
  async (code, errorAt) => {
    const [, block, words = ""] =
      new RegExp(`^## ${code}\n\n(?:\`\`\`text\n(.*?)\n\`\`\`|\`(.*?)\`)`, "ms").exec(page) ?? [];
    const [url = ""] = cluster.urls;
    const { message } = await errorAt(url);
    const said = inGeneral(message.replaceAll(new URL(url).host, "10.0.0.1:6379"));
    if (block === undefined) expect(words).not.toBe("");
    if (block === undefined) expect(said).toContain(inGeneral(words));
    else expect(said).toBe(inGeneral(block));
  },
);
