import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "vitest";

const SCRIPT = fileURLToPath(new URL("../../scripts/vague-words.mjs", import.meta.url));
const FILES = {
  "CHANGELOG.md": "Nobody waits.",
  "docs/api.md": "Nobody edits a generated page.",
  "docs/usage.md": "The number of users is also long.",
  "node_modules/other/index.js": "// somebody",
  "src/a.lua": "-- whoever asks",
  "src/a.ts": '/**\n * Waits for so\n * long.\n */\nthrow new Error("wait a moment");',
};

const folder = mkdtempSync(join(tmpdir(), "holdfast-words-"));
beforeAll(() => {
  for (const [file, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    writeFileSync(join(folder, file), text);
  }
});
afterAll(() => rmSync(folder, { recursive: true }));

const check = (limit: number) =>
  spawnSync(process.execPath, [SCRIPT, folder, `${limit}`], { encoding: "utf8" });

test("passes at the limit", () => expect(check(4).status).toBe(0));

test("fails above the limit, and lists each occurrence", () => {
  const { status, stderr } = check(3);
  expect(status).toBe(1);
  expect(stderr.match(/^\S+:\d+: .*$/gm)?.toSorted()).toEqual([
    "CHANGELOG.md:1: Nobody",
    "src/a.lua:1: whoever",
    "src/a.ts:2: so long",
    "src/a.ts:5: a moment",
  ]);
});

test("fails below the limit until it is lowered", () => {
  expect(check(5)).toMatchObject({ status: 1, stderr: expect.stringContaining("lower LIMIT") });
});
