// `npm run release:check`: runs every pre-release check in turn, and prints a summary. `-- sim model` runs only those two.
// Random tests get a new seed, unless HOLDFAST_SEED names one; `sim` and `chaos` draw their own.
// The output of each check is kept in reports/release/SEED/, and the histories of failed runs in reports/.

import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createWriteStream, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

/** Fastest first, so that failures show early. */
const COMMANDS = [
  "check",
  "docs",
  "test:all",
  "model",
  "spec",
  "sim",
  "chaos",
  "test:released",
  "test:docker",
  "projects",
  "matrix",
  "mutants",
  "mutants:kernel",
  "mutants:random",
  "soak",
];

const FAILED = "FAILED";
/** A check succeeds without a tool that it needs, such as Spin or Docker, but then prints this. */
const NOT_RUN = /\bnot run[:,]/;

const asked = process.argv.slice(2);
const unknown = asked.find((name) => !COMMANDS.includes(name));
if (unknown !== undefined) throw new RangeError(`there is no check ${unknown}, only ${COMMANDS.join(", ")}`);

const seed = process.env["HOLDFAST_SEED"] || String(randomInt(2, 1_000_000_000));
const folder = join("reports", "release", seed);
mkdirSync(folder, { recursive: true });

const rows = [];
for (const name of COMMANDS.filter((each) => asked.length === 0 || asked.includes(each))) {
  console.log(`\n== npm run ${name}\n`);
  const began = Date.now();
  const verdict = await run(name);
  rows.push({ name, verdict, minutes: ((Date.now() - began) / 60_000).toFixed(1) });
}

console.log("");
for (const { name, verdict, minutes } of rows)
  console.log(`${name.padEnd(14)} ${minutes.padStart(6)} min  ${verdict}`);
console.log(`HOLDFAST_SEED=${seed}; the output is in ${folder}`);
process.exitCode = rows.some(({ verdict }) => verdict === FAILED) ? 1 : 0;

/** @param {string} name */
async function run(name) {
  const file = join(folder, `${name.replace(":", "-")}.log`);
  const log = createWriteStream(file);
  // The mutant runs keep the fixed seed, with which the tests are known to find each seeded bug.
  const env = { ...process.env, HOLDFAST_SEED: name.startsWith("mutants") ? "" : seed };
  const child = spawn("npm", ["run", "--silent", name], { env, stdio: ["ignore", "pipe", "pipe"] });
  child.stdout.pipe(process.stdout);
  child.stderr.pipe(process.stderr);
  for (const stream of [child.stdout, child.stderr]) stream.pipe(log, { end: false });
  const [status] = await once(child, "close");
  await once(log.end(), "close");
  if (status !== 0) return FAILED;
  return NOT_RUN.test(readFileSync(file, "utf8")) ? 'incomplete: search its log for "not run"' : "passed";
}
