// `npm run build:tools`: compiles the demo, the benchmarks and the programs that tests start into build/, under their source
// paths. A bundle starts faster than its sources. `npm run typecheck` checks the types.
//
// vitest runs this before tests that start processes.

import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";

import "./lua.mjs";
import { bundle, copyCFiles } from "./bundle.mjs";
import { ENTRIES } from "./entries.mjs";
import { programsIn, SHIPPED, withoutEnding } from "./sources.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Tests start them thousands of times. */
const PROGRAMS = [...SHIPPED, "test", "demo"].flatMap(programsIn).map(withoutEnding);
/** These measure packages as their users load them. */
const BENCHMARKS = programsIn("benchmarks").map(withoutEnding);
/** Imported by programs that tests generate. */
const MODULES = Object.values(ENTRIES).map((file) => posix.join("src", file));

/**
 * @param {readonly string[]} files
 * @param {string} shared the folder of what several of them need
 * @param {readonly string[]} packages
 */
const build = (files, shared, packages = []) =>
  bundle({
    root,
    entries: Object.fromEntries(files.map((file) => [file, file])),
    output: {
      dir: join(root, "build"),
      format: "esm",
      sourcemap: true,
    },
    sharedFile: () => `shared/${shared}/[name].js`,
    packages,
  });

copyCFiles(join(root, "build"));
await build([...BENCHMARKS, ...MODULES], "modules");
// Bundles ioredis too: resolving its hundred files takes half of the startup time.
await build(PROGRAMS, "programs", ["ioredis", "uuid", "cluster-key-slot"]);
