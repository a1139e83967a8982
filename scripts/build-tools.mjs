// `npm run build:tools`: compiles the demo, the benchmarks and the programs that tests start into build/, under their source
// paths. Node 20 cannot run TypeScript. `npm run typecheck` checks the types.
//
// vitest runs this before tests that start processes.

import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { bundle } from "./bundle.mjs";
import { ENTRIES } from "./entries.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** Tests start them thousands of times. */
const PROGRAMS = [
  "src/cli/main",
  "src/cli/job/watchdog-process",
  "src/lab/chaos/judge/check-process",
  "src/lab/chaos/client/main",
  "src/lab/chaos/program/probe",
  "src/lab/chaos/compare/adapter",
  "src/lab/demo/client",
  "src/lab/sim/worker",
  "test/harness/lock-client",
  "test/harness/rivals",
  "test/harness/scratch-user",
  ...["chaos", "kubernetes", "model", "mutants", "projects", "sim"].map((name) => `test/${name}/main`),
  "test/mutants/random",
  "test/mutants/kernel",
  "test/mutants/kernel-worker",
  "demo/main",
  "demo/cluster",
];
/** These measure packages as their users load them. */
const BENCHMARKS = [
  ...["chaos", "growth", "hand-over", "profile", "soak", "speed"].map((name) => `benchmarks/${name}/main`),
  ...["growth", "hand-over", "round-trips", "soak", "speed"].map((name) => `benchmarks/${name}/worker`),
];
/** Imported by programs that tests generate. */
const MODULES = [...Object.values(ENTRIES).map((file) => `src/${file}`), "src/lab/chaos/machine/processes"];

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

await build([...BENCHMARKS, ...MODULES], "modules");
// Bundles ioredis too: resolving its hundred files takes half of the startup time.
await build(PROGRAMS, "programs", ["ioredis", "uuid", "cluster-key-slot"]);
