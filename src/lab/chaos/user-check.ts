/** Runs `expect.check`, the user's own test of what the workers did. */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { promisify } from "node:util";

import { messageOf } from "../../text.ts";
import { within } from "./machine/wait-for.ts";
import type { PlayedScenario } from "./result.ts";
import { defaultExportOf, urlOf } from "./user-module.ts";

const CHECK_MS = 60_000;

/** A failed check fails the scenario, however busy the machine was. */
export async function checked(result: PlayedScenario): Promise<PlayedScenario> {
  const { check } = result.scenario.expect;
  if (check === undefined || result.history.length === 0) return result;
  const running = typeof check === "string" ? runModule(check, result) : runCommand(check);
  const problems = await within(running, CHECK_MS).catch((error: unknown) => [messageOf(error)]);
  if (problems?.length === 0) return result;
  const why = problems?.join("; ") ?? `it did not end within ${CHECK_MS / 1_000} s`;
  const failure = `the check ${[check].flat().join(" ")} failed: ${why}`;
  return { ...result, verdict: "failed", failures: [failure, ...result.failures] };
}

async function runModule(module: string, { scenario, history }: PlayedScenario): Promise<string[]> {
  // A new URL bypasses the module cache, so files that the module reads at import are read again for each scenario.
  const check = await defaultExportOf(`${urlOf(module)}#${randomUUID()}`);
  if (typeof check !== "function") return ["it has no default export that is a function"];
  const answer: unknown = await (check as (run: object) => unknown)({ scenario, history });
  if (answer === false) return ["it returned false"];
  return [answer].flat().filter((each): each is string => typeof each === "string" && each !== "");
}

async function runCommand([program = "", ...args]: readonly string[]): Promise<string[]> {
  try {
    await promisify(execFile)(program, args, { timeout: CHECK_MS, killSignal: "SIGKILL" });
    return [];
  } catch (error) {
    const { stdout = "", stderr = "" } = error as { stdout?: string; stderr?: string };
    return [(stdout + stderr).trim().slice(-1_000) || messageOf(error)];
  }
}
