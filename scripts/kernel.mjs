// The kernel: the files in which a mistake can break S1, S2 or S3 (docs/audit.md). Each says so in its header, as does each file
// that the kernel trusts, so lint and the mutants check exactly what readers are told to audit.

import { readdirSync, readFileSync } from "node:fs";
import { join, sep } from "node:path";

/** @param {string} root the repository, or an installed package */
export const kernelFiles = (root = ".") => filesMarked("Kernel", root);

/** @param {string} root */
export const trustedFiles = (root = ".") => filesMarked("Trusted", root);

/**
 * @param {string} mark
 * @param {string} root
 * @returns {string[]} paths inside `src/`
 */
function filesMarked(mark, root) {
  const line = new RegExp(`^ [* ] ?${mark}: `, "m");
  return readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" })
    .filter((file) => /\.(?:ts|lua)$/.test(file) && line.test(readFileSync(join(root, "src", file), "utf8")))
    .map((file) => file.replaceAll(sep, "/"))
    .sort();
}
