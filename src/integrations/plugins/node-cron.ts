/** `holdfast/node-cron`: elects one process to run each occurrence of a distributed task. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";

import { warnOfSurplus } from "../../call-forms.ts";
import { ConfigError } from "../../errors.ts";
import { maxHoldMsOf, type OncePerOptions } from "../../recipes/periods/once-per.ts";
import { checkFunction } from "../../options/checks.ts";
import { watchChildren } from "./cron-children.ts";
import { type CronLocks, Elections, PERIOD_MS_MIN } from "./cron-elections.ts";

/** The `runCoordinator` interface of node-cron 4.4 and later. */
export interface RunCoordinator {
  /** Whether this process runs the occurrence. Rejects without a quorum; node-cron then skips it with `coordinator-error`. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
  /** Called when the run has ended. */
  onComplete?(key: string): void;
}

/**
 * Creates a node-cron run coordinator from a locker or workspace. Give each task `distributed: true` and a unique `name` that is the same
 * in all processes.
 *
 * The first process to ask runs the occurrence. Clocks may differ by the task's `distributedLease` (default 30 s), also if that process
 * ends. If a second run is harmful, record the occurrence in the same transaction as its result.
 *
 * A second lock, `<name>:running`, keeps other processes out until the run ends, exceeds `maxHoldMs`, or its process has been dead for
 * `ttlMs`. To prevent overlap within one process, set `noOverlap: true`. A wrapper around the coordinator should forward `onComplete`.
 *
 * Throws `OptionRangeError` if the locker lacks `oncePer` or `whenFree`. Throws `ConfigError` if the application's node-cron is
 * older than 4.4, which ignores coordinators.
 *
 * @example
 * import { runCoordinator } from "holdfast/node-cron";
 * import cron from "node-cron";
 *
 * cron.setRunCoordinator(runCoordinator(locker));
 * const task = cron.schedule("0 3 * * *", () => console.log("makes the report"), { name: "report", distributed: true });
 * await task.destroy();
 */
export function runCoordinator(
  locker: CronLocks,
  options?: Pick<OncePerOptions, "maxHoldMs" | "maxBlockMs">,
): Required<RunCoordinator> {
  warnOfSurplus("runCoordinator", ["locker", "options"], arguments);
  checkFunction("locker.oncePer", locker?.oncePer);
  checkFunction("locker.whenFree", locker.whenFree);
  maxHoldMsOf(options ?? {}, PERIOD_MS_MIN); // Fails at startup instead of at the first run.
  refuseOldVersion();
  watchChildren();
  const elections = new Elections(locker, options);
  const shouldRun = (key: string, ttlMs: number): Promise<boolean> =>
    elections.shouldRun(key, ttlMs, isCalledByWrapper(shouldRun));
  return { shouldRun, onComplete: (key) => elections.onComplete(key) };
}

/** Whether other code stands between node-cron and `entry`, which is running now. Only the stack tells. */
function isCalledByWrapper(entry: CallableFunction): boolean {
  const trace: { stack?: unknown } = {};
  Error.captureStackTrace(trace, entry);
  const [, ...callers] = String(trace.stack).split("\n");
  return callers.findIndex((frame) => /\b(?:runCoordinated|handleShouldRun)\b/.test(frame)) > 0;
}

function refuseOldVersion(): void {
  const manifest = manifestOfApplication();
  if (manifest === undefined) return;
  const { version } = JSON.parse(readFileSync(manifest, "utf8")) as { version?: string };
  if (!/^(?:[0-3]|4\.[0-3])\./.test(String(version))) return;
  throw new ConfigError(
    `holdfast/node-cron needs node-cron 4.4 or later, but ${manifest} has ${version}. It ignores the coordinator, so every process would run each task. ` +
      "Upgrade node-cron, or call locker.oncePer inside the task",
  );
}

/**
 * A monorepo may have several copies, so this is the one that the main script would load, or the working directory if a tool such as a test
 * runner is the main script. Undefined in a bundle. node-cron 4 does not export its manifest, so `require` cannot load it.
 */
function manifestOfApplication(): string | undefined {
  const [, script = "node_modules"] = process.argv;
  const main = resolve(script.includes("node_modules") ? "main.js" : script);
  const folders = createRequire(main).resolve.paths("node-cron") ?? [];
  return folders.map((folder) => join(folder, "node-cron", "package.json")).find(existsSync);
}
