// Chooses the core that the tests, lab/ and cli/ run on: HOLDFAST_CORE names a folder of this repository with the entries of src/.

import { existsSync } from "node:fs";
import { dirname, join, relative, resolve, sep } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { ENTRIES, TOOL_ENTRIES } from "./entries.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Relative to the repository, with forward slashes. */
export const CORE = relative(root, resolve(root, process.env["HOLDFAST_CORE"] || "src"))
  .split(sep)
  .join("/");

/** The insides that both cores have. Their unit tests judge either. */
const COMMON = [
  "clock/elapsed-clock",
  "clock/machine-clocks",
  "clock/machine-time",
  "clock/other-clock",
  "clock/rate-watch",
  "clock/system-clock",
  "clock/unref",
  "locker/rendezvous",
];

/** By the path of an entry in src/, that of the same entry in the chosen core. */
const REPLACED = new Map(
  [...Object.values(ENTRIES), ...TOOL_ENTRIES, ...COMMON]
    .filter((entry) => !entry.startsWith("../"))
    .map((entry) => [join(root, "src", `${entry}.ts`), join(root, CORE, `${entry}.ts`)]),
);

const missing = [...REPLACED.values()].filter((file) => !existsSync(file));
if (CORE.startsWith("..") || missing.length > 0)
  throw new Error(
    `HOLDFAST_CORE must name a folder of this repository with the entries of src/, got ${CORE}` +
      missing.map((file) => `\n  there is no ${relative(root, file)}`).join(""),
  );

/**
 * The file that an import names, in the chosen core if it is an entry. The insides of src/ stay, for their own tests.
 *
 * @param {string} source
 * @param {string} importer
 */
export function inCore(source, importer) {
  const file = resolve(dirname(importer), source);
  return (!importer.startsWith(join(root, "src", sep)) && REPLACED.get(file)) || file;
}

/**
 * For rolldown and vitest.
 *
 * @type {{ name: string, enforce: "pre", resolveId(source: string, importer?: string): string | null }}
 */
export const chosenCore = {
  // The names of plugins are in the key of vitest's cache, which has resolved imports.
  name: `chosen-core:${CORE}`,
  enforce: "pre",
  resolveId(source, importer = root) {
    const file = inCore(source, importer);
    return file === resolve(dirname(importer), source) ? null : file;
  },
};
