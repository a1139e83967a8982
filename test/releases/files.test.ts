/** Today's code reads a release's config file and history. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";

import { expect, test } from "vitest";

import { check, CHECKERS, type Property } from "../../lab/history/checkers.ts";
import { type History, leasesOf } from "../../lab/history/history.ts";
import { loadConfig } from "../../src/index.ts";
import { askJudge } from "../judge/ask-judge.ts";
import { RELEASES } from "./released.ts";

test.each(RELEASES)("a config file with every option of %s still loads unchanged", (release) => {
  const file = fileURLToPath(new URL(`${release}/config.json`, import.meta.url));
  const written: unknown = JSON.parse(readFileSync(file, "utf8"));
  expect(loadConfig({ file, env: {} })).toEqual(written);
  expect(loadConfig({ env: { HOLDFAST_CONFIG: file } })).toEqual(written);
});

test.each(RELEASES)("both history checkers still accept a history recorded by %s", async (release) => {
  const packed = readFileSync(new URL(`${release}/history.jsonl.gz`, import.meta.url));
  const lines = gunzipSync(packed).toString().trimEnd().split("\n");
  const history = lines.map((line) => JSON.parse(line) as History[number]);
  expect(leasesOf(history).length).toBeGreaterThan(0);
  expect(check(history, Object.keys(CHECKERS) as Property[])).toEqual([]);
  expect(await askJudge(history)).toBe("");
});
