#!/usr/bin/env node
/** A program for scratch.test.ts: starts a server, which uses a temporary folder, and runs until it is stopped. */
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";

await startCluster(1);
makeScratch("other");
console.log("up");
process.stdin.on("data", (word) => {
  if (word.toString().startsWith("throw")) throw new Error("as it was told");
  process.exit(0);
});
