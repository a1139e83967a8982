// The part of the kernel's border that dependency-cruiser cannot see: every listed file exists, and its Lua includes only
// kernel files.

import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import process from "node:process";

import { kernelFiles } from "./kernel.mjs";

const files = kernelFiles().map((file) => `src/${file}`);
const problems = files.length === 0 ? ["docs/audit.md lists no kernel file"] : files.flatMap(problemsOf);
for (const problem of problems) console.error(problem);
if (problems.length > 0) process.exitCode = 1;

/** @param {string} file */
function problemsOf(file) {
  if (!existsSync(file)) return [`docs/audit.md lists ${file}, which does not exist`];
  if (!file.endsWith(".lua")) return [];
  return [...readFileSync(file, "utf8").matchAll(/^\s*-- include (\S+)/gm)]
    .map(([, name = ""]) => posix.join(posix.dirname(file), name))
    .filter((included) => !files.includes(included))
    .map((included) => `${file} includes ${included}, which is outside the kernel (docs/audit.md)`);
}
