/** `npm run sim`: see `npm run sim -- --help`. */
import { handleBrokenPipes } from "../../src/cli/output/broken-pipe.ts";
import { simCommand } from "../../src/lab/sim/command.ts";

handleBrokenPipes();
process.exitCode = await simCommand(process.argv.slice(2), {
  line: (text) => console.log(text),
  error: (text) => console.error(text),
  name: "npm run sim --",
});
