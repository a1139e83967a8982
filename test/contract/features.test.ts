/**
 * Features of four other lock systems, under their names there, in every mode. Two lockers stand for two processes.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";

import { describe, expect } from "vitest";

import { type AcquireOptions, ConfigError, DeadlockError, type Lease, type Locks } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { failure } from "../harness/failure.ts";
import { Gate } from "../harness/gate.ts";
import { inEachMode, MODES, TTL_MS, untilWaitedFor } from "../harness/modes.ts";
import { ownKeyNames, prefixAndKeyOf } from "../harness/own-keys.ts";

inEachMode(MODES, (test) => {
  describe("owners, attempts and refresh", () => {
    test("attempt() returns our owner ID on success, and the holder's owner ID if the key is held", async ({
      client,
      key,
    }) => {
      const [pod1, pod2] = [await client({ owner: "pod-1" }), await client({ owner: "pod-2" })];
      const got = await pod1.attempt(key);
      expect(got).toMatchObject({ outcome: "acquired", owner: "pod-1" });
      const lost = await pod2.attempt(key);
      expect(lost).toMatchObject({ outcome: "held", owner: "pod-1" });
      if (got.outcome !== "acquired" || lost.outcome !== "held") throw new Error("unreachable");
      expect(lost.holder).toBe(got.lease.holder);
      expect(lost.remainingMs).toBeGreaterThan(0);
      expect(lost.remainingMs).toBeLessThanOrEqual(TTL_MS);
      await got.lease.release();
      expect(await pod2.attempt(key)).toMatchObject({ outcome: "acquired", owner: "pod-2" });
    });

    test("a call can set its own owner ID", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire(key, { owner: "agent:7" });
      expect(lease.owner).toBe("agent:7");
      expect(lease.holder.startsWith("agent:7#")).toBe(true);
      expect(await theirs.attempt(key)).toMatchObject({ outcome: "held", owner: "agent:7" });
    });

    test("refresh() verifies a new lease, and rejects a released one", async ({ client, key }) => {
      const lease = await (await client()).acquire(key);
      expect(await lease.refresh()).toBe("verified");
      await lease.release();
      expect(await failure(lease.refresh())).toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
    });

    test("at most one of 15 concurrent attempts from three clients gets the lock, and all get a definite result", async ({
      client,
      key,
    }) => {
      const pods = await Promise.all(["a", "b", "c"].map((owner) => client({ owner })));
      const attempts = await Promise.all(
        pods.flatMap((pod) => Array.from({ length: 5 }, () => pod.attempt(key))),
      );
      const won = attempts.filter((attempt) => attempt.outcome === "acquired");
      expect(won.length).toBeLessThanOrEqual(1);
      expect(attempts.every(({ outcome }) => outcome !== "unknown")).toBe(true);
    });
  });

  describe("tryUsing", () => {
    test("skips while another client's body runs, and runs after it with a larger fence", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const first = await mine.tryUsing(key, async ({ fence }) => {
        expect(await theirs.tryUsing(key, () => "never")).toStrictEqual({ ran: false });
        return fence;
      });
      const second = await theirs.tryUsing(key, ({ fence }) => first.ran && fence > first.value);
      expect(second).toStrictEqual({ ran: true, value: true });
    });

    test("rejects with an inner lock's timeout, and releases its own key", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      await theirs.acquire(`${key}:inner`);
      const call = mine.tryUsing(key, () => mine.using(`${key}:inner`, { waitMs: 0 }, () => "never"));
      expect(await failure(call)).toMatchObject({ code: "ACQUIRE_TIMEOUT", keys: [`${key}:inner`] });
      expect(await theirs.tryUsing(key, () => 1)).toEqual({ ran: true, value: 1 });
    });

    test("a semaphore runs as many bodies as it has permits, and skips the next", async ({ client, key }) => {
      const poolOf = async () => (await client()).semaphore(key, { permits: 2 });
      const [a, b, c] = [await poolOf(), await poolOf(), await poolOf()];
      const result = await a.tryUsing(() => b.tryUsing(() => c.tryUsing(() => "never")));
      expect(result).toEqual({ ran: true, value: { ran: true, value: { ran: false } } });
    });
  });

  describe("named locks and workspaces", () => {
    test("lock(name) returns one instance per name, which is listed in locks() and knows if it is held", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const lock = locker.lock(key);
      expect(locker.lock(key)).toBe(lock);
      expect(locker.locks()).toContain(lock);
      expect(lock.isHeld()).toBe(false);
      const lease = await lock.acquire();
      expect([lock.isHeld(), lock.lease, locker.leases()]).toEqual([true, lease, [lease]]);
      expect((await lock.inspect()).holder).toBe(lease.holder);
      await lease.release();
      expect([lock.isHeld(), lock.lease, locker.leases()]).toEqual([false, undefined, []]);
    });

    test("lock.using() runs the callback and releases, or times out if the key is held", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const lock = mine.lock(key);
      expect(await lock.using({}, (lease) => lease.isHeld() && lock.isHeld())).toBe(true);
      expect(lock.isHeld()).toBe(false);
      await theirs.acquire(key);
      expect(await failure(lock.using({ waitMs: 0 }, () => "never"))).toMatchObject({
        code: "ACQUIRE_TIMEOUT",
      });
    });

    test("the same key in different workspaces gives independent locks", async ({ client, key }) => {
      const locker = await client();
      const path = key.replaceAll(":", "%3A");
      const [one, two] = [locker.workspace(`${key}:one`), locker.workspace(`${key}:two`)];
      const leases = [await one.acquire("job"), await two.acquire("job")];
      expect(leases.map((lease) => lease.isHeld())).toEqual([true, true]);
      expect(leases[0]?.key).toBe(`${path}%3Aone:job`);
      expect(await one.tryAcquire("job")).toBeUndefined();
      expect((await one.inspect("job")).holder).toBe(leases[0]?.holder);
      expect(one.lock("job")).toBe(one.lock("job"));
      expect(one.lock("job")).not.toBe(two.lock("job"));
      expect(await two.workspace("sub").using(["a", "b"], (lease) => lease.keys)).toEqual([
        `${path}%3Atwo%/sub:a`,
        `${path}%3Atwo%/sub:b`,
      ]);
      for (const workspace of [locker.workspace(key), locker.workspace(key).workspace("sub")]) {
        for (const name of ["", undefined, ["a", "b"]] as unknown as string[]) {
          expect(() => workspace.workspace(name)).toThrow(/key must be a non-empty string/);
          expect(() => workspace.lock(name)).toThrow(/key must be a non-empty string/);
          expect(await failure(workspace.inspect(name))).toMatchObject({ code: "OPTION_RANGE" });
          expect(await failure(workspace.acquire([name, "a"]))).toMatchObject({ code: "OPTION_RANGE" });
        }
        expect(await failure(workspace.acquire(""))).toMatchObject({ code: "OPTION_RANGE" });
      }
      expect(() => locker.workspace("")).toThrow(/key must be a non-empty string/);
    });

    test("different splits of a name into workspace and key never give the same lock", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const [a, ab] = [locker.workspace(`${key}a`), locker.workspace(`${key}a:b`)];
      const ways: [Locks, string][] = [
        [a, "b:c"],
        [ab, "c"],
        [a.workspace("b"), "c"],
        [a, "b%3Ac"],
        [locker.workspace(`${key}a%3Ab`), "c"],
        [locker.workspace(`${key}a%`), "b:c"],
        [locker.workspace(`${key}a%/b`), "c"],
        [locker.workspace(`${key}a%/`), "b:c"],
        [a, "%/b:c"],
        [a, ":b:c"],
        [locker.workspace(`${key}a:`), "b:c"],
      ];
      const leases = await Promise.all(ways.map(([locks, name]) => locks.acquire(name, { waitMs: 0 })));
      expect(leases.every((lease) => lease.isHeld())).toBe(true);
      expect(new Set(leases.map((lease) => lease.key)).size).toBe(ways.length);
    });

    test("every method rejects reserved key names, even if formed by a prefix or workspace", async ({
      client,
      key,
    }) => {
      const plain = await client();
      const fine = await (await client({ keyPrefix: "holdfast:" })).acquire(`orders:${key}`);
      const token = await (await plain.acquire(key)).detach();
      const names: [Locks, string][] = [];
      for (const name of await ownKeyNames()) {
        const [keyPrefix, rest] = prefixAndKeyOf(name);
        const prefixed = await client({ keyPrefix });
        names.push([plain, name], [prefixed, rest]);
        if (keyPrefix.endsWith(":")) names.push([plain.workspace(keyPrefix.slice(0, -1)), rest]);
        expect(await failure(prefixed.adopt({ ...token, keys: [rest] }))).toMatchObject({
          code: "CONFIG_INVALID",
          message: expect.stringContaining("own data") as string,
        });
      }
      for (const [locks, name] of names) {
        const calls = [
          () => locks.acquire(name),
          () => locks.tryAcquire(["fine", name]),
          () => locks.attempt(name),
          () => locks.using(name, () => {}),
          () => locks.inspect(name),
          async () => locks.lock(name).acquire(),
        ];
        for (const call of calls) {
          const error = await failure(Promise.resolve(call()));
          expect(error).toBeInstanceOf(ConfigError);
          expect(error.message).toMatch(/^key must not .*own data, got "/);
        }
      }
      expect(await fine.verify()).toBe("held");
    });

    test("key and {key} are separate locks", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const inBraces = await mine.acquire(`{${key}}`);
      const plain = await mine.acquire(key);
      const waiting = theirs.acquire(`{${key}}`);
      await untilWaitedFor(inBraces);
      await plain.release();
      expect(inBraces.isHeld()).toBe(true);
      await inBraces.release();
      expect((await waiting).fence).toBeGreaterThan(inBraces.fence);
    });
  });

  describe("aborts and local contention", () => {
    test("an aborted acquire leaves the key free for a retry", async ({ client, key }) => {
      const locker = await client();
      const gone = AbortSignal.abort(new Error("the caller gave up"));
      expect(await failure(locker.acquire(key, { signal: gone }))).toBe(gone.reason);
      expect((await locker.inspect(key)).holder).toBeUndefined();
      expect((await locker.acquire(key)).isHeld()).toBe(true);
    });

    test("concurrent calls of one locker take turns without a failed acquire", async ({ client, key }) => {
      const events: string[] = [];
      const locker = await client({ observer: ({ type }) => events.push(type) });
      let inside = 0;
      let most = 0;
      await Promise.all(
        Array.from({ length: 50 }, () =>
          locker.using(key, async () => {
            most = Math.max(most, ++inside);
            await Promise.resolve();
            inside--;
          }),
        ),
      );
      expect(most).toBe(1);
      expect(events.filter((type) => type === "acquired")).toHaveLength(50);
      expect(events.filter((type) => type === "acquire-failed")).toHaveLength(0);
    });
  });

  describe("reentrant locks", () => {
    test("a nested using() on a held key reuses the lease, counts the depth and doesn't release", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client({ reentrant: true }), await client()];
      const depths: number[] = [mine.depth(key)];
      const result = await mine.using(key, async (outer) => {
        depths.push(mine.depth(key));
        const inner = await mine.using(key, async (again) => {
          await again.verify();
          depths.push(mine.depth(key));
          return again;
        });
        expect(inner).toBe(outer);
        expect(outer.isHeld()).toBe(true);
        expect(await theirs.tryAcquire(key)).toBeUndefined();
        depths.push(mine.depth(key));
        return "done";
      });
      expect(result).toBe("done");
      expect(depths).toEqual([0, 1, 2, 1]);
      expect(mine.depth(key)).toBe(0);
      expect(await theirs.tryAcquire(key)).toBeDefined();
    });

    test("a nested multi-key call re-enters if all keys are held, and throws DeadlockError if only some are", async ({
      client,
      key,
    }) => {
      const locker = await client({ reentrant: true });
      const [a, b, c] = [`${key}:a`, `${key}:b`, `${key}:c`];
      await locker.using([a, b], async (lease) => {
        expect(await locker.using(b, (again) => again)).toBe(lease);
        expect(await locker.using([b, a], (again) => again)).toBe(lease);
        const error = await failure(locker.using([b, c], { waitMs: 600_000 }, () => "never"));
        expect(error).toBeInstanceOf(DeadlockError);
        expect(error).toMatchObject({ code: "DEADLOCK", keys: [b, c], held: [b] });
        expect(await locker.using(c, (other) => other !== lease)).toBe(true);
      });
    });

    test("using({ within }) runs under the given lease from any async context, without acquiring or releasing", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client(), await client()];
      const elsewhere = AsyncLocalStorage.snapshot();
      const lease = await mine.acquire([`${key}:a`, `${key}:b`]);
      const inside = await elsewhere(() => mine.using(`${key}:b`, { within: lease }, (same) => same));
      expect(inside).toBe(lease);
      expect(await theirs.tryAcquire(`${key}:b`)).toBeUndefined();
      expect(await mine.lock(`${key}:a`).using({ within: lease }, (same) => same)).toBe(lease);
      await lease.release();
      expect(await failure(mine.using(`${key}:a`, { within: lease }, () => "never"))).toMatchObject({
        code: "LEASE_LOST",
        lossCause: "released",
      });
    });

    test("using({ within }) works in a workspace", async ({ client, key }) => {
      const tenant = (await client()).workspace(key);
      await tenant.using("job", async (lease) => {
        expect(await tenant.using("job", { within: lease }, (same) => same)).toBe(lease);
        expect(await tenant.lock("job").using({ within: lease }, (same) => same)).toBe(lease);
      });
    });

    test("using({ within }) rejects at once if the given lease doesn't hold the keys", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client({ keyPrefix: "p:" }), await client()];
      const [lease, foreign] = [await mine.acquire(key), await theirs.acquire(key)];
      const run = (keys: string | string[], within: unknown) =>
        failure(mine.using(keys, { within: within as Lease, waitMs: 600_000 }, () => "never"));
      expect(await run([key, `${key}:more`], lease)).toMatchObject({ code: "DEADLOCK", held: [key] });
      expect(await run(`${key}:more`, lease)).toMatchObject({ code: "OPTION_RANGE", option: "within" });
      for (const wrong of [foreign, {}, null, "lease", true])
        expect(await run(key, wrong)).toMatchObject({ code: "CONFIG_INVALID" });
      const options = { within: lease } as AcquireOptions;
      expect(await failure(mine.acquire(`${key}:more`, options))).toMatchObject({ code: "CONFIG_INVALID" });
      const over = AbortSignal.abort(new Error("not any more"));
      expect(await failure(mine.using(key, { within: lease, signal: over }, () => "never"))).toBe(
        over.reason,
      );
    });

    test.for([["within"], ["reentrant"]])(
      "keeps the lock until a nested %s callback ends, even if the outer one returns first",
      async ([way], { client, key }) => {
        const [mine, theirs] = [await client(), await client()];
        let inner: Promise<unknown> = Promise.resolve();
        const order: string[] = [];
        const outer = mine.using(key, (lease) => {
          inner = mine.using(key, way === "within" ? { within: lease } : { reentrant: true }, async () => {
            // A release at the end of the outer callback would be sent by now.
            await setImmediate();
            expect(await theirs.tryAcquire(key)).toBeUndefined();
            order.push("inner");
          });
        });
        await outer.then(() => order.push("outer"));
        await inner;
        expect(order).toEqual(["inner", "outer"]);
        expect(await theirs.tryAcquire(key)).toBeDefined();
      },
    );

    test("using({ within }) throws LEASE_LOST if the lease is released while the callback runs", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const lease = await locker.acquire(key);
      const work = locker.using(key, { within: lease }, async () => {
        await lease.release();
        throw new Error("its own");
      });
      expect(await failure(work)).toMatchObject({
        code: "LEASE_LOST",
        lossCause: "released",
        cause: { message: "its own" },
      });
    });

    test("parallel reentrant calls under one lease don't exclude each other", async ({ client, key }) => {
      const locker = await client({ reentrant: true });
      await locker.using(key, async () => {
        let inside = 0;
        const meet = () =>
          locker.using(key, async () => {
            inside++;
            await waitFor(() => inside === 2, { what: "both branches are inside" });
          });
        await Promise.all([meet(), meet()]);
      });
    });

    test("a nested call that starts after the outer using() has ended acquires a new lease", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client({ reentrant: true }), await client()];
      const ended = new Gate();
      let late: Promise<unknown> = Promise.resolve();
      const first = await mine.using(key, (lease) => {
        late = ended.opened.then(() => mine.using(key, (own) => own.fence));
        return lease.fence;
      });
      ended.open();
      expect(await late).toBeGreaterThan(first);
      expect(await theirs.tryAcquire(key)).toBeDefined();
    });

    test("a nested call acquires a new lease after an early release of the outer one", async ({
      client,
      key,
    }) => {
      const [mine, theirs] = [await client({ reentrant: true }), await client()];
      await mine.using(key, async (lease) => {
        await lease.release();
        expect(mine.depth(key)).toBe(0);
        await mine.using(key, async (own) => {
          expect(own).not.toBe(lease);
          expect(await theirs.tryAcquire(key)).toBeUndefined();
        });
        expect(await theirs.tryAcquire(key)).toBeDefined();
      });
    });

    test(
      "100 contenders increment a shared counter without a lost update",
      { tags: "slow" },
      async ({ client, key }) => {
        const clients = await Promise.all([client(), client(), client(), client()]);
        const counter = key;
        let count = 0;
        await Promise.all(
          Array.from({ length: 100 }, async (_, index) =>
            clients[index % clients.length]?.using(counter, async () => {
              const read = count;
              await setImmediate();
              count = read + 1;
            }),
          ),
        );
        expect(count).toBe(100);
      },
    );
  });

  describe("handing a lease to another process", () => {
    test("another client can adopt a detached lease with the same holder and fence, then extend and release it", async ({
      client,
      key,
    }) => {
      const [mine, theirs, others] = [await client(), await client(), await client()];
      const lease = await mine.acquire(key, { autoExtend: true });
      const sent = JSON.stringify(await lease.detach());
      expect(lease.isHeld()).toBe(false);
      expect(await lease.release()).toEqual({ outcome: "detached", uncertain: [] });
      expect(mine.leases()).toEqual([]);
      expect(await others.tryAcquire(key)).toBeUndefined();
      const adopted = await theirs.adopt(JSON.parse(sent), { autoExtend: true });
      expect(adopted).toMatchObject({ key, holder: lease.holder, fence: lease.fence, owner: lease.owner });
      await adopted.extend();
      expect(adopted.isHeld()).toBe(true);
      expect(await adopted.verify()).toBe("held");
      expect(await others.tryAcquire(key)).toBeUndefined();
      expect(await adopted.release()).toMatchObject({ outcome: "released" });
      expect((await others.tryAcquire(key))?.fence).toBeGreaterThan(lease.fence);
    });

    test("adopt() rejects a token whose lock has gone to another client", async ({ client, key }) => {
      const [mine, theirs] = [await client(), await client()];
      const token = await (await mine.acquire(key)).detach();
      await (await theirs.adopt(token)).release();
      const next = await theirs.acquire(key);
      expect(await failure(mine.adopt(token))).toMatchObject({ code: "LEASE_LOST", lossCause: "gone" });
      expect(await next.verify()).toBe("held");
    });

    test("detach() rejects a lease that is already detached or released", async ({ client, key }) => {
      const locker = await client();
      const lease = await locker.acquire(key);
      await lease.detach();
      expect(await failure(lease.detach())).toMatchObject({ code: "LEASE_LOST" });
      const other = await locker.acquire(`${key}:other`);
      await other.release();
      expect(await failure(other.detach())).toMatchObject({ code: "LEASE_LOST" });
    });

    test.for([
      [undefined],
      [{}],
      [{ keys: ["k"], holder: "", fence: 1, proposal: 1, ttlMs: 1_000 }],
      [{ keys: ["k"], holder: "o#1", fence: 2, proposal: 1, ttlMs: 1_000 }],
      [{ keys: [], holder: "o#1", fence: 1, proposal: 1, ttlMs: 1_000 }],
    ])("adopt() rejects the invalid token %j", async ([token], { client }) => {
      const locker = await client();
      expect(await failure(locker.adopt(token as never))).toMatchObject({ code: "OPTION_RANGE" });
    });
  });
});
