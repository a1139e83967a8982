// `npm run release:check`: runs every pre-release check in turn, and prints a summary. `-- sim model` runs only those two.
// Random tests get a new seed, unless HOLDFAST_SEED names one; `sim` and `chaos` draw their own.
// The output of each check is kept in reports/release/SEED/, and the histories of failed runs in reports/.

import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createWriteStream, mkdirSync } from "node:fs";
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
  "test:docker",
  "projects",
  "matrix",
  "mutants",
  "mutants:kernel",
  "mutants:random",
  "soak",
];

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
  const isFine = await passes(name);
  rows.push({ name, isFine, minutes: ((Date.now() - began) / 60_000).toFixed(1) });
}

console.log("");
for (const { name, isFine, minutes } of rows)
  console.log(`${name.padEnd(14)} ${isFine ? "passed" : "FAILED"} ${minutes.padStart(6)} min`);
console.log(`HOLDFAST_SEED=${seed}; the output is in ${folder}`);
process.exitCode = rows.every(({ isFine }) => isFine) ? 0 : 1;

/** @param {string} name */
async function passes(name) {
  const log = createWriteStream(join(folder, `${name.replace(":", "-")}.log`));
  // The mutant runs keep the fixed seed, with which the tests are known to find each seeded bug.
  const env = { ...process.env, HOLDFAST_SEED: name.startsWith("mutants") ? "" : seed };
  const child = spawn("npm", ["run", "--silent", name], { env, stdio: ["ignore", "pipe", "pipe"] });
  child.stdout.pipe(process.stdout);
  child.stderr.pipe(process.stderr);
  for (const stream of [child.stdout, child.stderr]) stream.pipe(log, { end: false });
  const [status] = await once(child, "close");
  log.end();
  return status === 0;
}
