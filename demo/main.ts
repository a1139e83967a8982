#!/usr/bin/env node
/** `npm run demo`: runs src/lab/demo from the sources. Exits with 0 only if every claim held. */
import { handleBrokenPipes } from "../src/cli/output/broken-pipe.ts";
import { demo } from "../src/lab/demo/demo.ts";

handleBrokenPipes();
const isFine = await demo((line) => console.log(line), process.stdout.isTTY);
process.exitCode = isFine ? 0 : 1;
