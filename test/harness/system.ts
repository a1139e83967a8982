/** What a test may need from the operating system. Each constant says why the test cannot run here, or is undefined if it can. */
import { TestRunner } from "vitest";

export const withoutLinux: string | undefined = process.platform === "linux" ? undefined : "it needs Linux";

export const onWindows: string | undefined =
  process.platform === "win32" ? "it cannot work on Windows" : undefined;

/** macOS has only 127.0.0.1. */
export const withoutLoopbackRange: string | undefined =
  process.platform === "darwin" ? "it needs 127.0.0.2 and the addresses above it" : undefined;

/** Skips the running test if there is a reason. */
export function skipFor(reason: string | undefined): void {
  if (reason === undefined) return;
  const running = TestRunner.getCurrentTest();
  if (running === undefined || running.concurrent === true)
    throw new Error("skipFor() works only inside a test that is not concurrent");
  running.context.skip(`not run: ${reason}`);
}

/** For a suite: the end of its title, which the summary of a run repeats for skipped tests. */
export function notRun(reason: string | undefined): string {
  return reason === undefined ? "" : ` (not run: ${reason})`;
}
