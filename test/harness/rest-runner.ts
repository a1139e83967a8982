/** The vitest runner of `npm run test:rest`. It skips the tests that the last `npm test` has passed at their full size. */
import { type RunnerTask, type RunnerTestFile, TestRunner } from "vitest";

import { readDone } from "./done-list.ts";

const done = readDone();

export default class RestRunner extends TestRunner {
  onCollected(files: RunnerTestFile[]): void {
    for (const file of files) skipDone(file);
  }
}

/** A suite with nothing left to run is skipped too, so its hooks start no servers. */
function skipDone(task: RunnerTask): void {
  if (task.type === "suite") {
    for (const child of task.tasks) skipDone(child);
    if (task.tasks.length > 0 && task.tasks.every(({ mode }) => mode === "skip")) task.mode = "skip";
  } else if (done.has(task.fullName)) task.mode = "skip";
}
