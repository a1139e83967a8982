// A vitest reporter that ends with the slowest files, the skipped and failed tests, the seed, and one line of counts. It repeats
// each first error on stdout, since a log may drop stderr. A test that passed only on a retry fails the run.

import process from "node:process";

/** @import { Reporter, TestCase, TestModule, Vitest } from "vitest/node" */

const SLOWEST = 10;

/** @implements {Reporter} */
export default class SummaryReporter {
  #startedAt = 0;
  #seed;
  #notes;
  /** @type {Vitest | undefined} */
  #vitest;

  /**
   * @param {number} seed
   * @param {readonly string[]} notes what the configuration has left out
   */
  constructor(seed, notes = []) {
    this.#seed = seed;
    this.#notes = notes;
  }

  /** @param {Vitest} vitest */
  onInit(vitest) {
    this.#vitest = vitest;
  }

  onTestRunStart() {
    this.#startedAt = Date.now();
  }

  /**
   * @param {ReadonlyArray<TestModule>} modules
   * @param {ReadonlyArray<unknown>} unhandledErrors
   */
  onTestRunEnd(modules, unhandledErrors) {
    const counts = { passed: 0, failed: 0, skipped: 0, pending: 0 };
    const reasons = new Set(this.#notes);
    const isFiltered = this.#vitest?.config.tagsFilter !== undefined;
    let ofOtherTiers = 0;
    /** @type {string[]} */
    const flaky = [];
    /** @type {string[]} */
    const failures = [];
    for (const module of modules) {
      for (const test of module.children.allTests()) {
        const reason = reasonOf(test);
        if (isFiltered && test.options.mode === "skip" && reason === undefined) ofOtherTiers += 1;
        else counts[test.result().state] += 1;
        if (reason !== undefined) reasons.add(reason);
        if (test.result().state === "failed") failures.push(failureOf(test));
        if (test.diagnostic()?.flaky === true)
          flaky.push(`failed, then passed on a retry: ${failureOf(test).replace("failed: ", "")}`);
      }
    }
    const broken = modules.filter((module) => module.errors().length > 0).length;
    if (flaky.length > 0) process.exitCode = 1;
    // vitest passes a run in which a filter or a missing tool has skipped every test.
    if (counts.skipped > 0 && counts.passed === 0) process.exitCode = 1;

    const parts = [`${counts.passed} passed`, `${counts.failed} failed`, `${counts.skipped} skipped`];
    if (ofOtherTiers > 0) parts.push(`${ofOtherTiers} in another tier`);
    if (counts.pending > 0) parts.push(`${counts.pending} not run`);
    if (broken > 0) parts.push(`${plural(broken, "file")} could not be loaded`);
    if (unhandledErrors.length > 0) parts.push(plural(unhandledErrors.length, "unhandled error"));
    const seconds = ((Date.now() - this.#startedAt) / 1000).toFixed(1);
    const line = `tests: ${parts.join(", ")} (${plural(modules.length, "file")}, ${seconds} s)`;
    const seed = `random tests: HOLDFAST_SEED=${this.#seed}`;

    // The default reporter may still be writing; in watch mode the process does not end, and needs no last line.
    process.once("exit", () =>
      console.log([...slowest(modules), ...reasons, ...flaky, ...failures, seed, line].join("\n")),
    );
  }
}

/**
 * @param {ReadonlyArray<TestModule>} modules
 * @returns {string[]} as in "  12.3 s  test/unit/x.test.ts"
 */
function slowest(modules) {
  const times = modules.map((module) => ({
    file: module.relativeModuleId,
    seconds: module.diagnostic().duration / 1_000,
  }));
  const longest = times.sort((a, b) => b.seconds - a.seconds).slice(0, SLOWEST);
  const rows = longest.map(({ file, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${file}`);
  return rows.length < 2 ? [] : ["slowest files:", ...rows];
}

/**
 * @param {TestCase} test
 * @returns {string} as in "failed: test/unit/x.test.ts > a name: expected 1 to be 2 (/path/x.test.ts:12:3)"
 */
function failureOf(test) {
  const error = test.result().errors?.[0];
  const at = error?.stacks?.[0];
  const place = at === undefined ? "" : ` (${at.file}:${at.line}:${at.column})`;
  return `failed: ${test.module.relativeModuleId} > ${test.fullName}: ${error?.message ?? "no error is known"}${place}`;
}

/**
 * @param {TestCase} test
 * @returns {string | undefined} what a skipped test lacked, from its name or its note, as in "in containers (not run: no engine)"
 */
function reasonOf(test) {
  const result = test.result();
  if (result.state !== "skipped") return undefined;
  return [...test.fullName.split(" > "), result.note ?? ""].find((part) => /not run:/.test(part));
}

/**
 * @param {number} count
 * @param {string} noun
 */
function plural(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
