/** `holdfast/redlock` with default settings on servers that lose their data (C6, C1). */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker } from "../../src/index.ts";
import Redlock, { ExecutionError, Lock } from "../../src/integrations/redlock/index.ts";
import { afterAllTests } from "../harness/concurrent.ts";
import { failure } from "../harness/failure.ts";
import { fleetsFor, quarantineAfterRestart, untilAllGrant, untilOnAllNodes } from "../harness/fleet.ts";
import { Gate } from "../harness/gate.ts";

const cleanUp = afterAllTests();
const fleets = fleetsFor(cleanUp);

const TEN_MINUTES = 600_000;
/** As in docs/migrating.md. */
const QUARANTINE_MS = 10_000;

async function server(): Promise<ServerNode> {
  return (await fleets(1)).nodes[0] as ServerNode;
}

function redlockOn({ url }: ServerNode, settings?: ConstructorParameters<typeof Redlock>[1]): Redlock {
  const redlock = new Redlock([new Redis(url).on("error", () => {})], settings);
  cleanUp(() => redlock.quit());
  return redlock;
}

/** Resolves to a time just before the restart, once the holder has put all its locks back. */
async function restartEmpty(node: ServerNode, locks: readonly Lock[], outageMs = 0): Promise<number> {
  await node.kill();
  await sleep(outageMs);
  const restartedAt = performance.now();
  await node.restartEmpty();
  for (const { resources, value } of locks)
    await waitFor(async () => (await node.cli("GET", ...resources)) === value, { what: "the lock is back" });
  return restartedAt;
}

/** A rival gets another key after the usual quarantine, but not the key of `lock`. */
async function expectProtected(node: ServerNode, lock: Lock, restartedAt: number): Promise<void> {
  const rival = redlockOn(node);
  await (await rival.acquire(["other"], TEN_MINUTES)).release();
  expect(performance.now() - restartedAt).toBeGreaterThanOrEqual(QUARANTINE_MS);

  const refusal = await failure(rival.acquire(lock.resources, TEN_MINUTES));
  expect(refusal).toBeInstanceOf(ExecutionError);
  expect(String(refusal.cause)).toContain(`held by ${lock.value}`);
  const now = Date.now();
  expect(Number(await node.cli("PTTL", ...lock.resources))).toBeGreaterThanOrEqual(lock.expiration - now);
}

test.concurrent.each([
  ["an empty restart", [0]],
  ["each of two empty restarts", [0, 0]],
  ["an outage that outlasts the quarantine", [QUARANTINE_MS + 3_000]],
  ["a second restart with such an outage", [0, QUARANTINE_MS + 3_000]],
])("a plain lock of ten minutes is put back after %s, while other keys resume", async (_, outagesMs) => {
  const node = await server();
  const lock = await redlockOn(node).acquire(["payout"], TEN_MINUTES);
  for (const outageMs of outagesMs)
    await expectProtected(node, lock, await restartEmpty(node, [lock], outageMs));
});

/** What `using`, `extend` and `release` report for locks that were put back, and the keys that are left. */
async function afterRestart(settings?: ConstructorParameters<typeof Redlock>[1]) {
  const node = await server();
  const redlock = redlockOn(node, settings);
  const toExtend = await redlock.acquire(["extend"], TEN_MINUTES);
  const toRelease = await redlock.acquire(["release"], TEN_MINUTES);
  const outcomeOf = (call: Promise<unknown>) =>
    call.then(
      () => "resolved",
      ({ name }: Error) => name,
    );
  const routine = new Gate();
  let signal: AbortSignal | undefined;
  const using = outcomeOf(redlock.using(["using"], TEN_MINUTES, (its) => ((signal = its), routine.opened)));
  await waitFor(() => signal !== undefined, { what: "the routine runs" });
  await restartEmpty(node, [toExtend, toRelease]);
  await redlockOn(node).acquire(["other"], TEN_MINUTES);
  const isAborted = signal?.aborted;
  routine.open();
  return {
    using: await using,
    isAborted,
    extend: await outcomeOf(toExtend.extend(TEN_MINUTES)),
    release: await outcomeOf(toRelease.release()),
    leftKeys: await node.cli("EXISTS", "using", "release"),
  };
}

test.concurrent(
  "using, extend and release report the loss, since redlock may have had the lock",
  async () => {
    expect(await afterRestart()).toEqual({
      using: "ExecutionError",
      isAborted: true,
      extend: "ExecutionError",
      release: "ExecutionError",
      leftKeys: 0,
    });
  },
);

test.concurrent("with redlockClients: false, using, extend and release go on", async () => {
  expect(await afterRestart({ holdfast: { redlockClients: false } })).toEqual({
    using: "resolved",
    isAborted: false,
    extend: "resolved",
    release: "resolved",
    leftKeys: 0,
  });
});

test.concurrent(
  "on three servers, a holder that is cut off knows before a default locker gets its key",
  async () => {
    const fleet = await fleets(3);
    const proxies = await proxied(fleet);
    for (const proxy of proxies) cleanUp(() => proxy.close());
    const redlock = new Redlock(proxies.map(({ url }) => new Redis(url).on("error", () => {})));
    cleanUp(() => redlock.quit());
    const plain = await redlock.acquire(["plain"], TEN_MINUTES);

    let seen: object | undefined;
    const using = redlock.using(["using"], TEN_MINUTES, async (signal) => {
      for (const proxy of proxies) proxy.blackhole(true);
      await Promise.all(fleet.nodes.map((node) => node.cli("FLUSHALL")));
      await using rival = createLocker({ mode: "quorum", nodes: fleet.urls });
      await rival.using(["plain", "using"], () => {
        seen = { isAborted: signal.aborted, isHeld: plain.lease.isHeld() };
      });
      for (const proxy of proxies) proxy.blackhole(false);
    });
    expect(await failure(using)).toBeInstanceOf(ExecutionError);
    expect(seen).toEqual({ isAborted: true, isHeld: false });
    expect(await failure(plain.release())).toBeInstanceOf(ExecutionError);
  },
);

test.concurrent(
  "where a server remembers it, the quarantine covers the whole of a lock whose holder has no signal",
  async () => {
    const fleet = await fleets(3);
    const redlock = new Redlock(fleet.urls.map((url) => new Redis(url).on("error", () => {})));
    cleanUp(() => redlock.quit());
    await untilAllGrant(redlock);
    await redlock.acquire(["plain"], TEN_MINUTES);
    await untilOnAllNodes(fleet, "plain");
    expect(await quarantineAfterRestart(fleet, 0.8 * TEN_MINUTES)).toBeLessThan(1.1 * TEN_MINUTES);
  },
);

test.concurrent.each([1, 3])(
  "a lock that redlock acquired on %i servers is extended and released by its value",
  async (size) => {
    const { nodes, urls } = await fleets(size);
    const redlock = new Redlock(urls.map((url) => new Redis(url)));
    cleanUp(() => redlock.quit());
    await Promise.all(nodes.map((node) => node.cli("SET", "k", "c0ffee", "PX", String(TEN_MINUTES))));
    const lock = await new Lock(redlock, ["k"], "c0ffee", [], Date.now() + TEN_MINUTES).extend(TEN_MINUTES);
    await lock.release();
  },
);
