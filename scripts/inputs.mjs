// A digest of the files that a check depends on. It is the same in every clone, whether or not they are committed.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";

const RELATIVE_PATH = /(?<=")\.\.?\/[^"]+(?=")/g;

/**
 * @param {readonly string[]} pathspecs
 * @param {unknown} more what else the result depends on
 */
export function digestOf(pathspecs, more) {
  const hash = createHash("sha256").update(JSON.stringify(more));
  for (const file of filesOf(pathspecs)) hash.update(`\0${file}\0`).update(readFileSync(file));
  return hash.digest("hex").slice(0, 16);
}

/**
 * The files that match, and those that their code imports or otherwise names by a relative path.
 *
 * @param {readonly string[]} pathspecs
 */
function filesOf(pathspecs) {
  const known = new Set(listed(["."]));
  const inputs = new Set(listed(pathspecs));
  // The loop also visits what it adds.
  for (const file of inputs) {
    const named = /\.(?:ts|mjs)$/.test(file) ? readFileSync(file, "utf8").match(RELATIVE_PATH) : null;
    for (const path of named ?? []) {
      const target = posix.join(posix.dirname(file), path);
      if (known.has(target)) inputs.add(target);
    }
  }
  return [...inputs].sort();
}

/** @param {readonly string[]} pathspecs */
function listed(pathspecs) {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ...pathspecs];
  return execFileSync("git", args, { encoding: "utf8" }).split("\0").filter(existsSync);
}
