/** Runs `expect.check`, the user's own test of what the workers did. */
import { randomUUID } from "node:crypto";

import { messageOf } from "../../../src/for-lab.ts";
import { eventsOf } from "../../history/history.ts";
import { builtScript } from "../machine/processes.ts";
import { within } from "../machine/wait-for.ts";
import { ProcessGroup } from "../program/process-group.ts";
import { plainVariables } from "../real/variables.ts";
import type { PlayedScenario } from "../results/result.ts";
import { defaultExportOf, urlOf } from "../subject/user-module.ts";
import type { Judged } from "./verdict.ts";

const CHECK_MS = 60_000;
const SHOWN_CHARACTERS = 1_000;

/** A check may import the application, whose locker must then load without reaching the user's real servers. */
const NO_SERVERS = { HOLDFAST_MODE: "memory", HOLDFAST_NODES: "", HOLDFAST_SHARDS: "", HOLDFAST_CONFIG: "" };

export interface CheckOptions {
  /** Whether a module runs in a process of its own, where it may keep connections open or call `process.exit`. */
  readonly isolatesChecks?: boolean | undefined;
  /** Ends the check. */
  readonly over?: AbortSignal | undefined;
}

/** A failed check fails the scenario, however busy the machine was. Work that never had a lock left nothing to check. */
export async function checked(judged: Judged, options: CheckOptions = {}): Promise<PlayedScenario> {
  const { remedyForData, ...result } = judged;
  const { check } = result.scenario.expect;
  const { over = new AbortController().signal } = options;
  if (check === undefined || over.aborted || eventsOf(result.history, "acquired").length === 0) return result;
  const ending = new AbortController();
  const end = (): void => ending.abort();
  const ended = new Promise<undefined>((resolve) =>
    ending.signal.addEventListener("abort", () => resolve(undefined)),
  );
  over.addEventListener("abort", end);
  const running = run(check, result, options, ending.signal).catch((error: unknown) => [messageOf(error)]);
  const problems = await within(Promise.race([running, ended]), CHECK_MS);
  over.removeEventListener("abort", end);
  end();
  if (problems?.length === 0 || over.aborted) return result;
  const why = problems?.join("; ") ?? `it did not end within ${CHECK_MS / 1_000} s`;
  const remedy = problems === undefined ? "let the check end, and close its connections" : remedyForData;
  return withFailedCheck({ ...result, remedy }, `the check ${[check].flat().join(" ")} failed: ${why}`);
}

function withFailedCheck(result: PlayedScenario, failure: string): PlayedScenario {
  // What kept the locks from being judged, such as a missing await, may be what has damaged the data.
  const hint = result.verdict === "not judged" && result.isUntested ? result.reason : undefined;
  const warning = [hint, result.warning].filter(Boolean).join("; ") || undefined;
  return {
    ...result,
    verdict: "failed",
    hasFailedCheck: true,
    failures: [failure, ...result.failures],
    warning,
  };
}

async function run(
  check: string | readonly string[],
  { scenario, history }: PlayedScenario,
  { isolatesChecks }: CheckOptions,
  signal: AbortSignal,
): Promise<string[]> {
  const env = { ...plainVariables(scenario.work.env), ...(isolatesChecks === true && NO_SERVERS) };
  if (typeof check !== "string") return runCommand(check, env, "", signal);
  if (isolatesChecks === true) {
    const command = [process.execPath, builtScript("./check-process.ts", import.meta.url), check];
    return runCommand(command, env, JSON.stringify({ scenario, history }), signal);
  }
  // A new URL bypasses the module cache, so files that the module reads at import are read again for each scenario.
  const main = await defaultExportOf(`${urlOf(check)}#${randomUUID()}`);
  if (typeof main !== "function") return ["it has no default export that is a function"];
  return problemsIn(await (main as (run: object) => unknown)({ scenario, history }));
}

/** What the default export of a check returned. */
export function problemsIn(answer: unknown): string[] {
  if (answer === false) return ["it returned false"];
  return [answer].flat().filter((each): each is string => typeof each === "string" && each !== "");
}

async function runCommand(
  command: readonly string[],
  env: Readonly<Record<string, string>>,
  input: string,
  signal: AbortSignal,
): Promise<string[]> {
  const group = new ProcessGroup(command, env);
  signal.addEventListener("abort", () => group.signal("SIGKILL"));
  group.input?.end(input);
  const failure = await group.ended;
  return failure === undefined ? [] : [group.output.slice(-SHOWN_CHARACTERS) || `it ${failure}`];
}
