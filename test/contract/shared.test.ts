/**
 * Keys that readers share, and writers have alone: the same calls in memory, on one node, on a quorum and on a cluster. Two lockers stand for two
 * processes. Nothing here depends on how long a call takes.
 */
import { expect } from "vitest";

import { type HoldfastEvent, LeaseLostError, type Lease, UpgradeError } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { failure } from "../harness/failure.ts";
import { Gate } from "../harness/gate.ts";
import { inEachMode, MODES, untilWaitedFor } from "../harness/modes.ts";

const READ = { shared: true };

inEachMode(MODES, (test) => {
  test("a key can be held by many readers or by one writer", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client({ owner: "reader" })];
    const first = await mine.acquire(key, READ);
    const second = await theirs.acquire(key, READ);
    const third = await mine.tryAcquire(key, READ);
    expect([first, second, third].map((lease) => [lease?.isHeld(), lease?.shared])).toEqual(
      Array(3).fill([true, [key]]),
    );
    expect(await mine.tryAcquire(key)).toBeUndefined();
    expect(await theirs.attempt(key)).toMatchObject({ outcome: "held", owner: "readers" });
    const named = async () => new Set((await mine.inspect(key)).readers.map(({ holder }) => holder));
    // A lease is there as soon as a quorum has it, and each reader may have another quorum.
    await waitFor(async () => (await named()).size === 3, { what: "inspect names all readers" });
    expect(await named()).toEqual(new Set([first, second, third].map((lease) => lease?.holder)));
    await first.release();
    await third?.release();
    expect(await mine.tryAcquire(key)).toBeUndefined();
    expect(await second.verify()).toBe("held");
    await second.release();

    const writer = await mine.acquire(key);
    expect(writer.shared).toEqual([]);
    expect(await mine.inspect(key)).toMatchObject({ state: "held", holder: writer.holder, readers: [] });
    expect(await theirs.tryAcquire(key, READ)).toBeUndefined();
    expect(await mine.tryAcquire(key, READ)).toBeUndefined();
    await writer.release();
  });

  test("a writer's fence exceeds all earlier fences, and a reader's exceeds all earlier writers' fences", async ({
    client,
    key,
  }) => {
    const [mine, theirs] = [await client(), await client()];
    const leases: { fence: number; isReader: boolean }[] = [];
    for (const shared of [false, true, true, false, false, true, false]) {
      const lease = await (leases.length % 2 === 0 ? mine : theirs).acquire(key, { shared });
      leases.push({ fence: lease.fence, isReader: shared });
      await lease.release();
    }
    for (const [index, { fence, isReader }] of leases.entries()) {
      const before = leases.slice(0, index).filter((each) => !isReader || !each.isReader);
      expect(fence).toBeGreaterThan(Math.max(0, ...before.map((each) => each.fence)));
    }
  });

  test("acquires a mix of shared and exclusive keys atomically", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const [a, b] = [`${key}:a`, `${key}:b`];
    const reader = await mine.acquire(a, READ);
    const both = await theirs.acquire([a, b], { shared: [a] });
    expect(both.shared).toEqual([a]);
    expect(await mine.tryAcquire(b, READ)).toBeUndefined();
    await both.release();
    const other = await theirs.acquire(b, READ);
    expect(await mine.tryAcquire([a, b], { shared: [a] })).toBeUndefined();
    expect(await mine.tryAcquire([b, a], { shared: [b] })).toBeUndefined();
    await reader.release();
    await other.release();
    const writer = await mine.tryAcquire([a, b]);
    expect(writer?.isHeld()).toBe(true);
    await writer?.release();
  });

  test("a waiting writer blocks new readers, and gets the key when the current readers release it", async ({
    client,
    key,
  }) => {
    const [reader, writer, late] = [await client(), await client(), await client()];
    const first = await reader.acquire(key, READ);
    const writing = writer.acquire(key);
    const isKeptOut = async () => (await late.tryAcquire(key, READ).then(released)) === undefined;
    await waitFor(isKeptOut, { what: "the writer to join the queue" });
    expect(await first.verify()).toBe("held");
    await first.release();
    const lease = await writing;
    expect(lease.isHeld()).toBe(true);
    await lease.release();
    const next = await late.acquire(key, READ);
    expect(next.fence).toBeGreaterThan(lease.fence);
  });

  test("all waiting readers get the lock together when the writer releases it", async ({ client, key }) => {
    const lockersOfReaders = await Promise.all([client(), client(), client()]);
    const writer = await client();
    const lease = await writer.acquire(key);
    let [inside, most] = [0, 0];
    const allInside = new Gate();
    const readers = Array.from({ length: 9 }, (_, index) =>
      (lockersOfReaders[index % 3] ?? writer).using(key, READ, async () => {
        most = Math.max(most, ++inside);
        if (inside === 9) allInside.open();
        await allInside.opened;
        inside--;
      }),
    );
    await untilWaitedFor(lease, lockersOfReaders.length);
    expect(most).toBe(0);
    await lease.release();
    await Promise.all(readers);
    expect(most).toBe(9);
  });

  test("downgrade() turns a write lock into a read lock without releasing it", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.acquire(key);
    const waiting = theirs.acquire(key, READ);
    const { fence, holder } = lease;
    await untilWaitedFor(lease);
    await lease.downgrade();
    const reader = await waiting;
    expect([lease.fence, lease.holder, lease.shared]).toEqual([fence, holder, [key]]);
    expect([await lease.verify(), await reader.verify()]).toEqual(["held", "held"]);
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    await reader.release();
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    await lease.extend();
    await lease.release();
    expect(await failure(lease.downgrade())).toBeInstanceOf(LeaseLostError);
    const next = await theirs.acquire(key);
    expect(next.fence).toBeGreaterThan(Math.max(fence, reader.fence));
    await next.release();
  });

  test("a nested call reuses the outer lease, but an upgrade from read to write throws UpgradeError", async ({
    client,
    key,
  }) => {
    const locker = await client();
    const under = (outer: boolean, inner: boolean) =>
      locker.using(key, { shared: outer }, (lease) =>
        locker.using(key, { shared: inner, reentrant: true }, (found) => found === lease),
      );
    expect(await Promise.all([under(true, true), under(false, true), under(false, false)])).toEqual([
      true,
      true,
      true,
    ]);
    const error = await failure(under(true, false));
    expect(error).toBeInstanceOf(UpgradeError);
    expect(error).toMatchObject({ code: "UPGRADE", keys: [key], shared: [key] });
    const within = locker.using(key, READ, (lease) => locker.using(key, { within: lease }, () => "never"));
    expect(await failure(within)).toBeInstanceOf(UpgradeError);
    const lease = await locker.acquire(key);
    await lease.release();
  });

  test("a shared lease can be detached, and adopted by another process", async ({ client, key }) => {
    const [mine, theirs] = [await client(), await client()];
    const beside = await mine.acquire(key, READ);
    const lease = await mine.acquire(key, READ);
    const token = JSON.parse(JSON.stringify(await lease.detach()));
    expect(await theirs.verify(token)).toBe("held");
    const adopted = await theirs.adopt(token);
    expect([adopted.fence, adopted.shared]).toEqual([lease.fence, [key]]);
    await beside.release();
    expect(await mine.tryAcquire(key)).toBeUndefined();
    await adopted.release();
    expect(await theirs.verify(token)).toBe("gone");
  });

  test("lease.waiters counts both local and remote waiters", async ({ client, key }) => {
    const wanted: number[] = [];
    const observer = (event: HoldfastEvent) => event.type === "wanted" && wanted.push(event.waiters);
    const [mine, theirs] = [await client({ observer }), await client()];
    const lease = await mine.acquire(key);
    expect(lease.waiters).toBe(0);
    const there = theirs.acquire(key);
    await untilWaitedFor(lease);
    expect(lease.waiters).toBe(1);
    const here = mine.acquire(key);
    await waitFor(() => lease.waiters === 2, { what: "the call of this process to wait" });
    expect(wanted).toEqual([1]);
    await lease.release();
    await Promise.all([there, here].map(async (next) => (await next).release()));
  });

  test("named locks and workspaces support shared leases", async ({ client, key }) => {
    const locker = await client();
    const [a, b] = [`${key}:a`, `${key}:b`];
    const lock = locker.lock(a);
    const [one, two] = [await lock.acquire(READ), await lock.tryAcquire(READ)];
    expect([one.isHeld(), two?.isHeld()]).toEqual([true, true]);
    await Promise.all([one.release(), two?.release()]);
    const tenant = locker.workspace("tenant");
    const both = await tenant.acquire([a, b], { shared: [b] });
    expect(both.shared).toEqual([both.keys[1]]);
    await both.release();
  });
});

/** Undefined where there was no lease; a lease is given back. */
async function released(lease: Lease | undefined): Promise<string | undefined> {
  return (await lease?.release())?.outcome;
}
