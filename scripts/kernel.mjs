// The kernel: the files in which a mistake can break a promise (spec/algorithm.md). They are the Lua and the files that say so in their
// header, as does each file that the kernel trusts. So lint and the mutants check exactly what readers are told to audit.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { filesIn } from "./sources.mjs";

/** @param {string} root the repository */
export const kernelFiles = (root = ".") => filesMarked("Kernel", root);

/** @param {string} root */
export const trustedFiles = (root = ".") => filesMarked("Trusted", root);

/**
 * @param {string} mark
 * @param {string} root
 * @returns {string[]} paths inside src/
 */
function filesMarked(mark, root) {
  const line = new RegExp(`^ [* ] ?${mark}: `, "m");
  return [".ts", ".lua"]
    .flatMap((ending) => filesIn("src", ending, root))
    .filter((file) =>
      file.endsWith(".lua") ? mark === "Kernel" : line.test(readFileSync(join(root, file), "utf8")),
    )
    .map((file) => file.slice("src/".length));
}
