/** Runs the tests of one file on fresh modules, in milliseconds. It has vitest's `expect`, but not its runner, and can open no socket and write no file. */
import * as hooks from "node:async_hooks";
import { closeSync, openSync, readSync } from "node:fs";
import { createRequire } from "node:module";
import * as timers from "node:timers";
import { setImmediate as nextTurn } from "node:timers/promises";
import { compileFunction } from "node:vm";
import { parentPort, workerData } from "node:worker_threads";

import * as fastCheck from "fast-check";
import { expect, vi } from "vitest";

export interface Job {
  readonly file: string;
  /** The index of the site to switch on. With it, the first failure ends the job. */
  readonly mutant?: number;
  /** Indexes of tests; all by default. */
  readonly only?: readonly number[];
  /** A test that passes more switches counts as endless. */
  readonly stepsMax: number;
}

export interface TestRun {
  readonly file: string;
  readonly index: number;
  readonly name: string;
  readonly steps: number;
  /** By site: 1 if it ran in the test, or while the file was loaded. */
  readonly reached: ArrayLike<number>;
  readonly failure: string | undefined;
}

export type Result = readonly TestRun[];

type Body = (...args: unknown[]) => unknown;

const ALLOWED = /^(node:(crypto|diagnostics_channel|events|os|perf_hooks|util)|cluster-key-slot|uuid)$/;
const ENDLESS = new Error("the test passes too many switches");
const PARAMETERS = ["exports", "require", "$isOn", "globalThis", "setTimeout", "setInterval", "setImmediate"];
const { code, sites } = workerData as { code: string; sites: number };
const evaluate = compileFunction(code, PARAMETERS);
const require = createRequire(import.meta.url);

/** Ends the running test with a failure. */
let fail: (reason: unknown) => void = () => {};
process.on("unhandledRejection", (error) => fail(error)).on("uncaughtException", (error) => fail(error));
process.on("beforeExit", () => fail("the test waits for something that never happens"));
process.removeAllListeners("warning");
// The same cases in every run, or the recorded sites would not be those that a test reaches.
fastCheck.configureGlobal({ seed: 1, endOnFailure: true });

parentPort?.on("message", (job: Job) => {
  // Lets `beforeExit` report a test that hangs.
  parentPort?.unref();
  void run(job).then((result) => {
    parentPort?.ref();
    parentPort?.postMessage(result, []);
  });
});

async function run({ file, mutant, only, stepsMax }: Job): Promise<Result> {
  let [steps, reached] = [0, new Uint8Array(sites)];
  const isOn = (site: number) => {
    reached[site] = 1;
    if (++steps <= stepsMax) return site === mutant;
    if (steps === stepsMax + 1) fail(ENDLESS);
    throw ENDLESS;
  };
  const { vitest, tests, finishers } = collector();
  const { load, close } = sandbox(vitest, isOn);
  const unloadable = await failureOf(() => load(file));
  const loaded = reached;
  const runs: TestRun[] = [];
  if (unloadable !== undefined) runs.push({ file, index: 0, name: "", steps, reached, failure: unloadable });
  for (const index of unloadable === undefined ? (only ?? tests.keys()) : []) {
    const { name, body } = tests[index] ?? { name: "", body: () => expect.unreachable("a test is missing") };
    [steps, reached] = [0, loaded.slice()];
    const failure = await failureOf(async () => {
      await body();
      for (const finish of finishers.splice(0).reverse()) await finish();
    });
    runs.push({ file, index, name, steps, reached, failure });
    if (failure !== undefined && mutant !== undefined) break;
  }
  close();
  await nextTurn();
  return runs;
}

function failureOf(work: () => Promise<unknown>): Promise<string | undefined> {
  return new Promise((resolve) => {
    fail = (reason) => resolve(String(reason).split("\n")[0]);
    // Node reports an unhandled rejection before the next turn.
    void work()
      .then(() => nextTurn(undefined))
      .then(resolve, fail);
  });
}

/** The part of vitest's interface that the tests of the lock use. */
function collector() {
  const tests: { name: string; body: Body }[] = [];
  const finishers: Body[] = [];
  const withEach = (add: (name: string, body: Body) => void) => {
    const each = (rows: unknown[]) => (name: string, body: Body) => {
      for (const row of rows) add(name, () => (rows.every(Array.isArray) ? body(...(row as [])) : body(row)));
    };
    return Object.assign(add, { each });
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
  return { tests, finishers, vitest: { test, it: test, describe, beforeEach, onTestFinished, expect, vi } };
}

/** Nothing that the modules start outlives `close`, so it cannot fail the next job. */
function sandbox(vitest: object, isOn: (site: number) => boolean) {
  const undo: (() => unknown)[] = [() => vi.restoreAllMocks()];
  const tracked =
    <T>(set: (...args: never[]) => T, clear: (timer: T) => void) =>
    (...args: never[]) => {
      const timer = set(...args);
      undo.push(() => clear(timer));
      return timer;
    };
  const own = {
    setTimeout: tracked<NodeJS.Timeout>(setTimeout, clearTimeout),
    setInterval: tracked<NodeJS.Timeout>(setInterval, clearInterval),
    setImmediate: tracked<NodeJS.Immediate>(setImmediate, clearImmediate),
  };
  class AsyncLocalStorage extends hooks.AsyncLocalStorage<unknown> {
    constructor() {
      super();
      // A storage that stays enabled slows down every later promise.
      undo.push(() => this.disable());
    }
  }
  const modules: Record<string, unknown> = {
    vitest,
    "fast-check": { ...fastCheck, __esModule: true },
    "node:async_hooks": { ...hooks, AsyncLocalStorage },
    "node:timers": { ...timers, ...own },
    "node:process": process,
    // For /proc/uptime.
    "node:fs": { openSync: (path: string) => openSync(path, "r"), readSync, closeSync },
  };
  const load = async (file: string) => {
    const exports = { files: {} as Record<string, () => Promise<unknown>> };
    const moduleOf = (name: string): unknown => modules[name] ?? (ALLOWED.test(name) ? require(name) : {});
    // Memory mode keeps its locks in `globalThis`.
    evaluate(exports, moduleOf, isOn, Object.assign(Object.create(globalThis), own), ...Object.values(own));
    await exports.files[file]?.();
  };
  return { load, close: () => undo.forEach((each) => each()) };
}
