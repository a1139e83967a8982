#!/usr/bin/env node
/**
 * The process behind test-process.ts. It runs the tests of one file on fresh modules, in milliseconds. It has vitest's `expect`, but not
 * its runner. A test can open no socket and no file, and sees no real clock.
 */
import { createRequire } from "node:module";
import { isIP } from "node:net";
import * as os from "node:os";
import { setImmediate as nextTurn } from "node:timers/promises";
import { compileFunction } from "node:vm";
import { Worker } from "node:worker_threads";

import * as fastCheck from "fast-check";
import { expect, vi } from "vitest";

import { isFailure, runScript } from "../../lab/sim/redis/lua.ts";
import {
  type Bundle,
  INTERPRETER,
  type Job,
  OUT_OF_CPU,
  OUT_OF_STEPS,
  type Report,
  STEPS_FAILURE,
} from "./test-process.ts";
import { TestTime } from "./test-time.ts";

type Body = (...args: unknown[]) => unknown;

const ALLOWED = /^(node:(async_hooks|crypto|diagnostics_channel|events|util)|cluster-key-slot|leven|uuid)$/;
const ENDLESS = new Error(STEPS_FAILURE);
/** The timeout of vitest.config.ts, in the test's own time. */
const WAIT_MS_MAX = 300_000;
/** An event of a simulation takes about as long as this many switches. */
const TICK_STEPS = 10;
const CAUGHT_STEPS_MAX = 20_000;
const GLOBALS = ["process", "performance", "Date", ...Object.keys(new TestTime().timers)];
const require = createRequire(import.meta.url);

/** Ends the running test with a failure. */
let fail: (reason: unknown) => void = () => {};
process.on("unhandledRejection", (error) => fail(error)).on("uncaughtException", (error) => fail(error));
process.removeAllListeners("warning");
// The same cases in every run, or the recorded sites would not be those that a test reaches.
fastCheck.configureGlobal({ seed: 1, endOnFailure: true });

/** The CPU time of this process, in ms, at which the watchdog ends it. A thread of its own, since a loop may block this one. */
const cpuDeadline = new Int32Array(new SharedArrayBuffer(4)).fill(2 ** 31 - 1);
const cpuMs = () => (process.cpuUsage().user + process.cpuUsage().system) / 1_000;
const WATCHDOG = `setInterval(() => {
  const { user, system } = process.cpuUsage();
  if ((user + system) / 1000 > Atomics.load(require("node:worker_threads").workerData, 0))
    process.kill(process.pid, "${OUT_OF_CPU}");
}, 500)`;
new Worker(WATCHDOG, { eval: true, workerData: cpuDeadline }).unref();

let bundle: { evaluate: ReturnType<typeof compileFunction>; sites: number };

process.on("message", (message: Bundle | Job) => {
  if ("code" in message) {
    const evaluate = compileFunction(message.code, ["exports", "require", "$isOn", "globalThis", ...GLOBALS]);
    bundle = { evaluate, sites: message.sites };
  } else void run(message).then(() => report("done"));
});

/** Waits until the message is out: the next test may never give the event loop a turn. */
function report(message: Report): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, resolve));
}

/** Ends at the first failure, since a test that has failed may still be running. */
async function run({ file, mutant, only, titles = [""], from = 0, stepsMax, cpuMsMax }: Job): Promise<void> {
  let [steps, reached] = [0, new Uint8Array(bundle.sites)];
  const isWithinLimit = (count: number) => {
    if ((steps += count) <= stepsMax) return true;
    fail(ENDLESS);
    // A loop that catches the error and tries again never lets the test end.
    if (steps > stepsMax + CAUGHT_STEPS_MAX) process.exit(OUT_OF_STEPS);
    return false;
  };
  const isOn = (site: number) => {
    reached[site] = 1;
    if (!isWithinLimit(1)) throw ENDLESS;
    return site === mutant;
  };
  const { vitest, tests, finishers } = collector();
  const time = new TestTime();
  const { load, close } = sandbox(vitest, time, isOn, () => isWithinLimit(TICK_STEPS));
  const attempt = async (index: number, name: string, work: () => Promise<unknown>) => {
    Atomics.store(cpuDeadline, 0, cpuMs() + cpuMsMax);
    await report({ starts: { file, index, name } });
    const failure = await failureOf(work, time);
    await report({ ends: { steps, failure, reached: mutant === undefined ? reached : [] } });
    return failure === undefined;
  };
  const isLoaded = await attempt(-1, "(loading the file)", () => load(file));
  const loaded = reached;
  for (const [index, { name, body }] of isLoaded ? tests.entries() : []) {
    if (index < from || only?.includes(index) === false) continue;
    if (!titles.some((title) => name.includes(title))) continue;
    [steps, reached] = [0, loaded.slice()];
    const hasPassed = await attempt(index, name, async () => {
      await body();
      for (const finish of finishers.splice(0).reverse()) await finish();
    });
    if (!hasPassed) break;
  }
  close();
  await nextTurn();
}

