/** Scenario files in various formats either load identically or give an error with a location. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import { scenariosInFile } from "../../../../src/lab/chaos/scenario-file.ts";
import { SCENARIOS } from "../../../../src/lab/chaos/scenarios/index.ts";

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
  ["as they are", (text) => text],
  ["words in another letter case", (text) => text.replaceAll(WORDS, (word) => word.toUpperCase())],
  ["words with spaces", (text) => text.replaceAll(WORDS, '" $1 "')],
  [
    "numbers and flags as text",
    (text) => text.replaceAll(/(?<=: |^ +)(-?[\d.]+|true|false)(?=,?$)/gm, '"$1"'),
  ],
  [
    "comments and commas at the ends",
    (text) => `// Ours.\n${text.replaceAll(/(?<=[\d"\]}])(?=\n *[\]}])/g, ",")}`,
  ],
  ["a byte-order mark and lines of Windows", (text) => `\uFEFF${text.replaceAll("\n", "\r\n")}`],
])("the catalogue, with %s", async (_, change) => {
  expect(await scenariosInFile(saved(change(TEXT)))).toEqual(CLEAN);
});

test("the name of the file may be in another letter case, or say that it has comments", async () => {
  for (const name of ["own.JSON", "own.jsonc"])
    expect(await scenariosInFile(saved(TEXT, name))).toHaveLength(SCENARIOS.length);
});

test("a slip: where it is", async () => {
  await expect(scenariosInFile(saved('[{\n "name": "a"\n "title": "b" }]'))).rejects.toThrow(
    /cannot be read: it is not JSON at line 3, column 2: a comma/,
  );
});
