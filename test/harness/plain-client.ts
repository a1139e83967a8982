#!/usr/bin/env node
/** A client process that takes no lock, for the tests of `spawnClient`. Its argument is added to each sum. */
import { serveClient } from "../../lab/chaos/machine/processes.ts";

const emit = serveClient({
  add: (a, b) => Number(a) + Number(b) + Number(process.argv[2] ?? 0),
  fail: () => {
    throw new Error("on purpose");
  },
  say: (word) => emit("error", word),
  clock: () => Date.now(),
  never: () => new Promise(() => {}),
});
