#!/usr/bin/env node
/** `npm run chaos`: see `npm run chaos -- --help`. */
import { chaosCommand } from "../../src/lab/chaos/command/command.ts";
import { exitSoon } from "../../src/usage.ts";
import { handleBrokenPipes } from "../../src/cli/output/broken-pipe.ts";

handleBrokenPipes();
process.exitCode = await chaosCommand(process.argv.slice(2), {
  line: (text) => console.log(text),
  error: (text) => console.error(text),
  name: "npm run chaos --",
});
exitSoon();
