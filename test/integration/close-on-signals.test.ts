/** A signalled process releases its locks, then exits with the signal's code. Uses real processes and a real server. */
import { afterAll, beforeAll, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { closeOnSignals, createLocker, type Locker } from "../../src/index.ts";
import { startFleet } from "../harness/fleet.ts";
import { runScript } from "../harness/program.ts";

let cluster: Cluster;
let observer: Locker;
beforeAll(async () => {
  cluster = await startFleet(1);
  observer = createLocker({ mode: "single", nodes: cluster.urls });
});
afterAll(async () => {
  await observer.close();
  await cluster.stop();
});

/** Runs a program in which `stop` signals the process itself. Its locks have a ttl far longer than the test. */
async function run(code: string): Promise<{ readonly code: number; readonly stdout: string }> {
  const before = `
    import { closeOnSignals, createLocker } from "holdfast";
    const make = () => createLocker({ mode: "single", nodes: ["${cluster.urls[0]}"], ttlMs: 600_000 });
    const stop = (signal = "SIGTERM") => process.kill(process.pid, signal);
    const aborted = (signal) => new Promise((resolve) => signal.addEventListener("abort", resolve));
    const forever = setInterval(() => {}, 1_000);
  `;
  return runScript(before + code).then(
    (stdout) => ({ code: 0, stdout }),
    (error: { readonly code: number; readonly stdout: string }) => error,
  );
}

async function isFree(key: string): Promise<boolean> {
  return (await observer.inspect(key)).holder === undefined;
}

test("on SIGTERM, the holder is notified and the lock is released before the process exits", async () => {
  const ended = await run(`
    const locker = make();
    closeOnSignals(locker);
    await locker.using("stopped", async (lease) => {
      stop();
      await aborted(lease.signal);
      console.log(lease.signal.reason.lossCause, lease.isHeld());
    });
  `);
  expect(ended).toMatchObject({ code: 143, stdout: "closed true\n" });
  expect(await isFree("stopped")).toBe(true);
});

test("the warning of a run that the servers don't remember comes before the exit", async () => {
  const ended = await run(`
    const [locker, operator] = [make(), make()];
    closeOnSignals(locker);
    process.on("warning", ({ code }) => console.log(code));
    await locker.oncePer("day", "forgotten", async (lease) => {
      await operator.forceRelease("forgotten");
      stop();
      await aborted(lease.signal);
      void lease.release({ done: true });
    });
  `);
  expect(ended).toMatchObject({ code: 143, stdout: expect.stringContaining("HOLDFAST_JOB_UNRECORDED") });
});

test("a second signal exits without releasing the lock of a holder that hasn't stopped", async () => {
  const ended = await run(`
    const locker = make();
    closeOnSignals(locker, { signals: ["SIGINT", "SIGTERM"] });
    const lease = await locker.acquire("stubborn");
    lease.signal.addEventListener("abort", () => stop("SIGINT"));
    stop();
  `);
  expect(ended.code).toBe(143);
  expect(await isFree("stubborn")).toBe(false);
});

test("with several closeOnSignals calls, the process exits only after the last locker closes", async () => {
  const ended = await run(`
    const [a, b, c] = [make(), make(), make()];
    closeOnSignals([a, b]);
    closeOnSignals(c);
    let holders = 0;
    const works = [a, b, c].map((locker, index) => locker.using("several:" + index, async (lease) => {
      if (++holders === 3) stop();
      await aborted(lease.signal);
      // The last one ends after the others have closed.
      if (index === 2) await Promise.all([a.close(), b.close()]);
    }));
    await Promise.all(works);
  `);
  expect(ended.code).toBe(143);
  expect(await Promise.all([0, 1, 2].map((index) => isFree(`several:${index}`)))).toEqual([true, true, true]);
});

test("with exit: false, a signal closes the locker but doesn't exit the process", async () => {
  const ended = await run(`
    const locker = make();
    closeOnSignals(locker, { exit: false });
    stop();
    while (!(await locker.tryAcquire("k").then((lease) => lease?.release(), (error) => error.code === "LOCKER_CLOSED")));
    clearInterval(forever);
    process.on("exit", () => console.log("ended by itself"));
  `);
  expect(ended).toEqual({ code: 0, stdout: "ended by itself\n" });
});

test.each(["SIGHUP", "SIGUSR2"])("with exit: false, %s still terminates the process", async (signal) => {
  const ended = await run(`
    closeOnSignals(make(), { exit: false });
    stop("${signal}");
  `);
  expect(ended).toMatchObject({ code: null, signal });
});

test("after the closeOnSignals handlers are removed, SIGTERM terminates the process at once", async () => {
  const ended = await run(`
    const locker = make();
    closeOnSignals(locker)();
    await locker.acquire("deaf");
    stop();
  `);
  expect(ended).toMatchObject({ code: null, signal: "SIGTERM" });
});

test("closeOnSignals rejects invalid arguments and leaves no listener", () => {
  const before = process.listenerCount("SIGTERM");
  const wrong = [
    [() => closeOnSignals({} as Locker), /^lockers must be a locker or an array of lockers, got an object/],
    [() => closeOnSignals(undefined as unknown as Locker), /^lockers must be a locker or an array/],
    [
      () => closeOnSignals(observer, { signals: ["SIGSTOPP"] }),
      /^signals must name signals .* got "SIGSTOPP"/,
    ],
    [() => closeOnSignals(observer, { signals: [] }), /^signals must name signals/],
    [
      () => closeOnSignals(observer, { signals: "SIGTERM" as never }),
      /^signals must be an array, got "SIGTERM"/,
    ],
    [() => closeOnSignals(observer, { withinMs: -1 }), /^withinMs must be a number of at least 0/],
    [() => closeOnSignals(observer, { exits: false } as object), /unknown option "exits".*did you mean/],
  ] as const;
  for (const [call, message] of wrong) expect(call).toThrow(message);
  expect(process.listenerCount("SIGTERM")).toBe(before);
});
