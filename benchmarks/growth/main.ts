#!/usr/bin/env node
/**
 * `npm run bench:growth`: how cost scales with locks, calls and lockers, and with every size that a user chooses. For the numbers,
 * redis-semaphore is the reference, since it also extends and waits.
 */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

import { versionOf } from "../../lab/chaos/compare/libraries.ts";
import { ROOT } from "../chaos/places.ts";
import { columns, environmentWith, save } from "../output.ts";
import { withLine, withTable } from "../speed/manual.ts";
import { flagsOf, usage, wholeNumber, wholeNumbers } from "../usage.ts";
import { CASES } from "./measure.ts";
import { SIZES } from "./sizes/cases.ts";
import { measureSize } from "./sizes/measure.ts";
import { type Found, growthTable, numbersTable, sizesTable } from "./table.ts";

const HELP = `npm run bench:growth -- [OPTION]...
    cost over the number of locks, calls and lockers, and over each size that a
    user chooses, at a usual value and at ten times that; about six minutes

  --only TEXT  only the cases whose title has this text
  --at N,M     numbers of locks and calls, and a tenth as many lockers
               (default: 10000,100000)
  --watch N    counts CPU time for N seconds while nothing changes
               (default: 2, and for held locks until all were extended)
  --work N     calls for each size, or keys of calls (default: 20000)
  --usual      leaves out the larger value of each size
  --json FILE  saves all figures
  --write      renews the tables of benchmarks/costs.md`;

const values = flagsOf(HELP, {
  only: { type: "string", default: "" },
  at: { type: "string", default: "10000,100000" },
  watch: { type: "string" },
  work: { type: "string", default: "20000" },
  usual: { type: "boolean", default: false },
  json: { type: "string" },
  write: { type: "boolean", default: false },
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
const work = wholeNumber("work", values.work);
const isChosen = ({ title }: { title: string }) => title.toLowerCase().includes(values.only.toLowerCase());
const [cases, sizes] = [CASES.filter(isChosen), SIZES.filter(isChosen)];
if (cases.length + sizes.length === 0) usage(`--only: no title has ${JSON.stringify(values.only)}`);
if (values.write && (values.only !== "" || values.usual)) usage("--write needs all cases, at both sizes");

const all: Found[] = [];
for (const { title, holds = false, areLockers = false, most = Infinity, measure } of cases)
  for (const number of (areLockers ? tenths : numbers).filter((some) => some <= most)) {
    process.stderr.write(`${title}: ${number}\n`);
    for (const { name, library, extendMs } of LIBRARIES) {
      const terms = { watchMs: watchMs ?? (holds ? extendMs : WATCH_MS), patienceMs: PATIENCE_MS };
      const figures = await measure({ library, number, ...terms });
      all.push({ title, library: name, number, figures });
    }
  }
const bySize: Found[] = [];
for (const each of sizes)
  for (const number of each.sizes.slice(0, values.usual ? 1 : 2)) {
    process.stderr.write(`${each.title}: ${number}\n`);
    for (const library of each.peer === undefined ? ["holdfast"] : ["holdfast", each.peer[0]])
      bySize.push({
        title: each.title,
        library,
        number,
        figures: await measureSize(each, library, number, work),
      });
  }

const names = LIBRARIES.map(({ name }) => name);
if (cases.length > 0)
  console.log(`${growthTable(cases, names, all)}

CPU %: of the process while nothing is released, and of the server for lockers.
µs each: CPU time of the process for a call. s: until all had their lock, from
the release or the first call. failed: not served within ${PATIENCE_MS / 1_000} s. –: the locks
could not all be acquired in time.
`);
if (sizes.length > 0)
  console.log(`${columns(sizesTable(bySize))}

For one call, or for each of its keys, permits or servers if those are the size.
The peer's figures are in parentheses. –: it took too long.`);
const versions = Object.fromEntries(LIBRARIES.map(({ name, library }) => [name, versionOf(library)]));
const environment = environmentWith(["redlock 5"]);
save(values.json, { environment: { ...environment, ...versions }, found: all, bySize });
if (values.write) publish(`${ROOT}benchmarks/costs.md`);
process.exit();

function publish(file: string): void {
  const { redis, node } = environment;
  const measured = `**Measured** with \`npm run bench:growth\` on Redis ${redis} and Node ${node?.slice(1)}, with the clients and all servers sharing ${availableParallelism()} cores.`;
  const page = withTable(withLine(readFileSync(file, "utf8"), measured), "Sizes", sizesTable(bySize));
  save(file, withTable(page, "Many locks and calls", numbersTable(CASES, all)));
}
