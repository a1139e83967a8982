/** Dropped leases with the real garbage collector, and a lease's signal with the platform's own signals. */
import { expect, test } from "vitest";

import { startFleet } from "../harness/fleet.ts";
import { runScript } from "../harness/program.ts";

/** Runs a program with a locker, and the means to collect garbage. */
const outputOf = (code: string) =>
  runScript(`
    import { setTimeout as sleep } from "node:timers/promises";
    import { setFlagsFromString } from "node:v8";
    import { runInNewContext } from "node:vm";
    import { createLocker } from "holdfast";

    setFlagsFromString("--expose-gc");
    const gc = runInNewContext("gc");
    const warned = [];
    process.removeAllListeners("warning").on("warning", ({ code, message }) => warned.push(code + " " + message));
    let extended = 0;
    const locker = createLocker({ mode: "memory", ttlMs: 4_000, observer: ({ type }) => (extended += type === "extended") });
    const isWarnedOf = (key) => warned.some((text) => text.startsWith("HOLDFAST_DROPPED_LEASE") && text.split('"')[1].includes(key));
    async function collectUntil(isDone) {
      while (!isDone()) await sleep(100).then(() => gc());
    }
    ${code}
    await locker.close({ withinMs: 0 });
  `);

test.concurrent("a dropped lease warns once and stays locked, whichever call made it", async () => {
  const output = await outputOf(`
    const pool = locker.semaphore("permit", { permits: 1 });
    const waiting = locker.semaphore("waited", { permits: 1 });
    const afterAnother = async (take) => {
      const first = await take();
      await Promise.all([take(), sleep(20).then(() => first.release())]);
    };
    const calls = {
      acquire: () => locker.acquire("acquire"),
      attempt: () => locker.attempt("attempt"),
      named: () => locker.lock("named").tryAcquire(),
      reader: () => locker.acquire("reader", { shared: true }),
      permit: () => pool.acquire(),
      waited: () => afterAnother(() => waiting.acquire()),
      queued: () => afterAnother(() => locker.acquire("queued")),
      adopted: async () => locker.adopt(await (await locker.acquire("adopted")).detach()),
      checked: async () => sleep(1, 0, { signal: (await locker.acquire("checked")).signal }),
    };
    await Promise.all(Object.values(calls).map((call) => call().then(() => {})));
    await collectUntil(() => Object.keys(calls).every(isWarnedOf));
    const extensions = extended;
    await collectUntil(() => extended >= extensions + 9 * 4);
    console.log(warned.length, locker.leases().length, await pool.tryAcquire(), await locker.tryAcquire("acquire"));
    await Promise.all(locker.leases().map((lease) => lease.release()));
    await locker.using("acquire", () => {});
  `);
  expect(output).toBe("9 9 undefined undefined\n");
});

test.concurrent("a program that keeps a way to release a lease has not dropped it", async () => {
  const output = await outputOf(`
    const named = locker.lock("named");
    const ways = {
      lease: (lease) => lease,
      destructured: ({ release }) => release,
      bound: (lease) => lease.release.bind(lease),
    };
    const kept = {};
    for (const [key, way] of Object.entries(ways)) kept[key] = await locker.acquire(key).then(way);
    await named.acquire().then(() => {});
    await locker.acquire("explicit", { autoExtend: true }).then(() => {});
    await locker.acquire("witness").then(() => {});
    await collectUntil(() => isWarnedOf("witness"));
    console.log(warned.length, named.isHeld());
    console.log(locker.leases().includes(kept.lease), (await kept.destructured.call()).outcome);
  `);
  expect(output).toBe("1 true\ntrue released\n");
});

