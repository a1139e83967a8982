/** What `run`, `lead` and `hold` write to stderr beside errors. */
import type { Terminal } from "./terminal.ts";

/** --quiet also silences process warnings, since cron mails every line. */
export function remarksTo(out: Terminal, isQuiet: boolean): (text: string) => void {
  if (!isQuiet) return (text) => out.error(`holdfast: ${text}`);
  // Node prints warnings from a listener of its own.
  process.removeAllListeners("warning");
  return () => {};
}
