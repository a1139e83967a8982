/** `list` and `forceRelease`, in every mode. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { ConfigError, LockerClosedError, OptionRangeError } from "../../src/index.ts";
import { inEachMode, MODES, TTL_MS } from "../harness/modes.ts";

const MINORITY_DOWN = { name: "quorum of 3, one dead", servers: 3, mode: "quorum", dead: 1 } as const;

/** An adoption may wait for 1.5 clock windows, and that of the harness is a minute. */
const modes = [...MODES, MINORITY_DOWN].map((each) =>
  each.mode === "quorum" ? { ...each, options: () => ({ clockWindowMs: 1_000 }) } : each,
);

inEachMode(modes, (test) => {
  test("list has one entry for each holder, reader and permit, and filters them", async ({ client, key }) => {
    const [web, operator] = [await client({ owner: "web-3:1" }), await client({ readOnly: true })];
    const lease = await web.acquire(`${key}a`, { note: "job 7" });
    await (await web.acquire(`${key}free`)).release();
    await web.acquire(`${key}b`, { shared: true });
    await web.acquire(`${key}b`, { shared: true, owner: "indexer" });
    await web.semaphore(`${key}c`, { permits: 1 }).acquire();
    // A quorum may learn a fence only from the lease's next request.
    await lease.extend();
    const locks = await operator.list({ prefix: key });
    expect(locks.map((lock) => [lock.key, lock.shared, lock.permit, lock.state])).toEqual([
      [`${key}a`, false, undefined, "held"],
      [`${key}b`, true, undefined, "held"],
      [`${key}b`, true, undefined, "held"],
      [`${key}c`, false, 0, "held"],
    ]);
    expect(locks[0]).toMatchObject({
      holder: lease.holder,
      owner: "web-3:1",
      note: "job 7",
      fence: lease.fence,
    });
    for (const { remainingMs } of locks) expect(remainingMs).toBeGreaterThan(TTL_MS / 2);
    expect(await operator.list({ prefix: key, owner: "ind*" })).toMatchObject([
      { key: `${key}b`, owner: "indexer" },
    ]);
    await expect(operator.forceRelease(`${key}a`)).rejects.toThrow(ConfigError);
  });

  test("list names a waiter by its call's owner, and forceRelease passes the lock on", async ({
    client,
    key,
  }) => {
    const [web, other, operator] = [await client(), await client({ owner: "pool" }), await client()];
    const lease = await web.acquire(key);
    const waiting = other.acquire(key, { owner: "billing" });
    const waiters = async () =>
      (await operator.list({ prefix: key }))[0]?.waiters.map(({ owner }) => owner).join();
    await waitFor(async () => (await waiters()) === "billing", { what: "billing waits" });
    const [seen] = await operator.list({ prefix: key });
    expect(await operator.forceRelease(key)).toBe(true);
    const next = await waiting;
    expect(next.fence).toBeGreaterThan(lease.fence);
    await expect(lease.extend()).rejects.toMatchObject({ code: "LEASE_LOST" });
    // The entry names the earlier holder.
    expect(await operator.forceRelease(seen!)).toBe(false);
    expect((await operator.inspect(key)).holder).toBe(next.holder);
    await next.release();
    expect(await operator.forceRelease(key)).toBe(false);
  });

  test("forceRelease ends one reader, all readers, or one permit", async ({ client, key }) => {
    const [web, operator] = [await client(), await client()];
    for (const owner of ["a", "b", "c"]) await web.acquire(key, { shared: true, owner });
    const api = web.semaphore(`${key}api`, { permits: 2 });
    for (const owner of ["a", "b"]) await api.acquire({ owner });
    const owners = async () =>
      (await operator.list({ prefix: key }))
        .map(({ owner }) => String(owner))
        .sort()
        .join();
    for (const lock of await operator.list({ prefix: key, owner: "a" }))
      expect(await operator.forceRelease(lock)).toBe(true);
    expect(await owners()).toBe("b,b,c");
    expect(await operator.forceRelease({ key, holder: "made-up#9000000000000000.x" })).toBe(false);
    expect(await operator.forceRelease(key)).toBe(true);
    expect(await owners()).toBe("b");
    expect(await operator.tryAcquire(key)).toBeDefined();
  });

  test("a lease of the same locker is lost at once, and its local waiter goes on", async ({
    client,
    key,
  }) => {
    const locker = await client();
    const lease = await locker.acquire(key);
    const waiting = locker.acquire(key);
    expect(await locker.forceRelease(key)).toBe(true);
    expect(lease.signal.aborted).toBe(true);
    expect((await waiting).isHeld()).toBe(true);
  });

  test("a keyPrefix and a workspace see and release only their own locks", async ({ client, key }) => {
    const [locker, stranger] = [
      await client({ keyPrefix: `${key}app:` }),
      await client({ keyPrefix: `${key}other:` }),
    ];
    const [one, two] = [locker.workspace("one"), locker.workspace("two")];
    for (const locks of [one, two, one.workspace("inner"), stranger.workspace("one")])
      await locks.acquire("job");
    await one.semaphore("api", { permits: 1 }).acquire();
    const listed = await one.list();
    expect(listed.map(({ key }) => key)).toEqual(["api", "job"]);
    expect(await one.list({ prefix: "j" })).toHaveLength(1);
    for (const lock of listed) expect(await one.forceRelease(lock)).toBe(true);
    expect((await locker.list()).map(({ key }) => key)).toEqual(["one%/inner:job", "two:job"]);
    expect(await two.forceRelease("job")).toBe(true);
    expect(await stranger.list()).toHaveLength(1);
  });

  test("both calls reject bad arguments, and a closed locker", async ({ client, key }) => {
    const locker = await client();
    await locker.acquire(key);
    for (const options of [{ prefx: "a" }, { owner: 7 }, "a"])
      await expect(locker.list(options as never)).rejects.toThrow(ConfigError);
    for (const lock of ["", undefined, [key], { key }, { key, holder: "h", permit: -1 }])
      await expect(locker.forceRelease(lock as never)).rejects.toThrow(OptionRangeError);
    await locker.close({ withinMs: 0 });
    await expect(locker.list()).rejects.toThrow(LockerClosedError);
    await expect(locker.forceRelease(key)).rejects.toThrow(LockerClosedError);
  });
});
