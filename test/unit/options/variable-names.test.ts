/** Variables that an env file's parser has mangled, and key prefixes that releases read differently. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, describe, expect, test } from "vitest";

import { configOf } from "../../../src/options/load-config.ts";
import type { Variables } from "../../../src/variables.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-variables-"));
afterAll(() => rmSync(folder, { recursive: true }));

function saved(text: string): string {
  const path = join(folder, "file");
  writeFileSync(path, text);
  return path;
}

function loaded(variables: Variables, written?: object) {
  const file = written && saved(JSON.stringify(written));
  const env = written ? variables : { HOLDFAST_MODE: "memory", ...variables };
  const warnings: string[] = [];
  return { options: configOf({ file, env }, (message) => warnings.push(message)), warnings };
}

describe("a mangled name", () => {
  test.each([
    "\nHOLDFAST_KEY_PREFIX",
    "\t\nHOLDFAST_KEY_PREFIX",
    "# hunter2\nHOLDFAST_KEY_PREFIX",
    "\t# one\n\n# two\n\tHOLDFAST_KEY_PREFIX",
    "\nexport HOLDFAST_KEY_PREFIX",
    "\uFEFFexport HOLDFAST_KEY_PREFIX",
    "\tHOLDFAST_KEY_PREFIX",
    "HOLDFAST_KEY_PREFIX\t",
  ])("%j is read, with a warning that quotes none of the other lines", (name) => {
    const { options, warnings } = loaded({ [name]: "shop:" });
    expect(options.keyPrefix).toBe("shop:");
    expect(warnings).toEqual([
      expect.stringMatching(/HOLDFAST_KEY_PREFIX includes white space .* uses it anyway/),
      expect.stringContaining('as "shop:", but earlier releases read it as ""'),
    ]);
    expect(warnings.join()).not.toContain("hunter2");
  });

  test.each(["  \n", "  # for all shops\n", "\t", " \r\n", "  # HOLDFAST_KEY_PREFIX=old:\n"])(
    "this Node's --env-file keeps the prefix behind %j",
    (before) => {
      const file = saved(`A=1\n${before}HOLDFAST_KEY_PREFIX=shop:\n`);
      const args = [`--env-file=${file}`, "-p", "JSON.stringify(process.env)"];
      const env = JSON.parse(
        execFileSync(process.execPath, args, { env: {}, encoding: "utf8" }),
      ) as Variables;
      expect(loaded(env).options.keyPrefix).toBe("shop:");
    },
  );

  test("yields to the proper name, with a warning", () => {
    const { options, warnings } = loaded({ HOLDFAST_TTL_MS: "5000", "\nHOLDFAST_TTL_MS": "6000" });
    expect(options.ttlMs).toBe(5_000);
    expect(warnings).toEqual([expect.stringMatching(/HOLDFAST_TTL_MS .* has no effect/)]);
  });

  test("that is also misspelt gets a suggestion", () => {
    const { warnings } = loaded({ "# shops\nHOLDFAST_PREFIX": "shop:" });
    expect(warnings).toEqual([expect.stringContaining("did you mean HOLDFAST_KEY_PREFIX?")]);
  });

  test.each(["# HOLDFAST_KEY_PREFIX", "\n#HOLDFAST_KEY_PREFIX", "OLD_HOLDFAST_KEY_PREFIX"])(
    "%j is not ours",
    (name) => {
      expect(loaded({ [name]: "shop:" })).toEqual({ options: { mode: "memory" }, warnings: [] });
    },
  );
});

test.each<[Variables]>([
  [{ PASSWORD: "hunter2\nHOLDFAST_KEY_PREFIX=shop:\nB=" }],
  [{ "HOLDFAST_KEY_PREFIX: shop\nPASSWORD": "hunter2" }],
  [{ "set HOLDFAST_KEY_PREFIX": "shop:" }],
])("a variable that %j has swallowed is named in a warning", (env) => {
  const { options, warnings } = loaded(env);
  expect(options.keyPrefix).toBeUndefined();
  expect(warnings).toEqual([expect.stringMatching(/^HOLDFAST_KEY_PREFIX is not set, but appears inside/)]);
  expect(warnings.join()).not.toContain("hunter2");
});

describe("where releases read a value differently, one warning names both readings", () => {
  const readings = (now: string, earlier: string): unknown =>
    expect.stringContaining(
      `as ${JSON.stringify(now)}, but earlier releases read it as ${JSON.stringify(earlier)}`,
    );

  test.each([
    ['"shop:"', "shop:"],
    ["'shop:'", "shop:"],
    ["shop: ", "shop:"],
    ["shop:\r", "shop:"],
    ['""', ""],
    [" ", ""],
  ])("the prefix %j, in a variable or in the file", (literal, now) => {
    expect(loaded({ HOLDFAST_KEY_PREFIX: literal }).warnings).toEqual([readings(now, literal)]);
    expect(loaded({}, { mode: "memory", keyPrefix: literal }).warnings).toEqual([readings(now, literal)]);
  });

  test("a prefix behind a byte-order mark", () => {
    expect(loaded({ "\uFEFFHOLDFAST_KEY_PREFIX": "shop:" }).warnings).toEqual([readings("shop:", "")]);
  });

  test("the prefix of a node, and the name of a shard", () => {
    const shards = { "eu ": [{ host: "a", keyPrefix: " x:" }] };
    const { warnings } = loaded({}, { mode: "single", shards });
    expect(warnings).toEqual([readings("eu", "eu "), readings("x:", " x:")]);
  });

  test("but not for values that variables override", () => {
    const written = { mode: "single", keyPrefix: " a:", nodes: [{ host: "a", keyPrefix: " x:" }] };
    const env = { HOLDFAST_KEY_PREFIX: "shop:", HOLDFAST_NODES: "redis://b" };
    expect(loaded(env, written).warnings).toEqual([]);
  });
});
