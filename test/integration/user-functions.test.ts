/**
 * A user callback that rejects must never cause an unhandled rejection, which would end the process and its locks. Each program
 * here must exit by itself with code 0.
 */
import { expect, test } from "vitest";

import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runScript } from "../harness/program.ts";

const servers = serversFor(afterEachTest());

const HEAD = `
import { createLocker, logObserver, closeOnSignals } from "holdfast";
const warnings = [];
process.on("warning", ({ code, message }) => warnings.push(code + ": " + message));
const fail = async () => { throw new Error("no") };
const throws = () => { throw new Error("no") };
const turn = () => new Promise((resolve) => setTimeout(resolve, 20));
`;

const WAIT = `{ waitMs: Infinity, retry: fail }`;

test.each([
  ["an observer that rejects", `createLocker({ mode: "memory", observer: fail })`, "HOLDFAST_OBSERVER"],
  ["an observer that throws", `createLocker({ mode: "memory", observer: throws })`, "HOLDFAST_OBSERVER"],
  [
    "a logObserver whose write rejects inside another observer",
    `createLocker({ mode: "memory", observer: (event) => { logObserver({ write: fail, all: true })(event); } })`,
    "HOLDFAST_OBSERVER",
  ],
])("%s causes a warning instead of crashing the process", async (_, locker, code) => {
  const program = `${HEAD}
    const locker = ${locker};
    const fences = [await locker.using("k", ({ fence }) => fence), await locker.using("k", ({ fence }) => fence)];
    await locker.close();
    await turn();
    console.log(JSON.stringify({ fences: fences.length, warnings }));`;
  const { fences, warnings } = JSON.parse(await runScript(program)) as { fences: number; warnings: string[] };
  expect(fences).toBe(2);
  expect(warnings.length).toBeGreaterThan(0);
  for (const warning of warnings) expect(warning).toMatch(new RegExp(`^${code}: .*\\bno$`));
});

test("a retry strategy that returns a rejected promise fails only its own call", async () => {
  const program = `${HEAD}
    const locker = createLocker({ mode: "memory", notify: false });
    const lease = await locker.acquire("k");
    const code = await locker.acquire("k", ${WAIT}).catch(({ code }) => code);
    const other = createLocker({ mode: "memory", notify: false });
    const asked = await other.acquire("k", ${WAIT}).catch(({ code }) => code);
    await turn();
    console.log(code, asked, (await lease.release()).outcome);
    await Promise.all([locker.close(), other.close()]);`;
  expect(await runScript(program)).toBe("OPTION_RANGE OPTION_RANGE released\n");
});

test("closeOnSignals closes the other lockers even if one close() throws or rejects", async () => {
  const program = `${HEAD}
    const locker = createLocker({ mode: "memory" });
    const broken = [{ close: throws }, { close: fail }];
    closeOnSignals([...broken, locker], { signals: ["SIGUSR2"], exit: false });
    process.kill(process.pid, "SIGUSR2");
    process.kill(process.pid, "SIGUSR2");
    while ((await locker.using("k", () => "open").catch(({ code }) => code)) === "open") await turn();
    console.log("closed");`;
  expect(await runScript(program)).toBe("closed\n");
});

test("a holdfast/redlock callback or listener that throws causes only a warning", async () => {
  const { nodes } = await servers(3);
  const urls = nodes.map(({ url }) => url);
  await nodes[2]?.kill();
  const program = `${HEAD}
    import { Redis } from "ioredis";
    import Redlock from "holdfast/redlock";
    const clients = ${JSON.stringify(urls)}.map((url) => new Redis(url).on("error", () => {}));
    const redlock = new Redlock(clients, { holdfast: { restartGuard: "trust" } });
    redlock.on("error", fail);
    redlock.on("error", throws);
    const faults = new Promise((resolve) => redlock.on("error", resolve));
    const lock = await redlock.lock("k", 5_000, fail);
    await redlock.unlock(lock, throws);
    await faults;
    await redlock.quit();
    await turn();
    console.log(new Set(warnings.map((warning) => warning.split(":")[0])));`;
  expect(await runScript(program)).toBe("Set(1) { 'HOLDFAST_CALLBACK' }\n");
});
