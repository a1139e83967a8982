#!/usr/bin/env node
/** `npm run chaos`: see `npm run chaos -- --help`. */
import { chaosCommand } from "../../lab/chaos/command/command.ts";
import { exitSoon } from "../../lab/usage.ts";
import { handleBrokenPipes } from "../../cli/output/broken-pipe.ts";

handleBrokenPipes();
process.exitCode = await chaosCommand(process.argv.slice(2), {
  line: (text) => console.log(text),
  error: (text) => console.error(text),
  name: "npm run chaos --",
});
exitSoon();
