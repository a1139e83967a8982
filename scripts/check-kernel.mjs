// The part of the kernel's border that dependency-cruiser cannot see: its Lua includes only kernel files.

import { readFileSync } from "node:fs";
import { posix } from "node:path";
import process from "node:process";

import { kernelFiles } from "./kernel.mjs";

const files = kernelFiles().map((file) => `src/${file}`);
const problems =
  files.length === 0
    ? ['no file in src/ has "Kernel:" in its header']
    : files.filter((file) => file.endsWith(".lua")).flatMap(problemsOf);
for (const problem of problems) console.error(problem);
if (problems.length > 0) process.exitCode = 1;

/** @param {string} file */
function problemsOf(file) {
  return [...readFileSync(file, "utf8").matchAll(/^\s*-- include (\S+)/gm)]
    .map(([, name = ""]) => posix.join(posix.dirname(file), name))
    .filter((included) => !files.includes(included))
    .map((included) => `${file} includes ${included}, which is outside the kernel (spec/audit.md)`);
}
