/**
 * Handles a closed pipe, as after `| head -1`. Node would crash on the stream error, and leave the locks and the guarded command
 * behind.
 */

/** A closed stdout acts like SIGTERM, which releases the locks. Writes to a closed stderr are dropped. */
export function handleBrokenPipes(): void {
  process.stdout.once("error", () => process.kill(process.pid, "SIGTERM")).on("error", () => {});
  process.stderr.on("error", () => {});
}
