// `npm run release:check`: runs the checks that have not passed with their present inputs, and prints a summary. RELEASING.md
// explains it.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";

import { digestOf } from "./inputs.mjs";
import { checksWith } from "./release-checks.mjs";

/** @import { Check } from "./release-checks.mjs" */

const FOLDER = join("reports", "release");
const SEED = process.env["HOLDFAST_SEED"] || "1";
const CHECKS = checksWith(SEED);
const USAGE = `usage: npm run release:check -- [--status | --list] [--again] [CHECK...]
checks: ${Object.keys(CHECKS).join(", ")}`;
const EXIT = { passed: 0, failed: 1, usage: 2, unfinished: 3 };
/** A check prints this if it lacks a tool, such as Docker. It then exits with 2, or with 0 if the rest has passed. */
const NOT_RUN = /\bnot run[:,]/;

/** @typedef {{ verdict: "passed" | "FAILED" | "incomplete", minutes: number }} Result */

const { flags, names } = parsed();
const chosen = Object.entries(CHECKS).filter(([name]) => names.includes(name));
if (flags.list) console.log(JSON.stringify(names));
else await main();

async function main() {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => stop.abort());

  for (const [name, check] of flags.status ? [] : chosen) {
    const inputs = fingerprintOf(check);
    if (!flags.again && resultOf(name, inputs)?.verdict === "passed") continue;
    const result = await run(name, check, stop.signal);
    if (stop.signal.aborted) break;
    if (fingerprintOf(check) === inputs) save(name, { ...result, inputs });
    else console.error(`The inputs of ${name} changed while it ran, so its result is for neither version.`);
  }
  process.exitCode = summarize(
    Object.fromEntries(chosen.map(([name, check]) => [name, resultOf(name, fingerprintOf(check))])),
  );
}

function parsed() {
  try {
    const flag = /** @type {const} */ ({ type: "boolean", default: false });
    const options = { status: flag, list: flag, again: flag };
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const unknown = positionals.find((name) => !Object.hasOwn(CHECKS, name));
    if (unknown !== undefined) throw new RangeError(`there is no check ${unknown}`);
    const isAsked = (/** @type {string} */ name) => positionals.length === 0 || positionals.includes(name);
    return { flags: values, names: Object.keys(CHECKS).filter(isAsked) };
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n${USAGE}`);
    return process.exit(EXIT.usage);
  }
}

/**
 * Changes whenever the check's result may.
 *
 * @param {Check} check
 */
function fingerprintOf({ run: command, inputs, isSeeded }) {
  const machine = [process.platform, parseInt(process.versions.node), process.env["HOLDFAST_REDIS_SERVER"]];
  return digestOf(inputs, [command, isSeeded === true && SEED, machine]);
}

/**
 * @param {string} name
 * @param {string} inputs
 * @returns {Result | undefined}
 */
function resultOf(name, inputs) {
  const file = join(FOLDER, `${name}.json`);
  const result = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : undefined;
  return result?.inputs === inputs ? result : undefined;
}

/**
 * Each check has a file of its own, so that runs of different checks can share a clone, unless one rebuilds dist/ under another.
 *
 * @param {string} name
 * @param {Result & { inputs: string }} result
 */
function save(name, result) {
  const file = join(FOLDER, `${name}.json`);
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(result));
  renameSync(`${file}.${process.pid}`, file);
}

/**
 * @param {string} name
 * @param {Check} check
 * @param {AbortSignal} stop
 * @returns {Promise<Result>}
 */
async function run(name, { run: [script = name, ...args], isSeeded }, stop) {
  console.log(`\n== npm run ${[script, ...(args.length > 0 ? ["--", ...args] : [])].join(" ")}\n`);
  const began = Date.now();
  mkdirSync(FOLDER, { recursive: true });
  const file = join(FOLDER, `${name}.log`);
  const log = createWriteStream(file);
  const env = { ...process.env, HOLDFAST_SEED: isSeeded === true ? SEED : "" };
  // In a group of its own, so that a signal reaches all its processes, and only once.
  const child = spawn("npm", ["run", "--silent", script, "--", ...args], {
    env,
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const interrupt = () => child.pid !== undefined && process.kill(-child.pid, "SIGINT");
  stop.addEventListener("abort", interrupt);
  child.stdout.pipe(process.stdout);
  child.stderr.pipe(process.stderr);
  for (const stream of [child.stdout, child.stderr]) stream.pipe(log, { end: false });
  const [status] = await once(child, "close");
  stop.removeEventListener("abort", interrupt);
  await once(log.end(), "close");
  const minutes = (Date.now() - began) / 60_000;
  if (NOT_RUN.test(readFileSync(file, "utf8")) && (status === 0 || status === EXIT.usage))
    return { verdict: "incomplete", minutes };
  return { verdict: status === 0 ? "passed" : "FAILED", minutes };
}

/** @param {Record<string, Result | undefined>} results */
function summarize(results) {
  console.log("");
  for (const name of names) {
    const { verdict = "left", minutes } = results[name] ?? {};
    const hint = verdict === "incomplete" ? ': search its log for "not run"' : "";
    console.log(`${timed(name, minutes)}  ${verdict}${hint}`);
  }
  const total = names.reduce((sum, name) => sum + (results[name]?.minutes ?? 0), 0);
  console.log(timed("together", total));
  console.log(`HOLDFAST_SEED=${SEED}; the output is in ${FOLDER}`);
  const open = names.filter((name) => results[name]?.verdict !== "passed");
  if (open.length === 0) return EXIT.passed;
  console.log(
    `${open.length} of ${names.length} checks have not passed. The same command continues with them.`,
  );
  return open.some((name) => results[name]?.verdict === "FAILED") ? EXIT.failed : EXIT.unfinished;
}

/**
 * @param {string} name
 * @param {number | undefined} minutes
 */
function timed(name, minutes) {
  const time = minutes === undefined ? "" : `${minutes.toFixed(1)} min`;
  return `${name.padEnd(16)} ${time.padStart(9)}`;
}
