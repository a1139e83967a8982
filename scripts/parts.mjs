// The built package keeps its three parts in separate folders, so that a reader can tell which code takes part in a lock.

import { relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

import { ENTRIES } from "./entries.mjs";

/** @import { ChunkingContext, CodeSplittingGroup, Plugin, PreRenderedChunk } from "rolldown" */

const SOURCES = fileURLToPath(new URL("..", import.meta.url));

/**
 * @param {RegExp} paths from the top of the repository
 * @returns {(module: string) => boolean}
 */
const among = (paths) => (module) => paths.test(relative(SOURCES, module).replaceAll(sep, "/"));

const isCli = among(/^(?:cli\/|src\/operator\/|lab\/(?:usage|folded|hide-secrets)\.ts)/);
const isLab = among(/^lab\//);

const isLibrary = among(new RegExp(`^src/${ENTRIES.index}\\.ts$`));
/** What the entries use that take no lock and must start fast: `holdfast --help`, the watchdog of `holdfast run`, the observers. */
const startsFast = among(
  /^src\/(?:observe\/(?:prometheus|opentelemetry)|operator\/elapsed-clock|locker\/stop-requests|options\/suggestion|support\/(?:text|variables))\.ts$/,
);

/**
 * Whether the library shares this module with an entry that must start fast. Their imports can't tell, since src/for-cli.ts leads to
 * the whole library.
 *
 * @param {string} module
 * @param {ChunkingContext} graph
 */
function isBasic(module, graph) {
  const importers = new Set([module]);
  for (const each of importers)
    for (const importer of graph.getModuleInfo(each)?.importers ?? []) importers.add(importer);
  return [...importers].some(isLibrary) && [...importers].some(startsFast);
}

/**
 * The library is two files. A group includes what its modules import, unless an earlier group has that.
 *
 * @type {readonly CodeSplittingGroup[]}
 */
export const GROUPS = [
  { debugName: "basics", name: (module, graph) => (isBasic(module, graph) ? "basics" : null) },
  { name: "library", test: isLibrary },
];

/**
 * Escapes what is not ASCII in the library's two files. One such character makes V8 keep a whole file in two bytes a character, and take
 * a tenth longer to load it. The bundler's own option would also inline constants. There, `String.raw` only builds regular expressions,
 * in which an escape means the same.
 *
 * @type {Plugin}
 */
export const asciiLibrary = {
  name: "ascii-library",
  // The bundler prints the code once more after `renderChunk`, without escapes.
  generateBundle(_, files) {
    for (const file of Object.values(files))
      if (file.type === "chunk" && ["basics", "library"].includes(file.name))
        file.code = file.code.replaceAll(
          /[\u0080-\uffff]/g,
          (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, "0")}`,
        );
  },
};

/**
 * Library code that only the command line or the laboratory uses goes into their files, never the reverse.
 *
 * @param {PreRenderedChunk} chunk
 */
export function fileInPart({ moduleIds }) {
  if (moduleIds.some(isCli)) return "cli/[name].js";
  return moduleIds.some(isLab) ? "lab/[name].js" : "lock/[name].js";
}
