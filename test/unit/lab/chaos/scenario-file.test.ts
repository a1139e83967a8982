/** Scenario files in various formats either load identically or give an error with a location. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import { scenariosInFile } from "../../../../lab/chaos/definition/scenario-file.ts";
import { SCENARIOS } from "../../../../lab/chaos/scenarios/index.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-scenarios-"));
afterAll(() => rmSync(folder, { recursive: true }));

function saved(text: string, name = "scenarios.json"): string {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
}

// Without the fields that are undefined, which JSON does not have.
const CLEAN: unknown = JSON.parse(JSON.stringify(SCENARIOS));
const TEXT = JSON.stringify(CLEAN, undefined, 2);
/** Matches keywords but not free text. */
const WORDS = /(?<!"(?:name|title|breaks|code)": )(?<=": )"([a-z' -]+)"/g;

test.each<[string, (text: string) => string]>([
  ["no changes", (text) => text],
  ["upper-case keywords", (text) => text.replaceAll(WORDS, (word) => word.toUpperCase())],
  ["spaces around keywords", (text) => text.replaceAll(WORDS, '" $1 "')],
  [
    "numbers and booleans as strings",
    (text) => text.replaceAll(/(?<=: |^ +)(-?[\d.]+|true|false)(?=,?$)/gm, '"$1"'),
  ],
  [
    "comments and trailing commas",
    (text) => `// Ours.\n${text.replaceAll(/(?<=[\d"\]}])(?=\n *[\]}])/g, ",")}`,
  ],
  ["a byte-order mark and CRLF line endings", (text) => `\uFEFF${text.replaceAll("\n", "\r\n")}`],
])("loads the scenario catalogue from a JSON file with %s", async (_, change) => {
  expect(await scenariosInFile(saved(change(TEXT)))).toEqual(CLEAN);
});

test("accepts scenario files that end in .JSON or .jsonc", async () => {
  for (const name of ["own.JSON", "own.jsonc"])
    expect(await scenariosInFile(saved(TEXT, name))).toHaveLength(SCENARIOS.length);
});

test("reports the line and column of a syntax error in a scenario file", async () => {
  await expect(scenariosInFile(saved('[{\n "name": "a"\n "title": "b" }]'))).rejects.toThrow(
    /cannot be read: it is not JSON at line 3, column 2: comma expected/,
  );
});
