/** `closeOnSignals` and the ways in which programs are really stopped: one Ctrl-C that arrives twice, a closed terminal, a restart by nodemon. */
import { afterAll, beforeAll, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { startFleet } from "../harness/fleet.ts";
import { runScript } from "../harness/program.ts";

let cluster: Cluster;
let observer: Locker;
beforeAll(async () => {
  cluster = await startFleet(1);
  observer = createLocker({ mode: "single", nodes: cluster.urls, readOnly: true });
});
afterAll(async () => {
  await observer.close();
  await cluster.stop();
});

interface Ended {
  readonly code: number;
  readonly stdout: string;
}

/** Runs a program whose lock outlasts the test. `stop` signals it; `section` works until it is aborted, then cleans up. */
async function run(key: string, code: string): Promise<Ended> {
  const before = `
    import { closeOnSignals, createLocker } from "holdfast";
    const locker = createLocker({ mode: "single", nodes: ["${cluster.urls[0]}"], ttlMs: 600_000 });
    const stop = (signal) => process.kill(process.pid, signal);
    const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
    const section = (begin, tidyUp = () => wait(50)) => locker.using("${key}", async ({ signal }) => {
      const told = new Promise((resolve) => signal.addEventListener("abort", resolve));
      await begin();
      await told;
      await tidyUp();
      console.log("tidied up");
    });
    const forever = setInterval(() => {}, 1_000);
  `;
  return runScript(before + code).then(
    (stdout) => ({ code: 0, stdout }),
    (error: Ended) => error,
  );
}

async function isFree(key: string): Promise<boolean> {
  return (await observer.inspect(key)).holder === undefined;
}

test.each([
  ["SIGINT", "SIGINT", 130], // npm passes the terminal's signal on
  ["SIGINT", "SIGTERM", 130], // a supervisor answers Ctrl-C with SIGTERM
  ["SIGTERM", "SIGTERM", 143], // systemd signals all processes, and the parent forwards it
])(
  "%s immediately followed by %s counts as one stop request, so the holder finishes its cleanup",
  async (first, echo, code) => {
    const key = `echo:${first}:${echo}`;
    const ended = await run(
      key,
      `closeOnSignals(locker);
    await section(() => stop("${first}"), async () => { stop("${echo}"); await wait(50); });`,
    );
    expect(ended).toMatchObject({ code, stdout: "tidied up\n" });
    expect(await isFree(key)).toBe(true);
  },
);

test("a second SIGINT after a pause exits without waiting for the holder", async () => {
  const ended = await run(
    "impatient",
    `closeOnSignals(locker);
    await section(() => stop("SIGINT"), async () => { await wait(600); stop("SIGINT"); await wait(60_000); });`,
  );
  expect(ended).toMatchObject({ code: 130, stdout: "" });
  expect(await isFree("impatient")).toBe(false);
});

test.each([
  ["SIGHUP", 129],
  ["SIGUSR2", 140],
])("by default, closeOnSignals also releases locks on %s", async (signal, code) => {
  const ended = await run(signal, `closeOnSignals(locker); await section(() => stop("${signal}"));`);
  expect(ended).toMatchObject({ code, stdout: "tidied up\n" });
  expect(await isFree(signal)).toBe(true);
});

test("closeOnSignals ignores SIGHUP and SIGUSR2 if the program has its own listeners", async () => {
  const ended = await run(
    "used",
    `closeOnSignals(locker);
    const heard = ["SIGHUP", "SIGUSR2"].map((signal) => new Promise((resolve) => process.on(signal, resolve)));
    const lease = await locker.acquire("used");
    stop("SIGHUP");
    stop("SIGUSR2");
    console.log(...(await Promise.all(heard)), lease.signal.aborted);
    await lease.release();
    stop("SIGTERM");`,
  );
  expect(ended).toMatchObject({ code: 143, stdout: "SIGHUP SIGUSR2 false\n" });
});

test("closeOnSignals lets a program finish its own SIGUSR2 shutdown before it re-raises the signal", async () => {
  const ended = await run(
    "again",
    `process.once("SIGUSR2", async () => {
      await wait(100);
      console.log("served the last request");
      stop("SIGUSR2");
    });
    closeOnSignals(locker);
    await section(() => stop("SIGUSR2"));`,
  );
  expect(ended).toMatchObject({ code: 140, stdout: "served the last request\ntidied up\n" });
  expect(await isFree("again")).toBe(true);
});

test("closeOnSignals releases locks on SIGHUP even if signal-exit is also listening", async () => {
  const ended = await run(
    "courteous",
    `globalThis[Symbol.for("signal-exit emitter")] = { count: 1 };
    process.on("SIGHUP", () => process.listenerCount("SIGHUP") === 1 && process.exit(1));
    closeOnSignals(locker);
    await section(() => stop("SIGHUP"));`,
  );
  expect(ended).toMatchObject({ code: 129, stdout: "tidied up\n" });
});
