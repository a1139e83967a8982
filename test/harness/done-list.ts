/** The tests that the last `npm test` passed at their full size. `npm run test:rest` skips them. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";

/** Relative to the repository, where vitest runs. */
const FILE = "build/done-tests.jsonl";

/** A vitest global setup for `npm test`. */
export function setup(): void {
  mkdirSync("build", { recursive: true });
  writeFileSync(FILE, "");
}

export function addDone(fullName: string): void {
  appendFileSync(FILE, `${JSON.stringify(fullName)}\n`);
}

export function readDone(): ReadonlySet<string> {
  const lines = existsSync(FILE) ? readFileSync(FILE, "utf8").split("\n").slice(0, -1) : [];
  return new Set(lines.map((line) => JSON.parse(line) as string));
}
