// The kernel: the files in which a mistake can break S1, S2 or S3. Its only list is the table of docs/audit.md, so
// lint and the random mutants check exactly what readers are told to audit.

import { readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Each row of the table names a folder of `src/`, then files in it.
 *
 * @param {string} root the repository
 * @returns {string[]} paths inside `src/`
 */
export function kernelFiles(root = ".") {
  const rows = readFileSync(join(root, "docs/audit.md"), "utf8").matchAll(/^\| `src\/([\w/]*)` +\|([^|]+)/gm);
  return [...rows].flatMap(([, folder, files = ""]) =>
    (files.match(/[\w/-]+\.(?:ts|lua)/g) ?? []).map((file) => `${folder}${file}`),
  );
}
