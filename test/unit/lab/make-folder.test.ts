import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import { makeFolder } from "../../../lab/make-folder.ts";
import { skipFor, withoutLinux } from "../../harness/system.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-folder-"));
afterAll(() => rmSync(folder, { recursive: true }));

test("makeFolder creates missing parent folders, and keeps existing contents", () => {
  const path = join(folder, "a", "b", "c");
  makeFolder(path);
  writeFileSync(join(path, "file"), "");
  makeFolder(path);
  expect(existsSync(join(path, "file"))).toBe(true);
  expect(() => makeFolder(join(path, "file", "below"))).toThrow();
  expect(() => makeFolder(join(path, "file"))).toThrow("EEXIST");
});

test("makeFolder throws instead of looping under /proc", () => {
  skipFor(withoutLinux);
  expect(() => makeFolder("/proc/holdfast/reports")).toThrow("ENOENT");
});
