/** found-by.json: the test that last found each seeded bug. Only `npm run mutants` writes it. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";

import { type Mutant, MUTANTS } from "./mutants.ts";

const FILE = "test/mutants/found-by.json";

export interface Finder {
  /** The path of a test file, without `test/` and `.test.ts`. */
  readonly file: string;
  /** Absent if the file fails outside a test. */
  readonly title?: string | undefined;
}

export interface Finding extends Finder {
  /** Of the bug's change and its finder. It exposes an entry that was edited, and a bug that has changed since its run. */
  readonly checksum: string;
}

/** By the name of the bug. */
export function readFindings(): Map<string, Finding> {
  return new Map(Object.entries(JSON.parse(readFileSync(FILE, "utf8")) as Record<string, Finding>));
}

export function writeFindings(findings: ReadonlyMap<string, Finding>): void {
  const record = Object.fromEntries(MUTANTS.map(({ name }) => [name, findings.get(name)]));
  writeFileSync(FILE, `${JSON.stringify(record, undefined, 2)}\n`);
}

export function findingOf(bug: Mutant, { file, title }: Finder): Finding {
  const text = JSON.stringify([bug.file, bug.find, bug.replace, file, title]);
  return { file, title, checksum: createHash("sha256").update(text).digest("hex").slice(0, 8) };
}

/** Whether a run wrote this entry, for the bug as it is now. */
export function isCurrent(bug: Mutant, finding: Finding | undefined): boolean {
  return finding !== undefined && finding.checksum === findingOf(bug, finding).checksum;
}
