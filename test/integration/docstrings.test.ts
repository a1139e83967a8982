/** Every `@example` in a docstring type-checks and runs. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

import { filesIn, SHIPPED } from "../../scripts/sources.mjs";
import { startFleet } from "../harness/fleet.ts";
import { runModules } from "../harness/program.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** Keyed by file and index. */
function examples(): Readonly<Record<string, string>> {
  const files = SHIPPED.flatMap((folder) => filesIn(folder, ".ts"));
  return Object.fromEntries(
    files.flatMap((file) => {
      const text = readFileSync(join(root, file), "utf8");
      const found = [...text.matchAll(/^ *\* @example\n(.*?)(?=^ *\*\/|^ *\* @)/gms)];
      const name = file.replaceAll(/\W/g, "-");
      return found.map(([, lines = ""], index) => [`${name}-${index}`, lines.replaceAll(/^ *\* ?/gm, "")]);
    }),
  );
}

/** Examples of methods get a `locker` and a `lease`, unless they declare their own. */
function moduleOf(example: string): string {
  const lines = example.split("\n");
  const isImport = (line: string) => line.startsWith("import ");
  return `
    ${lines.filter(isImport).join("\n")}
    import * as library from "holdfast";
    const locker = library.createLocker({ mode: "memory" });
    const lease = await locker.acquire("the lease of the example", { autoExtend: true });
    {
      ${lines.filter((line) => !isImport(line)).join("\n")}
    }
    await lease.release();
    await locker.close();
  `;
}

test("every docstring example runs", async () => {
  const all = examples();
  expect(Object.keys(all).length).toBeGreaterThan(20);
  const cluster = await startFleet(1);
  const onServer = (code: string) => code.replaceAll("redis://10.0.0.1:6379", cluster.urls[0] ?? "");
  const modules = Object.entries(all).map(([name, code]) => [name, moduleOf(onServer(code))]);
  try {
    await runModules(Object.fromEntries(modules) as Record<string, string>);
  } finally {
    await cluster.stop();
  }
});
