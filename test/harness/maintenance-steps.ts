/** The steps of docs/operations.md for replacing a server, read from that page. */
import { readFileSync } from "node:fs";

export const OPERATIONS = readFileSync(new URL("../../docs/operations.md", import.meta.url), "utf8");

/** After a rollout, the manual waits for the longest TTL and this long. */
export const STEP_WAIT_MS = 1_000 * Number(/the longest TTL plus (\d+) s/.exec(OPERATIONS)?.[1]);

export const REPLACEMENTS: [heading: string, isDead: boolean][] = [
  ["Replacing a server that works", false],
  ["Replacing a dead server", true],
];

type Step =
  | { readonly does: "run"; readonly args: string[] }
  | { readonly does: "roll out"; readonly change: (list: readonly string[]) => string[] }
  | { readonly does: "stop the old server" };

/** From the second column of the table under this heading. */
export function stepsOf(heading: string, old: string, added: string): Step[] {
  const [, section = ""] = OPERATIONS.split(`### ${heading}\n`);
  return [...(section.split("\n#")[0] ?? "").matchAll(/^\| \d +\| (.*?) +\|/gm)].map(
    ([, step = ""]): Step => {
      const [, command] = /^Run `holdfast (ok-to-stop [^`]+)` with that list$/.exec(step) ?? [];
      if (command !== undefined) return { does: "run", args: command.replace("OLD", old).split(" ") };
      if (step.endsWith("with NEW added")) return { does: "roll out", change: (list) => [...list, added] };
      if (step.endsWith("with OLD removed"))
        return { does: "roll out", change: (list) => list.filter((each) => each !== old) };
      if (step === "Stop OLD") return { does: "stop the old server" };
      throw new Error(`unknown step: ${step}`);
    },
  );
}
