// The folder of a test decides its project, and the project when it runs. test/README.md has the tiers.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import type { Plugin } from "vite";
import { defineConfig } from "vitest/config";

import { findServer } from "./scripts/find-server.mjs";
import { SHIPPED } from "./scripts/sources.mjs";
import SummaryReporter from "./scripts/summary-reporter.mjs";
import WaitingFirst from "./scripts/waiting-first.mjs";
import { SEED } from "./test/harness/seed.ts";

/** Loading these certificates dominates Node's startup, and tests start thousands of processes. None uses TLS to another machine. */
delete process.env["NODE_EXTRA_CA_CERTS"];

/** Every other test is in the project `unit`, so none is forgotten. */
const FOLDERS = {
  scripted: ["test/scripted"],
  kernel: ["test/kernel"],
  contract: ["test/contract"],
  integration: ["test/integration"],
  internals: ["test/internals"],
  releases: ["test/releases", "test/stored"],
  chaos: ["test/chaos"],
  tools: ["test/tools", "test/judge"],
  search: ["test/search"],
};
const testsIn = (folders: readonly string[]) => folders.map((folder) => `${folder}/**/*.test.ts`);

const isAsked = (pattern: RegExp) => process.argv.slice(2).some((argument) => pattern.test(argument));
const namesTests = isAsked(/(?:test|spec)[/\\]|\.test\.ts|^--project/);
const isChanged = isAsked(/^--changed/);

/** `--changed` runs the affected unit tests, but of the others only those that were edited: nearly all of them import every file. */
function editedIn(folders: readonly string[]): string[] {
  const status = execFileSync("git", ["status", "--porcelain", "-uall", ...folders], { encoding: "utf8" });
  return status.match(/\S+\.test\.ts$/gm) ?? [];
}

const common = {
  // What tests import, and the processes that they start, run from build/.
  globalSetup: ["scripts/build-before-tests.mjs", "test/harness/leave-nothing.ts"],
  // Tests leave no state in their process, and reloading the library would take longer than most of them.
  isolate: false,
  setupFiles: ["test/harness/seed-properties.ts"],
  maxConcurrency: 4,
};

/** The other end of the peer range: `npm run matrix`. */
const alias: Record<string, string> =
  process.env["HOLDFAST_TEST_IOREDIS"] === "5" ? { ioredis: "ioredis5" } : {};

const root = fileURLToPath(new URL(".", import.meta.url));
const isIn = (folder: string, file: string) => !relative(join(root, folder), file).startsWith("..");
/** A test that reloads the library, or mocks what it imports. */
const reloads = (file: string) =>
  file.endsWith(".test.ts") && /\bvi\.(?:resetModules|mock|doMock)\(/.test(readFileSync(file, "utf8"));

/**
 * Resolves imports of shipped modules to build/tested/ (scripts/build-tested.mjs). `--changed`, watch mode and the ioredis alias need the
 * sources instead.
 */
const compiled: Plugin = {
  name: "compiled-sources",
  enforce: "pre",
  resolveId(source, importer = "") {
    const file = resolve(dirname(importer), source);
    if (!source.startsWith(".") || !file.endsWith(".ts") || !SHIPPED.some((folder) => isIn(folder, file)))
      return null;
    if (!isIn("test", importer) || reloads(importer)) return null;
    return join(root, "build", "tested", relative(root, file)).replace(/\.ts$/, ".js");
  },
};
const isCompiled = !isChanged && process.argv.includes("run") && Object.keys(alias).length === 0;

export default defineConfig(({ mode }) => {
  const isWhole = mode === "all";
  const isQuick = !isWhole && !namesTests;
  const lacksServer = isQuick && findServer() === undefined;
  const filesOf = (name: string, folders: readonly string[]) => {
    if (name === "scripted" || name === "kernel") return testsIn(folders);
    if (isChanged) return editedIn(folders);
    return isQuick && (name !== "contract" || lacksServer) ? [] : testsIn(folders);
  };
  const notes = lacksServer ? ["not run: test/contract, which needs redis-server or valkey-server"] : [];
  return {
    resolve: { alias },
    plugins: isCompiled ? [compiled] : [],
    test: {
      server: { deps: { external: [/\/build\//] } },
      pool: "forks",
      env: { HOLDFAST_TESTS: isWhole ? "all" : "" },
      tags: [{ name: "slow", description: "Computes for about a second or more." }],
      ...(isQuick && { tagsFilter: ["!slow"] }),
      // The library promises no unhandled rejections, so one fails the run.
      dangerouslyIgnoreUnhandledErrors: false,
      reporters: ["default", new SummaryReporter(SEED, notes)],
      // Only catches hangs: a slow machine must not fail a test.
      testTimeout: 300_000,
      hookTimeout: 180_000,
      // Tests on real servers wait for restarts and expiries, so there are more workers than processors.
      maxWorkers: isQuick ? 3 : 4,
      sequence: { sequencer: WaitingFirst },
      projects: [
        {
          extends: true,
          test: {
            name: "unit",
            include: testsIn(["test"]),
            exclude: testsIn(Object.values(FOLDERS).flat()),
            ...common,
            setupFiles: [...common.setupFiles, "test/unit/support/forget-warnings.ts"],
          },
        },
        ...Object.entries(FOLDERS).map(([name, folders]) => ({
          extends: true as const,
          test: {
            name,
            include: filesOf(name, folders),
            ...common,
            // Some warnings come once in a process.
            isolate: name === "integration" || name === "internals",
            ...(name === "releases" && {
              globalSetup: [...common.globalSetup, "test/releases/build-both.mjs"],
            }),
          },
        })),
        {
          extends: true,
          test: {
            name: "proofs",
            include: filesOf("proofs", ["spec"]),
            globalSetup: ["scripts/build-before-tests.mjs"],
            isolate: false,
          },
        },
      ],
    },
  };
});
