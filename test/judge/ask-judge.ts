/** Runs the second judge on a history, in a separate process. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { type History, linesOf } from "../../lab/history/history.ts";

const PROGRAM = fileURLToPath(new URL("main.mjs", import.meta.url));

/** The broken promises, a line each; empty if there is none. */
export async function askJudge(history: History): Promise<string> {
  const judge = spawn(process.execPath, [PROGRAM, "-"], { stdio: ["pipe", "pipe", "inherit"] });
  judge.stdin.end(linesOf(history));
  const said = await text(judge.stdout);
  const findings = said.trimEnd().split("\n").slice(0, -1);
  if (!said.includes(`: ${findings.length > 0 ? 1 : 0} refused`))
    throw new Error(`the judge gave no verdict: ${said}`);
  return findings.join("\n");
}
