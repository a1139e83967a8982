import { execFileSync } from "node:child_process";
import { dirname, join, relative, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import type { Plugin } from "vite";
import { defineConfig } from "vitest/config";

import SummaryReporter from "./scripts/summary-reporter.mjs";
import WaitingFirst from "./scripts/waiting-first.mjs";
import { isRest, isWhole } from "./test/harness/extent.ts";
import { SEED } from "./test/harness/seed.ts";

/** Loading these certificates dominates Node's startup, and tests start thousands of processes. None uses TLS to another machine. */
delete process.env["NODE_EXTRA_CA_CERTS"];

/** Tests that start real servers and processes; everything else under test/ is a unit test, so none is forgotten. */
const contract = "test/contract/**/*.test.ts";
const integration = "test/integration/**/*.test.ts";
const chaos = "test/chaos/**/*.test.ts";
/** Released clients beside the present ones. */
const releases = "test/releases/servers/*.test.ts";
/** The second history checker belongs to the laboratory, so `npm test` skips it. */
const judge = "test/judge/**/*.test.ts";
/** `npm run proofs`: the models that stand beside the specification. */
const proofs = "spec/**/*.test.ts";

/**
 * `npm test` proves the promises of docs/algorithm.md on real servers by the contract and by these. The others try the command
 * line, adapters and pages; they run with `npm run test:all`, where they are named, and where what they import has changed.
 */
const PROMISES = [
  "faults",
  "guard",
  "lock-ends",
  "lock-records",
  "process",
  "script-rules",
  "scripts",
  "unwritable",
];
const quickIntegration = [...PROMISES.map((name) => `test/integration/${name}.test.ts`), releases];
const isQuick =
  !isWhole &&
  !isRest &&
  !process.argv
    .slice(2)
    .some((argument) => /(?:test|spec)\/|\.test\.ts|^--changed|^--project/.test(argument));

/** `--changed` runs the affected unit tests, but only those server tests that were edited: nearly all of them import every file. */
const isChanged = process.argv.some((argument) => argument.startsWith("--changed"));
const EDITED = isChanged
  ? execFileSync("git", ["status", "--porcelain"], { encoding: "utf8" }).match(/test\/\S+\.test\.ts$/gm)
  : null;

/** With `--changed`, keeps only the edited test files in these folders. */
function chosen(files: readonly string[], ...folders: readonly string[]): string[] {
  if (!isChanged) return [...files];
  return (EDITED ?? []).filter((file) => folders.some((folder) => file.startsWith(`test/${folder}/`)));
}

/** Nothing is left in the system's temporary folder. */
const leavesNothing = "test/harness/leave-nothing.ts";

const common = {
  // What tests import, and the processes that they start, run from build/.
  globalSetup: [leavesNothing, "scripts/build-before-tests.mjs"],
  // Tests leave no state in their process, and reloading the library would take longer than most of them.
  isolate: false,
  setupFiles: ["test/harness/seed-properties.ts", "test/harness/forget-warnings.ts"],
};

/** The other end of the peer range: `npm run matrix`. */
const alias: Record<string, string> =
  process.env["HOLDFAST_TEST_IOREDIS"] === "5" ? { ioredis: "ioredis5" } : {};

const root = fileURLToPath(new URL(".", import.meta.url));
const SOURCES = join(root, "src");
/** These reload the library or mock its dependencies. The last one runs before anything is compiled. */
const NEEDS_SOURCES = /\/(?:(?:errors|fake-timers|memory-mode|mocked-client)\.test|leave-nothing)\.ts/;
const SPEC = join(root, "spec");

/**
 * Resolves imports of src/ to build/tested/ (scripts/build-tested.mjs). `--changed`, watch mode and the ioredis alias need the
 * sources instead.
 */
const compiled: Plugin = {
  name: "compiled-sources",
  enforce: "pre",
  resolveId(source, importer = "") {
    const needsSources =
      importer.startsWith(SOURCES) || importer.startsWith(SPEC) || NEEDS_SOURCES.test(importer);
    if (!source.startsWith(".") || needsSources) return null;
    const file = resolve(dirname(importer), source);
    if (!file.startsWith(SOURCES) || !file.endsWith(".ts")) return null;
    return join(root, "build", "tested", relative(root, file)).replace(/\.ts$/, ".js");
  },
};
const isCompiled = !isChanged && process.argv.includes("run") && Object.keys(alias).length === 0;

export default defineConfig({
  resolve: { alias },
  plugins: isCompiled ? [compiled] : [],
  test: {
    server: { deps: { external: [/\/build\//] } },
    pool: "forks",
    // The library promises no unhandled rejections, so one fails the run.
    dangerouslyIgnoreUnhandledErrors: false,
    reporters: ["default", new SummaryReporter(SEED)],
    // Only catches hangs: a slow machine must not fail a test.
    testTimeout: 300_000,
    hookTimeout: 180_000,
    // Most tests wait for an expiry or a restart, so there are more workers than processors.
    maxWorkers: isQuick ? 6 : 4,
    sequence: { sequencer: WaitingFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          include: [isRest ? judge : "test/**/*.test.ts"],
          exclude: [contract, integration, chaos, releases, ...(isQuick ? [judge] : [])],
          ...common,
          setupFiles: [...common.setupFiles, "test/harness/step-aside.ts"],
        },
      },
      {
        extends: true,
        test: {
          name: "contract",
          include: chosen(isRest ? [] : [contract], "contract"),
          ...common,
          maxConcurrency: 4,
        },
      },
      {
        extends: true,
        test: {
          name: "integration",
          include: chosen(
            isQuick ? quickIntegration : [integration, releases],
            "integration",
            "releases/servers",
          ),
          ...(isRest && { exclude: quickIntegration }),
          ...common,
        },
      },
      {
        extends: true,
        test: {
          name: "chaos",
          include: chosen(isQuick ? ["test/chaos/scenarios.test.ts"] : [chaos], "chaos"),
          ...common,
          maxConcurrency: 4,
        },
      },
      {
        extends: true,
        // They read and import the sources, so they need no build.
        test: { name: "proofs", include: isQuick ? [] : [proofs], isolate: false },
      },
    ],
  },
});
