// `npm run test:released [-- PART_OF_A_PATH…]`: runs the last release's own tests of public behaviour against today's build.
// Fails on a difference that VERSION/own-tests.json doesn't list, and on a listed one that no longer occurs. See README.md.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";

import { problemsIn } from "./own-tests-verdict.mjs";

/** @import { Difference, Outcome } from "./own-tests-verdict.mjs" */
/** @typedef {{ commit: string, leftOut: Record<string, string[]>, differences: Difference[] }} Plan */

const here = fileURLToPath(new URL(".", import.meta.url));
const root = join(here, "..", "..");

const FOLDERS = /^test\/(?:contract|integration|unit(?!\/lab\/|\/tools\/))\/.*\.test\.ts$/;
/** Modules that a test of public behaviour may take from the release: tools for servers, error classes, and the format of stored data. */
const TOOLS =
  /^src\/(?:lab\/chaos\/(?:servers|machine|network)\/.*|lab\/sim\/prng|errors|cluster\/slots|mandate\/record|node\/(?:key-names|marker-text|reserved-names))\.ts$/;

const [release = ""] = readdirSync(here)
  .filter((name) => /^\d+\.\d+\.\d+$/.test(name))
  .sort((a, b) => b.localeCompare(a, "en", { numeric: true }));
const planFile = join(here, release, "own-tests.json");
/** @type {Plan} */
const plan = JSON.parse(readFileSync(planFile, "utf8"));
const filters = process.argv.slice(2);

// Ctrl-C ends the step that is running, and this script survives to remove the folder.
const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interrupted.abort());
const tree = realpathSync(mkdtempSync(join(tmpdir(), "hf-")));
try {
  execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: root, stdio: "inherit" });
  checkOut();
  const files = publicTests(await redirectEntries());
  const chosen = files.filter((file) => filters.length === 0 || filters.some((part) => file.includes(part)));
  const idle = filters.filter((part) => !chosen.some((file) => file.includes(part)));
  if (chosen.length === 0 || idle.length > 0)
    throw new RangeError(`no test of ${release} matches ${idle.join(", ")}`);
  const outcomes = await run(chosen);
  const listed = plan.differences.filter(({ file }) => chosen.includes(file) || !files.includes(file));
  const problems = problemsIn(outcomes, listed);
  if (outcomes.every(({ status }) => status === "skipped")) problems.push("no test ran");
  const passed = outcomes.filter(({ status }) => status === "passed").length;
  console.log(
    `\n${release} on today's build: ${passed} of ${outcomes.length} tests in ${chosen.length} files passed`,
  );
  console.log(`${listed.length} differences are listed in ${relative(root, planFile)}`);
  for (const problem of problems) console.log(problem);
  process.exitCode = problems.length > 0 ? 1 : 0;
} finally {
  rmSync(tree, { recursive: true });
}

/** The release's files, with today's packages, and without the known faults of its tests. */
function checkOut() {
  const archive = join(tree, "release.tar");
  if (spawnSync("git", ["archive", "--output", archive, plan.commit], { cwd: root }).status !== 0)
    throw new Error(`this clone lacks the commit ${plan.commit} of ${release}: run git fetch --unshallow`);
  execFileSync("tar", ["-xf", archive], { cwd: tree });
  const patch = join(here, release, "own-tests.patch");
  if (existsSync(patch)) execFileSync("git", ["apply", patch], { cwd: tree });
  for (const packages of ["node_modules", "test/node_modules"])
    if (existsSync(join(root, packages))) symlinkSync(join(root, packages), join(tree, packages));
}

/** Makes the source of each entry point, and of the command, load today's dist/. Returns the paths of the entry points. */
async function redirectEntries() {
  /** @type {{ ENTRIES: Record<string, string> }} */
  const { ENTRIES } = await import(pathToFileURL(join(tree, "scripts", "entries.mjs")).href);
  // Under build/, Node loads the package as it does for users. Anywhere else vitest would transform it.
  const installed = join(tree, "build", "today");
  for (const each of ["dist", "package.json"])
    cpSync(join(root, each), join(installed, each), { recursive: true });
  // The release's bundler leaves such an import alone, and its compiler finds the types behind it.
  const manifest = JSON.parse(readFileSync(join(tree, "package.json"), "utf8"));
  manifest.imports = { ...manifest.imports, "#today/*": "./build/today/dist/*.js" };
  writeFileSync(join(tree, "package.json"), JSON.stringify(manifest));
  writeFileSync(join(tree, "src", "cli", "main.ts"), 'import "#today/cli/main";\n');
  for (const [entry, source] of Object.entries(ENTRIES)) {
    // vitest loses the names behind an `export *` of a module that has a default export.
    const today = await import(pathToFileURL(join(installed, "dist", `${entry}.js`)).href);
    const names = Object.keys(today).filter((name) => /^\w+$/.test(name));
    const exports = ["type *", `{ ${names.join(", ")} }`].map(
      (what) => `export ${what} from "#today/${entry}";\n`,
    );
    writeFileSync(join(tree, "src", `${source}.ts`), exports.join(""));
  }
  return Object.values(ENTRIES).map((source) => `src/${source}.ts`);
}

/**
 * A test that imports any other module would test the release's own code.
 *
 * @param {readonly string[]} entries
 */
function publicTests(entries) {
  const leftOut = Object.values(plan.leftOut).flat();
  return readdirSync(join(tree, "test"), { recursive: true, encoding: "utf8" })
    .map((file) => `test/${file}`)
    .filter((file) => FOLDERS.test(file) && !leftOut.includes(file))
    .filter((file) => sourcesOf(file).every((source) => entries.includes(source) || TOOLS.test(source)));
}

/**
 * The modules of src/ that a test imports, also through its helpers.
 *
 * @param {string} test
 */
function sourcesOf(test) {
  const reached = new Set([test]);
  for (const file of reached) {
    if (file.startsWith("src/") || !existsSync(join(tree, file))) continue;
    const text = readFileSync(join(tree, file), "utf8");
    for (const [, path = ""] of text.matchAll(/^(?:import|export) (?!type )[^;]*?"(\.[^"]+)";/gm))
      reached.add(join(dirname(file), path));
  }
  return [...reached].filter((file) => file.startsWith("src/"));
}

/**
 * @param {readonly string[]} files
 * @returns {Promise<Outcome[]>}
 */
async function run(files) {
  const report = join(tree, "outcomes.json");
  const reporters = ["--reporter=default", `--reporter=${join(here, "own-tests-reporter.mjs")}`];
  interrupted.signal.throwIfAborted();
  // In a group of its own: a test that expected a command to exit leaves it running.
  const vitest = spawn(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...reporters, ...files], {
    cwd: tree,
    detached: true,
    stdio: ["ignore", "inherit", "inherit"],
    // The list of differences holds for the release's own seed and sizes.
    env: { ...process.env, HOLDFAST_SEED: "", HOLDFAST_TESTS: "" },
  });
  interrupted.signal.addEventListener("abort", () => signalGroup(vitest.pid, "SIGINT"));
  await once(vitest, "exit");
  signalGroup(vitest.pid, "SIGTERM");
  if (!existsSync(report)) throw new Error("vitest ended before its tests did");
  return JSON.parse(readFileSync(report, "utf8"));
}

/**
 * @param {number | undefined} leader
 * @param {NodeJS.Signals} signal
 */
function signalGroup(leader, signal) {
  try {
    if (leader !== undefined) process.kill(-leader, signal);
  } catch {
    // No process is left.
  }
}
