/** The `holdfast chaos check-adapter -- CMD` command. */
import { type CommandOutput, UsageError } from "../../usage.ts";
import { checkAdapter, type Finding } from "./check.ts";

const HELP = `check-adapter: checks that an adapter follows the protocol. An adapter lets a lock library, in any language, take part in the comparison.

  check-adapter -- python3 my-adapter.py

Starts three Redis servers of its own and two processes of the command. This takes some seconds.
docs/fault-injection.md describes every message.

Exit codes: 0 nothing is wrong, 1 something is wrong, 2 a wrong argument.`;

/** Resolves to the exit code. */
export async function checkAdapterCommand(args: readonly string[], { line }: CommandOutput): Promise<number> {
  if (args[0] === "--help") {
    line(HELP);
    return 0;
  }
  const [dashes, ...command] = args;
  if (dashes !== "--" || command.length === 0)
    throw new UsageError(
      "check-adapter needs the command of the adapter: check-adapter -- python3 my-adapter.py",
    );
  const isFine = await checkAdapter(command, (finding) => line(wordsOf(finding)));
  line(isFine ? "\nThe adapter does nothing wrong." : "\nThe adapter needs a change.");
  return isFine ? 0 : 1;
}

function wordsOf({ what, problems }: Finding): string {
  const head = `${problems.length === 0 ? "✓" : "✗"} ${what}`;
  return [head, ...problems.map((problem) => `    ${problem}`)].join("\n");
}
