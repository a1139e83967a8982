import { execFileSync } from "node:child_process";
import { dirname, join, relative, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import type { Plugin } from "vite";
import { defineConfig } from "vitest/config";

import WaitingFirst from "./scripts/waiting-first.mjs";

/**
 * Node reads the certificates that this variable names at every start, which takes longer than all the rest, and tests start thousands of processes. None of
 * them speaks TLS with another machine.
 */
delete process.env["NODE_EXTRA_CA_CERTS"];

/** Tests that start real servers and processes; everything else under test/ is a unit test, so none is forgotten. */
const contract = "test/contract/**/*.test.ts";
const integration = "test/integration/**/*.test.ts";
const chaos = "test/chaos/**/*.test.ts";
/** Released clients beside the present ones. */
const releases = "test/releases/servers/*.test.ts";
/** The second judge of histories: of the laboratory, and no promise. */
const judge = "test/judge/**/*.test.ts";

/**
 * `npm test` proves the promises of docs/algorithm.md on real servers by the contract and by these. The others try the command
 * line, adapters and pages; they run with `npm run test:all`, where they are named, and where what they import has changed.
 */
const PROMISES = ["faults", "guard", "lock-ends", "lock-records", "process", "scripts", "unwritable"];
const isQuick =
  process.env["HOLDFAST_TESTS"] !== "all" &&
  !process.argv.slice(2).some((argument) => /test\/|\.test\.ts|^--changed|^--project/.test(argument));

/**
 * `npm test -- --changed` takes seconds: the unit tests of what an edit touches, and of the tests with real servers those that were edited themselves. Nearly
 * all of these touch every file.
 */
const isChanged = process.argv.some((argument) => argument.startsWith("--changed"));
const EDITED = isChanged
  ? execFileSync("git", ["status", "--porcelain"], { encoding: "utf8" }).match(/test\/\S+\.test\.ts$/gm)
  : null;

/** The test files of a project with real servers, which are in these folders. */
function chosen(files: readonly string[], ...folders: readonly string[]): string[] {
  if (!isChanged) return [...files];
  return (EDITED ?? []).filter((file) => folders.some((folder) => file.startsWith(`test/${folder}/`)));
}

/** Nothing is left in the system's temporary folder. */
const leavesNothing = "test/harness/leave-nothing.ts";

const common = {
  // What tests import, and the processes that they start, run from build/.
  globalSetup: [leavesNothing, "scripts/build-before-tests.mjs"],
  // They leave nothing in their process that another one would meet; loading the library anew for each costs more than most of them.
  isolate: false,
};

/** The other end of the peer range: `npm run matrix`. */
const alias: Record<string, string> =
  process.env["HOLDFAST_TEST_IOREDIS"] === "5" ? { ioredis: "ioredis5" } : {};

const root = fileURLToPath(new URL(".", import.meta.url));
const SOURCES = join(root, "src");
/** These load the library again and again, or beside other packages than ours; the last one runs before anything is compiled. */
const NEEDS_SOURCES = /\/(?:(?:errors|fake-timers|memory-mode|mocked-client)\.test|leave-nothing)\.ts/;

/**
 * Tests get the modules of src/ as Node runs them, out of build/tested/ (scripts/build-tested.mjs). With `--changed`, vitest has to see the sources; a test
 * that is watched, and another major of ioredis, need them, too.
 */
const compiled: Plugin = {
  name: "compiled-sources",
  enforce: "pre",
  resolveId(source, importer = "") {
    if (!source.startsWith(".") || importer.startsWith(SOURCES) || NEEDS_SOURCES.test(importer)) return null;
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
    // A rejection nobody handled fails the run; the library promises there is none.
    dangerouslyIgnoreUnhandledErrors: false,
    reporters: ["default", "./scripts/summary-reporter.mjs"],
    // What hangs ends; how long the others take is the machine's affair.
    testTimeout: 300_000,
    hookTimeout: 180_000,
    // Where nobody watches, a test that a stalled machine failed has another try. The last lines of the run name it: it is a bug report.
    retry: process.env["CI"] === "true" ? 1 : 0,
    // Most tests wait, for a lock to expire or a server to come back: more workers than processors, and what computes fills the pauses.
    maxWorkers: isQuick ? 6 : 4,
    sequence: { sequencer: WaitingFirst },
    projects: [
      {
        extends: true,
        test: {
          name: "unit",
          include: ["test/**/*.test.ts"],
          exclude: [contract, integration, chaos, releases, ...(isQuick ? [judge] : [])],
          ...common,
          setupFiles: ["test/harness/step-aside.ts"],
        },
      },
      {
        extends: true,
        test: {
          name: "contract",
          include: chosen([contract], "contract"),
          ...common,
          maxConcurrency: 4,
        },
      },
      {
        extends: true,
        test: {
          name: "integration",
          include: chosen(
            isQuick
              ? [...PROMISES.map((name) => `test/integration/${name}.test.ts`), releases]
              : [integration, releases],
            "integration",
            "releases/servers",
          ),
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
    ],
  },
});
