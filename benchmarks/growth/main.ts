/**
 * `npm run bench:growth`: what many locks, calls and lockers cost, over their number, beside redis-semaphore, which extends locks and waits for
 * them, too. The libraries take turns; each figure has a server and processes of its own.
 */
import { writeFileSync } from "node:fs";

import { environmentOf } from "../../src/lab/chaos/environment-of.ts";
import { type LibraryName, versionOf } from "../../src/lab/chaos/compare/libraries.ts";
import { flagsOf, usage } from "../usage.ts";
import { CASES } from "./measure.ts";
import { type Found, growthTable } from "./table.ts";

const HELP = `npm run bench:growth -- [--at 1000,10000,100000] [--watch SECONDS] [--json FILE]
    cost over the number of locks, calls and lockers, within five minutes

  --at N,M   numbers of locks and calls, and a tenth as many lockers
  --watch N  counts CPU time for N seconds while nothing changes
             (default: 2, and for held locks until all were extended)`;

const values = flagsOf(HELP, {
  at: { type: "string", default: "1000,10000,100000" },
  watch: { type: "string" },
  json: { type: "string" },
});

/** The second number is how long a library needs to extend all locks of 10 s, in ms: whole rounds only. */
const LIBRARIES: readonly (readonly [LibraryName, number])[] = [
  ["holdfast single", 20_000 / 3],
  ["redis-semaphore", 8_000],
];
const WATCH_MS = 2_000;
const PATIENCE_MS = 10_000;

await measureAll();
process.exit();

async function measureAll(): Promise<void> {
  const numbers = values.at.split(",").map(Number);
  if (!numbers.every((number) => Number.isInteger(number) && number >= 1 && number <= 1_000_000))
    usage(`--at must be numbers from 1 to 1000000, got ${JSON.stringify(values.at)}`);
  const watchMs = values.watch === undefined ? undefined : 1_000 * Number(values.watch);
  if (watchMs !== undefined && !(watchMs > 0 && watchMs <= 60_000))
    usage(`--watch must be seconds, up to 60, got ${JSON.stringify(values.watch)}`);
  const all: Found[] = [];
  for (const { title, holds = false, areLockers = false, most = Infinity, measure } of CASES)
    for (const number of (areLockers ? numbers.map(tenth) : numbers).filter((some) => some <= most)) {
      process.stderr.write(`${title}: ${number}\n`);
      for (const [library, extendMs] of LIBRARIES) {
        const terms = { watchMs: watchMs ?? (holds ? extendMs : WATCH_MS), patienceMs: PATIENCE_MS };
        const figures = await measure({ library, number, ...terms });
        all.push({ title, library: shown(library), number, figures });
      }
    }
  const names = LIBRARIES.map(([library]) => shown(library));
  console.log(growthTable(CASES, names, all));
  console.log(`
CPU %: of the process while nothing is released, and of the server for lockers.
µs each: CPU time of the process for a call. s: until all had their lock, from
the release or the first call. failed: not served within ${PATIENCE_MS / 1_000} s. –: the locks
could not all be taken in the time that there was.`);
  if (values.json === undefined) return;
  const versions = Object.fromEntries(LIBRARIES.map(([library]) => [shown(library), versionOf(library)]));
  const environment = { ...environmentOf(), ...versions };
  writeFileSync(values.json, `${JSON.stringify({ environment, found: all }, undefined, 2)}\n`);
}

function tenth(number: number): number {
  return Math.ceil(number / 10);
}

function shown(library: LibraryName): string {
  return library === "holdfast single" ? "holdfast" : library;
}
