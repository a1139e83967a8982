/** `holdfast chaos` and `holdfast sim`, which are implemented in lab. */
import { exitSoon } from "../../lab/usage.ts";
import type { Command } from "../command.ts";

export const chaosEntry: Command = {
  help: "Run holdfast chaos --help for its flags.",
  ownHelp: true,
  run: async (args, { line, error }) => {
    const { chaosCommand } = await import("../../lab/chaos/command/command.ts");
    return chaosCommand(args, { line, error, name: "holdfast chaos" }).finally(exitSoon);
  },
};

export const simEntry: Command = {
  help: "Run holdfast sim --help for its flags.",
  ownHelp: true,
  run: async (args, { line, error }) =>
    (await import("../../lab/sim/command.ts")).simCommand(args, { line, error, name: "holdfast sim" }),
};
