/**
 * The second judge of histories: a program of its own that shares no code with the library or with the first judge (`lab/history`). It needs
 * Node and nothing else.
 */
import { basename } from "node:path";
import process from "node:process";

import { historyFiles, readFacts } from "./files.mjs";
import { judgeHistory } from "./verdict.mjs";

const HELP = `usage: npm run judge -- FILE…

Reads histories (lines of JSON) and looks for an order of all that happened that keeps the promises of spec/algorithm.md.
A folder stands for its .jsonl files, and - for standard input.

Exit codes: 0 each history has such an order, 1 one has none, 2 there was nothing to judge, or a file could not be judged.`;

process.exitCode = await main(process.argv.slice(2));

/** @param {readonly string[]} paths */
async function main(paths) {
  if (paths.length === 0 || paths.includes("--help")) {
    console.error(HELP);
    return 2;
  }
  const { verdicts, problems } = await judgeAll(paths);
  for (const { file, findings } of verdicts)
    for (const { at, refusal } of findings)
      console.log(`${basename(file)}: ${refusal.promise} broken at ${at.toFixed(3)} ms: ${refusal.why}`);
  const refused = verdicts.filter(({ findings }) => findings.length > 0).length;
  const leases = sum(verdicts.map((each) => each.leases));
  const operations = sum(verdicts.map((each) => each.operations));
  if (verdicts.length > 0) {
    console.log(
      `${verdicts.length} histories with ${leases} leases and ${operations} operations: ${refused} refused`,
    );
    if (refused + leases + operations === 0) problems.push(`${paths.join(", ")}: no lease, vote or write`);
  }
  for (const problem of problems) console.error(`not judged: ${problem}`);
  if (refused > 0) return 1;
  return problems.length > 0 ? 2 : 0;
}

/**
 * A file that cannot be judged does not hide the verdicts on the others.
 *
 * @param {readonly string[]} paths
 */
async function judgeAll(paths) {
  const verdicts = [];
  /** @type {string[]} */
  const problems = [];
  const note = (/** @type {string} */ path, /** @type {unknown} */ error) =>
    problems.push(`${path}: ${error instanceof Error ? error.message : String(error)}`);
  const files = paths.flatMap((path) => {
    try {
      return historyFiles(path);
    } catch (error) {
      note(path, error);
      return [];
    }
  });
  for (const file of files) {
    try {
      verdicts.push({ file, ...judgeHistory(await readFacts(file)) });
    } catch (error) {
      note(file, error);
    }
  }
  return { verdicts, problems };
}

/** @param {readonly number[]} numbers */
function sum(numbers) {
  return numbers.reduce((total, each) => total + each, 0);
}
