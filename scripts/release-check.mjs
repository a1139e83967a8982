// `npm run release:check`: runs every pre-release check in turn, and prints a summary. `-- sim model` runs only those two.

import { spawnSync } from "node:child_process";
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

const rows = COMMANDS.filter((name) => asked.length === 0 || asked.includes(name)).map((name) => {
  console.log(`\n== npm run ${name}\n`);
  const began = Date.now();
  const { status } = spawnSync("npm", ["run", "--silent", name], { stdio: "inherit" });
  const minutes = ((Date.now() - began) / 60_000).toFixed(1);
  return { name, isFine: status === 0, minutes };
});

console.log("");
for (const { name, isFine, minutes } of rows)
  console.log(`${name.padEnd(12)} ${isFine ? "passed" : "FAILED"} ${minutes.padStart(6)} min`);
process.exitCode = rows.every(({ isFine }) => isFine) ? 0 : 1;
