// The built package keeps its three parts in separate folders, so that a reader can tell which code takes part in a lock.

import { relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

import { ENTRIES } from "./entries.mjs";

/** @import { ChunkingContext, CodeSplittingGroup, PreRenderedChunk } from "rolldown" */

const SOURCES = fileURLToPath(new URL("..", import.meta.url));

/**
 * @param {RegExp} paths from the top of the repository
 * @returns {(module: string) => boolean}
 */
const among = (paths) => (module) => paths.test(relative(SOURCES, module).replaceAll(sep, "/"));

const isCli = among(/^(?:cli\/|lab\/(?:usage|folded|hide-secrets)\.ts)/);
const isLab = among(/^lab\//);

const isLibrary = among(new RegExp(`^src/${ENTRIES.index}\\.ts$`));
/** The entries in these folders take no lock and must start fast: `holdfast --help`, the watchdog of `holdfast run`, the observers. */
const startsFast = among(/^(?:cli|src\/observe)\//);

/**
 * Whether the library shares this module with an entry that must start fast.
 *
 * @param {string} module
 * @param {ChunkingContext} graph
 */
function isBasic(module, graph) {
  const importers = new Set([module]);
  for (const each of importers)
    for (const importer of graph.getModuleInfo(each)?.importers ?? []) importers.add(importer);
  const entries = [...importers].filter((each) => graph.getModuleInfo(each)?.isEntry);
  return entries.some(isLibrary) && entries.some(startsFast);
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
 * Library code that only the command line or the laboratory uses goes into their files, never the reverse.
 *
 * @param {PreRenderedChunk} chunk
 */
export function fileInPart({ moduleIds }) {
  if (moduleIds.some(isCli)) return "cli/[name].js";
  return moduleIds.some(isLab) ? "lab/[name].js" : "lock/[name].js";
}
