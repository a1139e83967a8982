#!/usr/bin/env node
/** `npm run demo`: runs lab/demo from the sources, on simulated servers if there is no real one. Exits with 0 only if every claim held. */
import { handleBrokenPipes } from "../cli/output/broken-pipe.ts";
import { serversUnavailable } from "../lab/chaos/servers/redis-binary.ts";
import { demo, simulatedDemo } from "../lab/demo/demo.ts";

handleBrokenPipes();
const run = serversUnavailable() === undefined ? demo : simulatedDemo;
const isFine = await run((line) => console.log(line), process.stdout.isTTY);
process.exitCode = isFine ? 0 : 1;
