/**
 * `npm run mutants`: puts each seeded bug into a copy of the sources, and records in found-by.json which unit test
 * finds it. The command fails if a bug survives all tests.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { orUsage } from "../../benchmarks/usage.ts";
import { type Mutant, MUTANTS } from "./mutants.ts";
import { copyOfSources, finderOf } from "./unit-tests.ts";

const AT_ONCE = 2;
const RECORD = "test/mutants/found-by.json";
const HELP = `npm run mutants -- [--only TEXT] [--new]

  --only TEXT   the bugs whose name or rule contains the text; may be repeated
  --new         the bugs that the record does not have yet`;

const { values } = orUsage(() =>
  parseArgs({
    options: {
      only: { type: "string", multiple: true, default: [""] },
      new: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  }),
);
if (values.help) {
  console.log(HELP);
  process.exit();
}

/** The test that last found each bug, by its name. */
const finders = new Map(Object.entries(JSON.parse(readFileSync(RECORD, "utf8")) as Record<string, string>));

await main();

async function main(): Promise<void> {
  const chosen = MUTANTS.filter(
    ({ name, rule }) =>
      values.only.some((text) => `${rule} ${name}`.includes(text)) && !(values.new && finders.has(name)),
  );
  console.log(`${chosen.length} bugs`);
  const waiting = [...chosen];
  const tryAll = async () => {
    const folder = copyOfSources();
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift())
      await tryOut(mutant, folder);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, tryAll));
  const survivors = chosen.filter(({ name }) => !finders.has(name));
  console.log(`${chosen.length - survivors.length} found, ${survivors.length} survived`);
  if (survivors.length > 0) process.exitCode = 1;
}

async function tryOut(mutant: Mutant, folder: string): Promise<void> {
  const { name, rule, file, find, replace } = mutant;
  const source = readFileSync(join(folder, file), "utf8");
  if (source.split(find).length !== 2)
    throw new Error(`"${name}": its pattern must occur exactly once in ${file}`);
  const began = performance.now();
  const edit = { file, source: source.replace(find, () => replace) };
  const finder = await finderOf(edit, folder, finders.get(name));
  if (finder === undefined) finders.delete(name);
  else finders.set(name, finder.test);
  writeRecord();
  const took = `${((performance.now() - began) / 1_000).toFixed(0)} s`;
  const found = finder === undefined ? "SURVIVED" : `${finder.command}: ${finder.test}`;
  console.log([rule.padEnd(8), name.padEnd(80), took.padStart(5), found].join(" "));
}

function writeRecord(): void {
  const record = Object.fromEntries(MUTANTS.map(({ name }) => [name, finders.get(name)]));
  writeFileSync(RECORD, `${JSON.stringify(record, undefined, 2)}\n`);
}
