/**
 * The second judge of histories: a program of its own that shares no code with the library or with the first judge (`src/lab/history`). It needs
 * Node and nothing else.
 */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";

import { judgeHistory } from "./verdict.mjs";

const HELP = `usage: npm run judge -- FILE…

Reads histories (lines of JSON) and looks for an order of all that happened that keeps the promises of docs/algorithm.md.
A folder stands for its .jsonl files, and - for standard input.

Exit codes: 0 each history has such an order, 1 one has none, 2 there was nothing to judge.`;

process.exitCode = await main(process.argv.slice(2));

/** @param {readonly string[]} args */
async function main(args) {
  const files = args.flatMap(historyFiles);
  if (files.length === 0) {
    console.error(HELP);
    return 2;
  }
  const verdicts = [];
  for (const file of files) verdicts.push({ file, ...judgeHistory(await read(file)) });
  for (const { file, findings } of verdicts)
    for (const { at, refusal } of findings)
      console.log(`${basename(file)}: ${refusal.promise} broken at ${at.toFixed(3)} ms: ${refusal.why}`);
  const refused = verdicts.filter(({ findings }) => findings.length > 0).length;
  const [leases, operations] = [
    sum(verdicts.map((each) => each.leases)),
    sum(verdicts.map((each) => each.operations)),
  ];
  console.log(
    `${files.length} histories with ${leases} leases and ${operations} operations: ${refused} refused`,
  );
  return refused > 0 ? 1 : 0;
}

/** @param {string} path */
function historyFiles(path) {
  if (path === "-" || !statSync(path).isDirectory()) return [path];
  const names = readdirSync(path).filter((name) => name.endsWith(".jsonl"));
  return names.sort().map((name) => join(path, name));
}

/**
 * A synchronous read fails on a pipe that is still empty.
 * @param {string} path
 */
async function read(path) {
  return path === "-" ? text(process.stdin) : readFileSync(path, "utf8");
}

/** @param {readonly number[]} numbers */
function sum(numbers) {
  return numbers.reduce((total, each) => total + each, 0);
}
