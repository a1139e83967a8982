/** A holder that chose no time limit keeps its key, and learns if it has not. */
import { describe, expect, test } from "vitest";

import type { AcquireOptions, Lease, Locker } from "../../src/index.ts";
import { KEY, Site } from "./support/site.ts";

const SINGLE = { mode: "single", ttlMs: 2_000 } as const;

type Take = (
  locker: Locker,
  options?: Omit<AcquireOptions, "shared" | "retry">,
) => Promise<Lease | undefined>;

const pool = (locker: Locker) => locker.semaphore(KEY, { permits: 2 });
const CALLS: Readonly<Record<string, Take>> = {
  acquire: (locker, options) => locker.acquire(KEY, options),
  tryAcquire: (locker, options) => locker.tryAcquire(KEY, options),
  "a named lock": (locker, options) => locker.lock(KEY).acquire(options),
  "a workspace": (locker, options) => locker.workspace("tenant").tryAcquire(KEY, options),
  "a read lock": (locker, options) => locker.acquire(KEY, { ...options, shared: true }),
  "a permit": (locker, options) => pool(locker).tryAcquire(options),
  "all permits": (locker, options) => pool(locker).acquire({ ...options, all: true }),
  adopt: async (locker, options) =>
    locker.adopt(await (await locker.acquire(KEY, { ttlMs: 2_000 })).detach(), options),
};

describe.each(Object.entries(CALLS))("%s", (_, take) => {
  test.each([
    [undefined, true],
    [{ ttlMs: undefined, owner: "alice" }, true],
    [{ maxHoldMs: 60_000 }, true],
    [{ ttlMs: 2_000, autoExtend: true }, true],
    [{ ttlMs: 2_000 }, false],
    [{ autoExtend: false }, false],
    [{ maxHoldMs: 5_000 }, false],
  ])("with %j, is held after five of the locker's ttls: %s", async (options, isHeld) => {
    const site = new Site(1, SINGLE);
    const { locker } = await site.open("alice");
    const lease = await site.simulation.run(take(locker, options));
    await site.simulation.pass(10_000);
    expect(lease?.isHeld()).toBe(isHeld);
  });
});

describe("leaving `await using`", () => {
  async function leave(options: AcquireOptions, work: (lease: Lease, site: Site) => Promise<unknown>) {
    const site = new Site(1, SINGLE);
    const lease = await site.take(await site.open("alice"), { autoExtend: undefined, ...options });
    await work(lease, site);
    const error = await site.simulation.run(lease[Symbol.asyncDispose]().catch((thrown: unknown) => thrown));
    return { error, holder: site.servers[0].get(KEY) };
  }

  test("releases a held lease", async () => {
    expect(await leave({}, (_, site) => site.simulation.pass(5_000))).toEqual({});
  });

  test.each([
    ["expired", { ttlMs: 1_000 }],
    ["max-hold", { maxHoldMs: 1_000 }],
  ])("throws after a loss (%s)", async (lossCause, options) => {
    const left = await leave(options, (_, site) => site.simulation.pass(5_000));
    expect(left).toMatchObject({ error: { code: "LEASE_LOST", lossCause }, holder: undefined });
  });

  test("throws for an expiry that no timer has noticed", async () => {
    const site = new Site(1, SINGLE);
    const alice = await site.open("alice");
    const lease = await site.take(alice);
    alice.process.stop(5_000);
    await expect(site.simulation.run(lease[Symbol.asyncDispose]())).rejects.toMatchObject({
      code: "LEASE_LOST",
    });
  });

  test("throws nothing once the holder has read the outcome of its own release", async () => {
    const left = await leave({ ttlMs: 1_000 }, async (lease, { simulation }) => {
      await simulation.pass(5_000);
      await simulation.run(lease.release());
    });
    expect(left).toEqual({});
  });

  test("throws nothing after detach, and leaves the lock", async () => {
    const left = await leave({}, (lease, { simulation }) => simulation.run(lease.detach()));
    expect(left).toEqual({ holder: expect.any(String) as unknown });
  });

  test("throws nothing while the locker closes, if validity is left", async () => {
    const site = new Site(1, SINGLE);
    const alice = await site.open("alice");
    const lease = await site.take(alice);
    const closed = alice.locker.close();
    expect(lease.signal.aborted).toBe(true);
    await site.simulation.run(Promise.all([closed, lease[Symbol.asyncDispose]()]));
  });
});
