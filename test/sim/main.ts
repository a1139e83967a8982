#!/usr/bin/env node
/** `npm run sim`: see `npm run sim -- --help`. */
import { handleBrokenPipes } from "../../src/cli/output/broken-pipe.ts";
import { simCommand } from "../../src/lab/sim/command.ts";

handleBrokenPipes();
const args = process.argv.slice(2);
// Many runs cover every topology. One run is replayed with the variants that its failure names.
const hasChosen = args.some((arg) => /^--(with|seed)(=|$)/.test(arg));
process.exitCode = await simCommand(hasChosen ? args : [...args, "--with", "any"], {
  line: (text) => console.log(text),
  error: (text) => console.error(text),
  name: "npm run sim --",
});
