// The built package keeps its three parts in separate folders, so that a reader can tell which code takes part in a lock.

import { relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

/** @import { CodeSplittingGroup, PreRenderedChunk } from "rolldown" */

const SOURCES = fileURLToPath(new URL("../src", import.meta.url));

/**
 * @param {RegExp} paths inside src/
 * @returns {(module: string) => boolean}
 */
const among = (paths) => (module) => paths.test(relative(SOURCES, module).replaceAll(sep, "/"));

const isCli = among(/^(?:cli\/|usage\.ts)/);
const isLab = among(/^lab\//);

/** For programs that take no lock and must start fast: `holdfast --help`, and the watchdog of `holdfast run`. */
const BASICS =
  /^(?:(?:assert|callbacks|errors|events|text|variables|warn-once)\.ts|clock\/(?:system-clock|machine-clocks)|locker\/stop-requests|options\/suggestion)/;

/**
 * The library is two files. A group includes what its modules import, unless an earlier group has that.
 *
 * @type {readonly CodeSplittingGroup[]}
 */
export const GROUPS = [
  { name: "basics", test: among(BASICS) },
  { name: "library", test: among(/^index\.ts$/) },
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
