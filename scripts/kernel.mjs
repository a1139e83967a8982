// The kernel: the files in which a mistake can break S1, S2 or S3 (spec/audit.md). Each says so in its header, as does each file
// that the kernel trusts, so lint and the mutants check exactly what readers are told to audit.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { filesIn } from "./sources.mjs";

/**
 * @param {string} root the repository
 * @param {string} core its folder
 */
export const kernelFiles = (root = ".", core = "src") => filesMarked("Kernel", root, core);

/** @param {string} root */
export const trustedFiles = (root = ".") => filesMarked("Trusted", root, "src");

/**
 * @param {string} mark
 * @param {string} root
 * @param {string} core
 * @returns {string[]} paths inside `core`
 */
function filesMarked(mark, root, core) {
  const line = new RegExp(`^ [* ] ?${mark}: `, "m");
  return [".ts", ".lua"]
    .flatMap((ending) => filesIn(core, ending, root))
    .filter((file) => file.includes("/table/lua/") || line.test(readFileSync(join(root, file), "utf8")))
    .map((file) => file.slice(core.length + 1));
}
