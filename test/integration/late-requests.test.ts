/** A call survives one request that reaches the nodes more than `clockWindowMs` after it was written. */
import { describe, expect, test } from "vitest";

import { createLocker, type Locker, LockerClosedError } from "../../src/index.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied, type Trigger } from "../../lab/chaos/network/proxy.ts";
import { scriptFlush } from "../../lab/chaos/servers/commands.ts";
import { serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { afterAllTests } from "../harness/concurrent.ts";
import { initialize } from "../harness/fleet.ts";

/** So wide that a busy machine makes no request late. */
const WINDOW_MS = 3_000;
const TTL_MS = 254_321;
/** Marks the requests of the lease under test on the wire, as part of its holder. */
const OWNER = { owner: "late-owner" };
const REQUEST: Trigger = { mark: new RegExp(OWNER.owner), from: "client", keeps: "up" };
const NO_SCRIPT: Trigger = { mark: /NOSCRIPT/, from: "node", keeps: "down" };

const cleanUp = afterAllTests();
const servers = serversFor(cleanUp);

async function fleet(mode: "single" | "quorum") {
  const cluster = await servers(mode === "single" ? 1 : 3);
  const net = await proxied(cluster);
  cleanUp(() => Promise.all(net.map((proxy) => proxy.close())));
  const locker = createLocker({
    mode,
    nodes: net.map(({ url }) => url),
    clockWindowMs: WINDOW_MS,
    // Both outlast the delay, which would otherwise be an outage: it also holds the probes of a restarted server's address (M5).
    nodeTimeoutMs: 30_000,
    connectTimeoutMs: 30_000,
    ttlMs: 120_000,
    maxTtlMs: 300_000,
    quarantineTtlMs: 300_000,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await initialize(locker);
  // Loads the script, so that a call writes its request only once.
  await (await locker.acquire("warm-up")).release();
  /** From the next such message on, holds its direction to all nodes for longer than the window; `times` in a row. */
  const delay = async (trigger: Trigger, times = 1, whileHeld = () => {}): Promise<void> => {
    for (let time = 0; time < times; time++) {
      await new Promise<void>((caught) => net.forEach((proxy) => proxy.catchNext(trigger, caught)));
      for (const proxy of net) proxy.hold(trigger.keeps);
      whileHeld();
      await sleep(WINDOW_MS + 500);
      for (const proxy of net) proxy.catchNone();
      for (const proxy of net) proxy.flush();
    }
  };
  return { cluster, locker, delay };
}

/** Each prepares a call that resolves to a lease with the longer TTL. */
const CALLS = {
  tryAcquire: async (locker: Locker) => () => locker.tryAcquire("late", { ...OWNER, ttlMs: TTL_MS }),
  extend: async (locker: Locker) => {
    const lease = await locker.acquire("late", OWNER);
    return () => lease.extend(TTL_MS).then(() => lease);
  },
  adopt: async (locker: Locker) => {
    const token = await (await locker.acquire("late", OWNER)).detach();
    return () => locker.adopt(token, { ttlMs: TTL_MS });
  },
};

describe.each(["single", "quorum"] as const)("%s", (mode) => {
  test.concurrent.each(Object.entries(CALLS))("%s succeeds after one late request", async (_, prepare) => {
    const { locker, delay } = await fleet(mode);
    const call = await prepare(locker);
    const [, lease] = await Promise.all([delay(REQUEST), call()]);
    expect(lease?.remainingMs()).toBeGreaterThan(120_000);
  });
});

test.concurrent(
  "extend succeeds after one late request while most servers are in quarantine (C6)",
  async () => {
    const { cluster, locker, delay } = await fleet("quorum");
    const lease = await locker.acquire("late", OWNER);
    for (const [index, node] of cluster.nodes.slice(0, 2).entries()) {
      await node.restartEmpty();
      const isBack = async () =>
        locker.nodes()[index]?.state === "quarantined" && (await node.cli("EXISTS", "late")) === 1;
      await waitFor(isBack, { what: "the server has the lock" });
      await lease.extend();
    }
    await Promise.all([delay(REQUEST), lease.extend(TTL_MS)]);
    expect(lease.remainingMs()).toBeGreaterThan(120_000);
  },
);

test.concurrent.each(["its signal aborts", "its locker closes"])(
  "adopt rejects if %s while its request is late, and the token stays valid",
  async (end) => {
    const { cluster, locker, delay } = await fleet("quorum");
    const token = await (await locker.acquire("late", OWNER)).detach();
    const giveUp = new AbortController();
    const aborts = end === "its signal aborts";
    const [, error] = await Promise.all([
      delay(REQUEST, 1, () => (aborts ? giveUp.abort() : void locker.close())),
      failure(locker.adopt(token, { ttlMs: TTL_MS, signal: giveUp.signal })),
    ]);
    const other = createLocker({
      mode: "quorum",
      nodes: cluster.urls,
      nodeTimeoutMs: 30_000,
      ttlMs: 120_000,
      quarantineTtlMs: 300_000,
      clockWindowMs: WINDOW_MS,
    });
    cleanUp(() => other.close({ withinMs: 0 }));
    expect((await other.adopt(token)).fence).toBe(token.fence);
    if (aborts) expect(error).toBe(giveUp.signal.reason);
    else expect(error).toBeInstanceOf(LockerClosedError);
  },
);

test.concurrent("extend succeeds after SCRIPT FLUSH, even if the client reads NOSCRIPT late", async () => {
  const { cluster, locker, delay } = await fleet("quorum");
  const call = await CALLS.extend(locker);
  await Promise.all(cluster.nodes.map((node) => scriptFlush(node)));
  const [, lease] = await Promise.all([delay(NO_SCRIPT), call()]);
  expect(lease.remainingMs()).toBeGreaterThan(120_000);
});
