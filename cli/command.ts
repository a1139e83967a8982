import type { Terminal } from "./output/terminal.ts";

export interface Command {
  readonly help: string;
  /** The command handles --help itself. */
  readonly ownHelp?: true;
  /** Resolves to the exit code; rejects with a UsageError or with one of the library's errors. */
  run(args: readonly string[], out: Terminal): Promise<number>;
}
