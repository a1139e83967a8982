/** Variables that an env file's parser has mangled, and key prefixes that releases read differently. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, describe, expect, test } from "vitest";

import { configOf } from "../../../src/options/load-config.ts";
import type { Variables } from "../../../src/support/variables.ts";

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

describe("mangled variable names", () => {
  test.each([
    "\nHOLDFAST_KEY_PREFIX",
    "\t\nHOLDFAST_KEY_PREFIX",
    "# hunter2\nHOLDFAST_KEY_PREFIX",
    "\t# one\n\n# two\n\tHOLDFAST_KEY_PREFIX",
    "\nexport HOLDFAST_KEY_PREFIX",
    "\uFEFFexport HOLDFAST_KEY_PREFIX",
    "\tHOLDFAST_KEY_PREFIX",
    "HOLDFAST_KEY_PREFIX\t",
  ])("reads the mangled variable name %j, and warns without quoting other lines", (name) => {
    const { options, warnings } = loaded({ [name]: "shop:" });
    expect(options.keyPrefix).toBe("shop:");
    expect(warnings).toEqual([
      expect.stringMatching(/HOLDFAST_KEY_PREFIX includes white space .* uses it anyway/),
      expect.stringContaining('as "shop:", but earlier releases read it as ""'),
    ]);
    expect(warnings.join()).not.toContain("hunter2");
  });

  test.each(["  \n", "  # for all shops\n", "\t", " \r\n", "  # HOLDFAST_KEY_PREFIX=old:\n"])(
    "finds the prefix after the line %j in a file read by Node's --env-file",
    (before) => {
      const file = saved(`A=1\n${before}HOLDFAST_KEY_PREFIX=shop:\n`);
      const args = [`--env-file=${file}`, "-p", "JSON.stringify(process.env)"];
      const env = JSON.parse(
        execFileSync(process.execPath, args, { env: {}, encoding: "utf8" }),
      ) as Variables;
      expect(loaded(env).options.keyPrefix).toBe("shop:");
    },
  );

  test("a correctly named variable wins over a mangled name, with a warning", () => {
    const { options, warnings } = loaded({ HOLDFAST_TTL_MS: "5000", "\nHOLDFAST_TTL_MS": "6000" });
    expect(options.ttlMs).toBe(5_000);
    expect(warnings).toEqual([expect.stringMatching(/HOLDFAST_TTL_MS .* has no effect/)]);
  });

  test("suggests the right name for a variable that is both mangled and misspelt", () => {
    const { warnings } = loaded({ "# shops\nHOLDFAST_PREFIX": "shop:" });
    expect(warnings).toEqual([expect.stringContaining("did you mean HOLDFAST_KEY_PREFIX?")]);
  });

  test.each(["# HOLDFAST_KEY_PREFIX", "\n#HOLDFAST_KEY_PREFIX", "OLD_HOLDFAST_KEY_PREFIX"])(
    "ignores the variable %j",
    (name) => {
      expect(loaded({ [name]: "shop:" })).toEqual({ options: { mode: "memory" }, warnings: [] });
    },
  );
});

test.each<[Variables]>([
  [{ PASSWORD: "hunter2\nHOLDFAST_KEY_PREFIX=shop:\nB=" }],
  [{ "HOLDFAST_KEY_PREFIX: shop\nPASSWORD": "hunter2" }],
  [{ "set HOLDFAST_KEY_PREFIX": "shop:" }],
])("warns about a variable that was swallowed by %j", (env) => {
  const { options, warnings } = loaded(env);
  expect(options.keyPrefix).toBeUndefined();
  expect(warnings).toEqual([expect.stringMatching(/^HOLDFAST_KEY_PREFIX is not set, but appears inside/)]);
  expect(warnings.join()).not.toContain("hunter2");
});

describe("values that earlier releases read differently", () => {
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
  ])(
    "warns that earlier releases read the prefix %j differently, in a variable or a file",
    (literal, now) => {
      expect(loaded({ HOLDFAST_KEY_PREFIX: literal }).warnings).toEqual([readings(now, literal)]);
      expect(loaded({}, { mode: "memory", keyPrefix: literal }).warnings).toEqual([readings(now, literal)]);
    },
  );

  test("warns that earlier releases ignored a prefix variable after a BOM", () => {
    expect(loaded({ "\uFEFFHOLDFAST_KEY_PREFIX": "shop:" }).warnings).toEqual([readings("shop:", "")]);
  });

  test("warns that earlier releases didn't trim a node's prefix or a shard's name", () => {
    const shards = { "eu ": [{ host: "a", keyPrefix: " x:" }] };
    const { warnings } = loaded({}, { mode: "single", shards });
    expect(warnings).toEqual([readings("eu", "eu "), readings("x:", " x:")]);
  });

  test("doesn't warn about file values that variables override", () => {
    const written = { mode: "single", keyPrefix: " a:", nodes: [{ host: "a", keyPrefix: " x:" }] };
    const env = { HOLDFAST_KEY_PREFIX: "shop:", HOLDFAST_NODES: "redis://b" };
    expect(loaded(env, written).warnings).toEqual([]);
  });
});
