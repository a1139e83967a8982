#!/usr/bin/env node
/** `npm run sim`: see `npm run sim -- --help` and `npm run sim -- --days --help`. */
import { simCommand } from "../../lab/sim/command.ts";
import { daysCommand } from "./days.ts";

// As in `npm run sim | head`.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
});
const args = process.argv.slice(2);
// Many runs cover every topology. One run is replayed with the variants that its failure names.
const hasChosen = args.some((arg) => /^--(with|seed)(=|$)/.test(arg));
process.exitCode = args.includes("--days")
  ? await daysCommand(args)
  : await simCommand(hasChosen ? args : [...args, "--with", "any"], {
      line: (text) => console.log(text),
      error: (text) => console.error(text),
      name: "npm run sim --",
    });
