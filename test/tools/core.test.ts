/** HOLDFAST_CORE replaces the entries of src/, and nothing else. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

/** What each import names, by its source and its importer. */
function resolved(core: string, ...imports: readonly (readonly [string, string])[]) {
  const program = `import { inCore } from "./scripts/core.mjs";
    for (const [source, importer] of ${JSON.stringify(imports)}) console.log(inCore(source, importer));`;
  const env = { ...process.env, HOLDFAST_CORE: core };
  return spawnSync(process.execPath, ["--input-type=module", "-e", program], { env, encoding: "utf8" });
}

test("tests, lab and cli get the other core's entries, while the insides of src stay", () => {
  const core = mkdtempSync(join("build", "core-"));
  onTestFinished(() => rmSync(core, { recursive: true }));
  cpSync("src", core, { recursive: true });
  const { stdout } = resolved(
    core,
    ["../../src/index.ts", resolve("test/scripted/a.test.ts")],
    ["../src/for-cli.ts", resolve("cli/main.ts")],
    ["../../src/errors.ts", resolve("test/unit/errors.test.ts")],
    ["./index.ts", resolve("src/for-lab.ts")],
  );
  expect(stdout.trim().split("\n")).toEqual(
    [`${core}/index.ts`, `${core}/for-cli.ts`, "src/errors.ts", "src/index.ts"].map((file) => resolve(file)),
  );
});

test("a folder without the entries is refused, with their names", () => {
  const { status, stderr } = resolved("docs");
  expect(status).toBe(1);
  expect(stderr).toMatch(/HOLDFAST_CORE must name a folder.*got docs\n +there is no docs.index\.ts/);
});