test.concurrent(
  "a dropped lease still ends at maxHoldMs or the locker's end, and tells its listeners",
  async () => {
    const output = await outputOf(`
    const heard = [];
    const listen = ({ key, signal }) => {
      signal.addEventListener("abort", () => heard.push(key + " " + signal.reason.lossCause));
      return AbortSignal.any([signal]);
    };
    const derived = [await locker.acquire("a", { maxHoldMs: 3_000 }).then(listen), await locker.acquire("b").then(listen)];
    await collectUntil(() => isWarnedOf("b") && derived[0].aborted);
    await locker.close({ withinMs: 0 });
    console.log(heard.join(), derived[1].aborted);
  `);
    expect(output).toBe("a max-hold,b closed true\n");
  },
);

test.concurrent("a dropped lease that the thread renews warns, and stays locked", async () => {
  await using fleet = await startFleet(1);
  const output = await outputOf(`
    let rounds = 0;
    const options = { mode: "single", nodes: ["${fleet.urls[0]}"], restartGuard: "trust", ttlMs: 6_000 };
    await using holder = createLocker({ ...options, observer: ({ type }) => (rounds += type === "extended") });
    await holder.acquire("threaded", { maxBlockMs: 60_000 }).then(() => {});
    await collectUntil(() => isWarnedOf("threaded"));
    const seen = rounds;
    await collectUntil(() => rounds >= seen + 4 || holder.leases().length === 0);
    console.log(warned.length, (await holder.leases()[0]?.release())?.outcome);
  `);
  expect(output).toBe("1 released\n");
});

test.concurrent("a listener keeps no released lease in memory", async () => {
  const output = await outputOf(`
    const reference = await locker.acquire("heard").then(async (lease) => {
      lease.signal.addEventListener("abort", () => {});
      await lease.release();
      return new WeakRef(lease);
    });
    // V8 needs up to four collections.
    for (let round = 0; round < 8; round++) await sleep(10).then(() => gc());
    console.log(reference.deref());
  `);
  expect(output).toBe("undefined\n");
});

test.concurrent("a loop that never lets the event loop turn retains no released lease", async () => {
  const output = await outputOf(`
    const heapAfter = async (calls) => {
      for (let call = 0; call < calls; call++) await (await locker.acquire("loop")).release();
      gc();
      return process.memoryUsage().heapUsed;
    };
    const before = await heapAfter(1_000);
    console.log(((await heapAfter(20_000)) - before) / 20_000);
  `);
  expect(Number(output), "bytes for each lease, which has 3,000").toBeLessThan(300);
});

test.concurrent("a script that never releases its lease still ends", async () => {
  const output = await runScript(`
    import { createLocker } from "holdfast";
    globalThis.lease = await createLocker({ mode: "memory", ttlMs: 1_000, unref: true }).acquire("k");
    console.log("done");
  `);
  expect(output).toBe("done\n");
});

test.concurrent("after a blocked loop, the platform's own calls refuse every kind of signal", async () => {
  await using cluster = await startFleet(1);
  const output = await runScript(`
    import { setTimeout as sleep } from "node:timers/promises";
    import { createLocker } from "holdfast";
    import { Redlock } from "holdfast/redlock";
    import { Redis } from "ioredis";

    const locker = createLocker({ mode: "memory", ttlMs: 1_000 });
    const uses = [
      (signal) => fetch("data:,pages", { signal }),
      (signal) => sleep(1, 0, { signal }).catch(({ cause }) => Promise.reject(cause)),
      async (signal) => AbortSignal.any([signal]).throwIfAborted(),
    ];
    const redlock = new Redlock([new Redis("${cluster.urls[0]}")], { holdfast: { restartGuard: "trust" } });
    const calls = [
      (work) => locker.acquire("a").then((lease) => work(lease.signal).finally(lease.release)),
      (work) => locker.using("b", ({ signal }) => work(signal)),
      (work) => redlock.using(["c"], 1_000, work),
    ];
    for (const call of calls)
      for (const use of uses)
        await call(async (signal) => {
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_000);
          console.log(await use(signal).then(() => "passed", ({ code }) => code));
        }).catch(() => {});
    await Promise.all([locker.close(), redlock.quit()]);
  `);
  expect(output).toBe("LEASE_LOST\n".repeat(9));
});