async function failureOf(work: () => Promise<unknown>, time: TestTime): Promise<string | undefined> {
  const outcome: { hasEnded?: true; failure?: string } = {};
  fail = (reason) => void (outcome.failure ??= String(reason).split("\n")[0] ?? "");
  void work().then(() => (outcome.hasEnded = true), fail);
  for (const endMs = time.nowMs + WAIT_MS_MAX; ;) {
    // Node reports an unhandled rejection before the next turn.
    await nextTurn();
    if (outcome.hasEnded === true || outcome.failure !== undefined) return outcome.failure;
    try {
      if (!time.step(endMs)) return "the test waits for something that never happens";
    } catch (error) {
      fail(error);
    }
  }
}

/** The part of vitest's interface that the tests of the lock use. */
function collector() {
  const tests: { name: string; body: Body }[] = [];
  const finishers: Body[] = [];
  const withEach = (add: (name: string, body: Body) => void) => {
    // Options, such as tags, may come before the body.
    const bodyIn = (rest: unknown[]) => rest.find((each) => typeof each === "function") as Body;
    const each =
      (rows: unknown[]) =>
      (name: string, ...rest: unknown[]) => {
        for (const row of rows)
          add(name, () => bodyIn(rest)(...(rows.every(Array.isArray) ? (row as []) : [row])));
      };
    const plain = (name: string, ...rest: unknown[]) => add(name, bodyIn(rest));
    const runIf = (isRun: boolean) => (isRun ? plain : () => {});
    // Unlike `each`, `for` doesn't spread a row.
    return Object.assign(plain, { each, for: (rows: unknown[]) => each(rows.map((row) => [row])), runIf });
  };
  let starters: Body[] = [];
  const test = withEach((name, body) => {
    const before = starters;
    tests.push({
      name,
      body: async () => {
        for (const start of before) await start();
        await body();
      },
    });
  });
  const describe = withEach((_, body) => {
    const outer = starters;
    body();
    starters = outer;
  });
  const beforeEach = (body: Body) => (starters = [...starters, body]);
  const onTestFinished = (body: Body) => finishers.push(body);
  const afterEach = (body: Body) => beforeEach(() => onTestFinished(body));
  const vitest = { test, it: test, describe, beforeEach, afterEach, onTestFinished, expect, vi };
  return { tests, finishers, vitest };
}

/** Nothing that the modules start outlives `close`, so it cannot fail the next job. */
function sandbox(vitest: object, time: TestTime, isOn: (site: number) => boolean, mayTick: () => boolean) {
  const undo: (() => unknown)[] = [() => vi.restoreAllMocks()];
  // A simulation catches what a switch throws, and runs on. It stops only if its clock gets no more ticks.
  const nextTick = (tick: Body, ...args: unknown[]) => {
    if (mayTick()) process.nextTick(tick, ...args);
  };
  const ownProcess: unknown = Object.assign(Object.create(process), { nextTick });
  const { timers, performance, uptime } = time;
  const globals = { process: ownProcess, performance, Date: time.Date, ...timers };
  const modules: Record<string, unknown> = {
    vitest,
    [INTERPRETER]: { isFailure, runScript: withSwitches(isOn) },
    "fast-check": fastCheck,
    "node:timers": timers,
    "node:timers/promises": { setImmediate: () => new Promise((resolve) => timers.setImmediate(resolve)) },
    "node:process": ownProcess,
    "node:perf_hooks": { performance },
    "node:os": { ...os, uptime },
    "node:fs": uptimeFile(uptime),
    "node:net": { isIP },
    // For a test to replace.
    "node:dns": { lookup: () => {} },
  };
  const load = async (file: string) => {
    const exports = { files: {} as Record<string, () => Promise<unknown>> };
    const moduleOf = (name: string): unknown => modules[name] ?? (ALLOWED.test(name) ? require(name) : {});
    // Memory mode keeps its locks in `globalThis`.
    const ownGlobal: unknown = Object.create(globalThis, Object.getOwnPropertyDescriptors(globals));
    bundle.evaluate(exports, moduleOf, isOn, ownGlobal, ...Object.values(globals));
    await exports.files[file]?.();
  };
  return { load, close: () => undo.forEach((each) => each()) };
}

/** A script asks for a switch by a command that is its number. */
function withSwitches(isOn: (site: number) => boolean): typeof runScript {
  return (text, keys, args, call) =>
    runScript(text, keys, args, (words) =>
      Number(words[0]) >= 0 ? Number(isOn(Number(words[0]))) : call(words),
    );
}

/** A file system in which every file is /proc/uptime. */
function uptimeFile(uptime: () => number) {
  const open = new Set<number>();
  return {
    openSync() {
      let descriptor = 3;
      while (open.has(descriptor)) descriptor++;
      open.add(descriptor);
      return descriptor;
    },
    closeSync: (descriptor: number) => void open.delete(descriptor),
    readSync: (_: number, buffer: Buffer, offset: number, length: number, position: number) =>
      buffer.write(`${uptime().toFixed(2)} 0.00\n`.slice(position), offset, length),
  };
}
