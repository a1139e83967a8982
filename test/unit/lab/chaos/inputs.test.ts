/** What `chaos` accepts as a check, and as a saved summary. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { withCheck } from "../../../../lab/chaos/application/application.ts";
import { makeScratch } from "../../../../lab/chaos/machine/scratch.ts";
import { summaryIn } from "../../../../lab/chaos/report/side-by-side.ts";

const SCENARIO = { name: "any", title: "", work: { kind: "mutex" }, steps: [], expect: {} } as const;

test.for([
  "API=http://127.0.0.1/v1 ./check.sh",
  '"./my checks/run.sh"',
  "$HOME/check.sh",
  "~/check.sh",
  "(./a.sh; ./b.sh)",
  "true&&true",
  "</dev/null cat",
  "cd db && ./check.sh",
])("--check %s goes to the shell", (text) => {
  expect(withCheck(SCENARIO, text).expect.check).toEqual(["sh", "-c", text]);
});

test.for(["./nothing.sh --all", "nothing.mjs", "no-such-program", " "])("--check %j is refused", (text) => {
  expect(() => withCheck(SCENARIO, text)).toThrow("there is no file or program");
});

function read(bytes: Buffer) {
  const { folder, remove } = makeScratch("summary");
  onTestFinished(remove);
  writeFileSync(join(folder, "summary.json"), bytes);
  return summaryIn(folder);
}

const TEXT = '{ "seed": "é", "scenarios": [] }';

test("a summary is read in UTF-8 and UTF-16, with or without a byte-order mark", () => {
  for (const text of [TEXT, `\uFEFF${TEXT}`])
    for (const bytes of [
      Buffer.from(text),
      Buffer.from(text, "utf16le"),
      Buffer.from(text, "utf16le").swap16(),
    ])
      expect(read(bytes).seed).toBe("é");
});

test.for([
  [TEXT, "save the file as UTF-8"],
  ["seed 7", "it is not JSON"],
  ["null", "has no list of scenarios"],
] as const)("%s in Latin-1 is refused: %s", ([text, words]) => {
  expect(() => read(Buffer.from(text, "latin1"))).toThrow(words);
});
