// Finds source files by what they say about themselves, so that a new or moved file changes no script.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const repository = fileURLToPath(new URL("..", import.meta.url));

/** What the package is made of: the library, the laboratory and the command line. */
export const SHIPPED = ["src", "lab", "cli"];

/** The tests of behaviour, which know only the public entries. */
export const SUITE = [
  "contract",
  "scripted",
  "integration",
  "chaos",
  "search",
  "sim",
  "judge",
  "harness",
].map((name) => `test/${name}`);

/**
 * The files with this ending, at any depth. Installed packages are left out.
 *
 * @param {string} folder relative to the repository
 * @param {string} ending
 * @param {string} root another repository
 * @returns {string[]} paths relative to the repository, with forward slashes
 */
export function filesIn(folder, ending, root = repository) {
  return readdirSync(join(root, folder), { withFileTypes: true })
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`;
      if (entry.isDirectory()) return entry.name === "node_modules" ? [] : filesIn(path, ending, root);
      return path.endsWith(ending) ? [path] : [];
    })
    .sort();
}

/**
 * A program is a TypeScript file that begins with `#!`. It runs in a process or thread of its own, so the builds give it a file
 * of its own.
 *
 * @param {string} folder relative to the repository
 */
export function programsIn(folder) {
  return filesIn(folder, ".ts").filter((file) =>
    readFileSync(join(repository, file), "utf8").startsWith("#!"),
  );
}

/** @param {string} file */
export const withoutEnding = (file) => file.replace(/\.ts$/, "");
