#!/usr/bin/env node
/**
 * `npm run bench:growth`: how cost scales with locks, calls and lockers. redis-semaphore is the reference, since it also extends
 * and waits.
 */
import { versionOf } from "../../lab/chaos/compare/libraries.ts";
import { environmentWith, save } from "../output.ts";
import { flagsOf, usage, wholeNumbers } from "../usage.ts";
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

/** `extendMs` covers a whole number of extension rounds at a TTL of 10 s. */
const LIBRARIES = [
  { name: "holdfast", library: "holdfast single", extendMs: 20_000 / 3 },
  { name: "redis-semaphore", library: "redis-semaphore", extendMs: 8_000 },
] as const;
const WATCH_MS = 2_000;
const PATIENCE_MS = 10_000;

const numbers = wholeNumbers("at", values.at, 1_000_000);
const tenths = numbers.map((number) => Math.ceil(number / 10));
const watchMs = values.watch === undefined ? undefined : 1_000 * Number(values.watch);
if (watchMs !== undefined && !(watchMs > 0 && watchMs <= 60_000))
  usage(`--watch must be seconds, up to 60, got ${JSON.stringify(values.watch)}`);
const all: Found[] = [];
for (const { title, holds = false, areLockers = false, most = Infinity, measure } of CASES)
  for (const number of (areLockers ? tenths : numbers).filter((some) => some <= most)) {
    process.stderr.write(`${title}: ${number}\n`);
    for (const { name, library, extendMs } of LIBRARIES) {
      const terms = { watchMs: watchMs ?? (holds ? extendMs : WATCH_MS), patienceMs: PATIENCE_MS };
      const figures = await measure({ library, number, ...terms });
      all.push({ title, library: name, number, figures });
    }
  }
const names = LIBRARIES.map(({ name }) => name);
console.log(growthTable(CASES, names, all));
console.log(`
CPU %: of the process while nothing is released, and of the server for lockers.
µs each: CPU time of the process for a call. s: until all had their lock, from
the release or the first call. failed: not served within ${PATIENCE_MS / 1_000} s. –: the locks
could not all be acquired in time.`);
const versions = Object.fromEntries(LIBRARIES.map(({ name, library }) => [name, versionOf(library)]));
save(values.json, { environment: { ...environmentWith(), ...versions }, found: all });
process.exit();
