/** What `chaos` accepts as a check, and as a saved summary. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { withCheck } from "../../../../lab/chaos/application/application.ts";
import { limitIn } from "../../../../lab/chaos/judge/limits.ts";
import { makeScratch } from "../../../../lab/chaos/machine/scratch.ts";
import { recordOf } from "../../../../lab/chaos/results/record.ts";
import { summaryIn } from "../../../../lab/chaos/results/stored-summary.ts";
import { forgedRun } from "../../../chaos/forged-run.ts";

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

const RECORD = recordOf(forgedRun({ claims: [["c1", 0, 900]] }));
const SUMMARY = JSON.stringify({ seed: "7", scenarios: [RECORD] });

test.for(["BASELINE.JSON", "baseline.txt", "baseline"])("a summary named %s opens whole", (name) => {
  const { folder, remove } = makeScratch("summary");
  onTestFinished(remove);
  writeFileSync(join(folder, name), SUMMARY);
  expect(summaryIn(join(folder, name))).toEqual({ seed: "7", scenarios: [RECORD] });
});

test("a stored figure that was not measured exceeds no limit", () => {
  const { scenarios } = read(Buffer.from(SUMMARY));
  expect(limitIn("told before end < 50 ms").exceededIn(scenarios)).toBeUndefined();
});

test.for([
  [
    '"overlapMs":0',
    '"overlapMs":"12"',
    'scenarios[0].figures.overlapMs must be a number of at least 0, got "12"',
  ],
  ['"overlapMs":0', '"overlapMs":null', "figures.overlapMs must be a number of at least 0, got null"],
  [
    '"unavailableMs"',
    '"unavailable"',
    "figures.unavailableMs must be a number of at least 0, but is missing",
  ],
  ['"leases":1', '"leases":-1', "figures.leases must be a whole number of at least 0, got -1"],
  ['"p99":0', '"p99":"0"', "figures.acquireMs.p99 must be a number"],
  ['"faults":{}', '"faults":{"kill":"2"}', "figures.faults.kill must be a whole number"],
  ['"figures"', '"numbers"', "scenarios[0].figures must be an object, but is missing"],
  ['"passed"', '"Passed"', 'scenarios[0].verdict must be one of "passed", '],
  ['"scenarios":[', '"scenarios":[null,', "scenarios[0] must be an object, got null"],
] as const)("a summary that has %s as %s is refused by name", ([old, changed, words]) => {
  expect(() => read(Buffer.from(SUMMARY.replace(old, changed)))).toThrow(words);
});
