#!/usr/bin/env node
/** Runs a user's check module in a process of its own: `check-process.js PATH`, with the run as JSON on standard input. */
import { json } from "node:stream/consumers";

import { messageOf } from "../../../src/for-lab.ts";
import { problemsIn } from "./user-check.ts";
import { urlOf } from "../subject/user-module.ts";

void check(process.argv[2] ?? "").catch((error: unknown) => fail(messageOf(error)));

async function check(path: string): Promise<void> {
  const run = await json(process.stdin);
  const exported = (await import(urlOf(path))) as { default?: { default?: unknown } };
  const main = exported.default?.default ?? exported.default;
  if (typeof main === "function") {
    const problems = problemsIn(await (main as (run: unknown) => unknown)(run));
    return problems.length > 0 ? fail(problems.join("; ")) : process.exit();
  }
  // A module without exports is a script, which fails by its exit code. Node.js gives CommonJS a default export and one named "module.exports".
  const names = [...Object.keys(exported), ...Object.keys(main ?? {})];
  if (names.some((name) => name !== "default" && name !== "module.exports"))
    fail("it has no default export that is a function");
}

function fail(words: string): void {
  process.stderr.write(`${words}\n`, () => process.exit(1));
}
