// `npm run release:check`: runs the pre-release checks that this commit has not passed yet, and prints a summary. RELEASING.md explains it.

import { execFileSync, spawn } from "node:child_process";
import { createHash, randomInt } from "node:crypto";
import { once } from "node:events";
import {
  createWriteStream,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";

import { CHECKS } from "./release-checks.mjs";

const USAGE = `usage: npm run release:check -- [--status | --list] [--again] [CHECK...]
checks: ${Object.keys(CHECKS).join(", ")}`;
const EXIT = { passed: 0, failed: 1, usage: 2, unfinished: 3 };
/** A check succeeds without a tool that it needs, such as Spin or Docker, but then prints this. */
const NOT_RUN = /\bnot run[:,]/;

/** @typedef {{ verdict: "passed" | "FAILED" | "incomplete", minutes: number, seed: string }} Result */

const { flags, names } = parsed();
if (flags.list) console.log(JSON.stringify(names));
else await main();

async function main() {
  const source = sourceName();
  const folder = join("reports", "release", source);
  const seed = seedIn(folder);
  let isStopped = false;
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => ((isStopped = true), stop.abort()));

  for (const name of flags.status ? [] : names) {
    if (resultOf(name, seed, folder)?.verdict === "passed") continue;
    const result = await run(name, seed, folder, stop.signal);
    if (isStopped) break;
    if (sourceName() !== source) {
      console.error("The files changed during this check, so its result is for neither version.");
      break;
    }
    save(fileOf(name, folder, "json"), result);
  }
  process.exitCode = summarize(
    Object.fromEntries(names.map((name) => [name, resultOf(name, seed, folder)])),
    `${source}, HOLDFAST_SEED=${seed}; the output is in ${folder}`,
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

/** The commit, and a digest of any changes to it: a result holds only for the files that were checked. */
function sourceName() {
  const git = (/** @type {string[]} */ ...args) =>
    execFileSync("git", args, { encoding: "utf8", maxBuffer: 2 ** 30 });
  const added = git("ls-files", "-z", "--others", "--exclude-standard").split("\0").filter(Boolean);
  const changes =
    git("diff", "--binary", "HEAD") + added.map((path) => path + readFileSync(path, "hex")).join();
  const digest = changes && `-changed-${createHash("sha1").update(changes).digest("hex").slice(0, 8)}`;
  return git("rev-parse", "--short=12", "HEAD").trim() + digest;
}

/**
 * The seed that is asked for, or else that of the earlier runs, or else a new one.
 *
 * @param {string} folder
 * @returns {string}
 */
function seedIn(folder) {
  const file = join(folder, "seed.json");
  if (flags.again && !flags.status) rmSync(folder, { recursive: true, force: true });
  const seed = process.env["HOLDFAST_SEED"] || (saved(file) ?? String(randomInt(2, 1_000_000_000)));
  if (!flags.status) save(file, seed);
  return seed;
}

/**
 * Each check has a file of its own, so that runs of different checks can share a clone, unless one rebuilds dist/ under another.
 *
 * @param {string} name
 * @param {string} seed
 * @param {string} folder
 * @returns {Result | undefined}
 */
function resultOf(name, seed, folder) {
  const result = saved(fileOf(name, folder, "json"));
  return result?.seed === seed ? result : undefined;
}

/**
 * @param {string} name
 * @param {string} folder
 * @param {"json" | "log"} kind
 */
function fileOf(name, folder, kind) {
  return join(folder, `${name.replace(":", "-")}.${kind}`);
}

/** @param {string} file */
function saved(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : undefined;
}

/**
 * @param {string} file
 * @param {unknown} value
 */
function save(file, value) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(value));
  renameSync(`${file}.${process.pid}`, file);
}

/**
 * @param {string} name
 * @param {string} seed
 * @param {string} folder
 * @param {AbortSignal} stop
 * @returns {Promise<Result>}
 */
async function run(name, seed, folder, stop) {
  const [script = name, ...args] = CHECKS[name]?.(seed) ?? [];
  console.log(`\n== npm run ${[script, ...(args.length > 0 ? ["--", ...args] : [])].join(" ")}\n`);
  const began = Date.now();
  const file = fileOf(name, folder, "log");
  const log = createWriteStream(file);
  // The mutant runs keep the fixed seed, with which the tests are known to find each seeded bug.
  const env = { ...process.env, HOLDFAST_SEED: script.startsWith("mutants") ? "" : seed };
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
  if (status !== 0) return { verdict: "FAILED", minutes, seed };
  return { verdict: NOT_RUN.test(readFileSync(file, "utf8")) ? "incomplete" : "passed", minutes, seed };
}

/**
 * @param {Record<string, Result | undefined>} results
 * @param {string} about
 */
function summarize(results, about) {
  console.log("");
  for (const name of names) {
    const { verdict = "left", minutes } = results[name] ?? {};
    const time = minutes === undefined ? "" : `${minutes.toFixed(1)} min`;
    const hint = verdict === "incomplete" ? ': search its log for "not run"' : "";
    console.log(`${name.padEnd(16)} ${time.padStart(9)}  ${verdict}${hint}`);
  }
  console.log(about);
  const open = names.filter((name) => results[name]?.verdict !== "passed");
  if (open.length === 0) return EXIT.passed;
  console.log(
    `${open.length} of ${names.length} checks have not passed. The same command continues with them.`,
  );
  return open.some((name) => results[name]?.verdict === "FAILED") ? EXIT.failed : EXIT.unfinished;
}
