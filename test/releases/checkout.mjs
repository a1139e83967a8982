// Builds a commit of this repository in build/releases/, with its own scripts and packages. Later calls find it there.

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
const cache = join(root, "build", "releases");

/**
 * @param {string} commit
 * @returns {string} the folder, which has the package in dist/, and each module in build/tested/
 */
export function builtCheckout(commit) {
  const folder = join(cache, commit);
  if (existsSync(folder)) return folder;
  if (spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status !== 0)
    throw new Error(`this clone lacks the commit ${commit} of the last release: run git fetch --unshallow`);
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(join(cache, "building-"));
  try {
    execFileSync("git", ["archive", "--output", join(draft, "release.tar"), commit], { cwd: root });
    execFileSync("tar", ["-xf", "release.tar"], { cwd: draft });
    for (const script of ["scripts/build.mjs", "scripts/build-tested.mjs"])
      execFileSync(process.execPath, [script], { cwd: draft });
    renameSync(draft, folder);
  } catch (error) {
    // Another process may have finished first.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return folder;
}
