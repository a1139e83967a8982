/** What `run`, `lead` and `hold` write to stderr. */
import type { Terminal } from "./terminal.ts";

export interface Remarks {
  readonly remark: (text: string) => void;
  /** For a command that can't start, or a lock that is lost. --quiet doesn't silence it. */
  readonly complain: (text: string) => void;
}

/** --quiet also silences process warnings, since cron mails every line. */
export function remarksTo(out: Terminal, isQuiet: boolean): Remarks {
  const complain = (text: string): void => out.error(`holdfast: ${text}`);
  // Node prints warnings from a listener of its own.
  if (isQuiet) process.removeAllListeners("warning");
  return { remark: isQuiet ? () => {} : complain, complain };
}
