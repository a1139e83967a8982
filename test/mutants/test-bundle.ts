/** Bundles unit tests with the library, for test-process.ts. */
import { readdirSync } from "node:fs";
import { relative, resolve } from "node:path";

import { rolldown } from "rolldown";

/** The unit tests that are about the lock. */
const TESTS =
  /^(acquire|clock|cluster|fleet|lease|locker|mandate|node|protocol|quorum|redis\/requests\/(replica-waits|request-queue)|options\/(options|safety)|assert|lab\/sim).*\.test\.ts$/;
/** Whole simulated runs, which take seconds and pin no single rule. */
const LONG = /^lab\/sim\/(simulation|swarm|variants|crowd|many-waiting|topologies)/;

/** Paths inside test/unit. */
export function quickTestFiles(): string[] {
  return readdirSync("test/unit", { recursive: true, encoding: "utf8" })
    .filter((file) => TESTS.test(file) && !LONG.test(file))
    .sort();
}

/** The tests of a source file's module, then `likely` ones, those of its folder and of other kernel folders, and simulated stories last. */
export function nearestFirst(
  files: readonly string[],
  source: string,
  likely: readonly string[] = [],
): string[] {
  const module = source.slice("src/".length, -".ts".length);
  const within = (...starts: string[]) =>
    starts.flatMap((start) => files.filter((file) => file.startsWith(start)));
  const near = within(
    module.replace(/\/.*/, "/"),
    "node/",
    "protocol/",
    "mandate/",
    "clock/",
    "lease/",
    "options/",
  );
  const others = files.filter((file) => !file.startsWith("lab/"));
  return [...new Set([...within(module), ...likely, ...near, ...others, ...files])];
}

/** The script evaluates a module on first use. `sourceOf` may replace the text of a file. */
export async function codeOf(
  files: readonly string[],
  sourceOf: (file: string) => string | undefined,
): Promise<string> {
  const entry = resolve("test/unit/all-tests.js");
  const imports = files.map((file) => `"${file}": () => import("./${file}")`);
  const load = (id: string) =>
    id === entry ? `export const files = {${imports.join()}};` : sourceOf(relative(".", id));
  const made = await rolldown({
    input: entry,
    platform: "node",
    external: /^(?![./]|.?@oxc-project)/,
    logLevel: "silent",
    transform: { target: "node20" },
    plugins: [{ name: "mutants", resolveId: (id) => (id === entry ? id : null), load }],
  });
  const { output } = await made.generate({ format: "cjs", strict: true, codeSplitting: false });
  await made.close();
  return output[0].code;
}
