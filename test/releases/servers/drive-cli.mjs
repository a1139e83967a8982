// Runs many command lines in one process, since starting Node takes longer than most of them. Takes the path of the entry module
// and a JSON array of argument lists. Prints the output and exit code of each call as JSON, or with `--flags` the flags that it
// accepts.

import { createRequire, syncBuiltinESMExports } from "node:module";
import process from "node:process";
import { pathToFileURL } from "node:url";

const [, , main = "", list = "[]", mode] = process.argv;
/** @type {string[][]} */
const calls = JSON.parse(list);
const write = process.stdout.write.bind(process.stdout);
/** @type {unknown} */
let flags;

if (mode === "--flags") {
  // Every command hands its flags to parseArgs, with their kinds and defaults.
  createRequire(import.meta.url)("node:util").parseArgs = (
    /** @type {{ options: unknown }} */ { options },
  ) => {
    flags = options;
    throw new Error("this call only shows its flags");
  };
  syncBuiltinESMExports();
  process.stderr.write = () => true;
}

const answers = [];
for (const [index, args] of calls.entries()) {
  let out = "";
  flags = undefined;
  process.argv = [process.execPath, main, ...args];
  process.stdout.write = (/** @type {unknown} */ text) => {
    out += String(text);
    return true;
  };
  // A different query string makes Node evaluate the module again.
  await import(`${pathToFileURL(main).href}?call=${index}`);
  answers.push(mode === "--flags" ? flags : { code: process.exitCode, out });
}
write(JSON.stringify(answers), () => process.exit(0));
