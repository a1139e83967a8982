/** The vitest runner of `npm test`. It lists the tests that passed and that `extent` did not shorten. */
import { type RunnerTask, type RunnerTestFile, TestRunner } from "vitest";

import { addDone } from "./done-list.ts";
import { shortenings } from "./extent.ts";

export default class QuickRunner extends TestRunner {
  /** `shortenings()` at the start of each running test. Concurrent tests count each other's calls, and at worst run again. */
  readonly #running = new Map<RunnerTask, number>();
  /** `shortenings()` when the file began, or its last test ended. */
  #seen = 0;
  #isFileShortened = false;

  override onCollectStart(file: RunnerTestFile): void {
    super.onCollectStart(file);
    this.#seen = shortenings();
    this.#isFileShortened = false;
  }

  override onBeforeRunTask(test: RunnerTask): Promise<void> {
    if (this.#running.size === 0 && shortenings() > this.#seen) this.#isFileShortened = true;
    if (test.mode === "run") this.#running.set(test, shortenings());
    return super.onBeforeRunTask(test);
  }

  override onAfterRunTask(test: RunnerTask): void {
    const isFullSize = !this.#isFileShortened && this.#running.get(test) === shortenings();
    if (isFullSize && test.result?.state === "pass") addDone(test.fullName);
    this.#running.delete(test);
    this.#seen = shortenings();
    super.onAfterRunTask(test);
  }
}
