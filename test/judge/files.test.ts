/** The second judge reads a history however it was saved, and never passes what it could not read. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import { linesOf } from "../../lab/history/history.ts";
import { DOCTORED } from "./histories.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-judge-"));
afterAll(() => rmSync(folder, { recursive: true }));

const BROKEN = linesOf(DOCTORED.S1.history);
const lineOf = (text: string): number => BROKEN.split("\n").findIndex((line) => line.includes(text)) + 1;
const WRITE = '{"at":1,"type":"write","op":"a","key":"k","fence":1,"isStored":true}\n';
const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, "utf16le");

function saved(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return name;
}

function judge(...paths: string[]) {
  const program = join(import.meta.dirname, "main.mjs");
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...paths], {
    cwd: folder,
    encoding: "utf8",
  });
  return { status, stdout, stderr };
}

test.each<[string, (text: string) => string | Buffer]>([
  ["a byte-order mark", (text) => `\uFEFF${text}`],
  ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
])("a history saved with %s gets the same verdict", (_, encoded) => {
  const plain = judge(saved("run.jsonl", BROKEN));
  expect([plain.status, plain.stdout]).toEqual([1, expect.stringContaining("S1 broken")]);
  expect(judge(saved("run.jsonl", encoded(BROKEN)))).toEqual(plain);
});

test.each([
  ["is empty", "", "it is empty"],
  ["is in UTF-16", utf16(WRITE), "The encoded data was not valid for encoding utf-8"],
  ["has only a byte-order mark and blank lines", "\uFEFF\r\n\r\n", "it is empty"],
  ["is cut off", `${WRITE}\n${WRITE.slice(0, -5)}`, "line 3 is cut off, or is not JSON"],
  ["is another log", `${WRITE}{"level":30}\n`, "line 2 is not an event of a history"],
  ["has a null", "null\n", "line 1 is not an event of a history"],
  [
    "has an event without its fields",
    '{"at":1,"type":"acquired"}\n',
    'line 1 has an event "acquired" whose client must be text, got none',
  ],
  [
    "has a renamed type",
    BROKEN.replace('"acquired"', '"granted"'),
    `line ${lineOf('"acquired"')} has the unknown event type "granted"`,
  ],
  [
    "has a type of Object's",
    '{"at":1,"type":"constructor"}',
    'line 1 has the unknown event type "constructor"',
  ],
  [
    "has a number as text",
    WRITE.replace('"fence":1', '"fence":"1"'),
    'line 1 has an event "write" whose fence must be a number, got "1"',
  ],
  [
    "misspells a promise",
    `${WRITE}{"at":0,"type":"promised","promises":["s1"]}`,
    'line 2 has an event "promised" whose promises must be',
  ],
  [
    "has an unknown condition",
    '{"at":0,"type":"condition","target":"c1","condition":"paused","isOn":true}',
    'line 1 has an event "condition" whose condition must be one of',
  ],
  ["has only faults", '{"at":1,"type":"fault","fault":"kill","target":"n1"}\n', "no lease, vote or write"],
])("a file that %s exits with 2, and is named", (_, content, reason) => {
  const { status, stderr } = judge(saved("run.jsonl", content));
  expect([status, stderr]).toEqual([2, expect.stringContaining(`not judged: run.jsonl: ${reason}`)]);
});

test.each([
  ["missing.jsonl", "there is no such file"],
  ["no-histories", "the folder has no .jsonl file"],
  ["-", "it is empty"],
])("%s exits with 2 beside a sound history, and with 1 beside a broken one", (path, reason) => {
  mkdirSync(join(folder, "no-histories"), { recursive: true });
  const stderr = `not judged: ${path}: ${reason}\n`;
  expect(judge(saved("sound.jsonl", WRITE))).toMatchObject({ status: 0, stderr: "" });
  expect(judge("sound.jsonl", path)).toMatchObject({ status: 2, stderr });
  expect(judge(path, saved("broken.jsonl", BROKEN))).toMatchObject({ status: 1, stderr });
});
