/** A safety setting under a misspelt or mangled name is never dropped silently. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import { ConfigError } from "../../../src/errors.ts";
import { loadConfig } from "../../../src/options/load-config.ts";
import { VARIABLES } from "../../../src/options/variable-names.ts";
import type { Variables } from "../../../src/support/variables.ts";
import { withWarnings } from "../support/warnings.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-variables-"));
afterAll(() => rmSync(folder, { recursive: true }));

function loaded(variables: Variables) {
  const env = { HOLDFAST_MODE: "memory", ...variables };
  const { result, warnings } = withWarnings("HOLDFAST_VARIABLE", () => loadConfig({ env }));
  return { options: result, warnings };
}

function readByNode(content: string | Buffer): Variables {
  const file = join(folder, "env");
  writeFileSync(file, content);
  const args = [`--env-file=${file}`, "-p", "JSON.stringify(process.env)"];
  return JSON.parse(execFileSync(process.execPath, args, { env: {}, encoding: "utf8" })) as Variables;
}

function expectRefusal(variables: Variables, words: string): void {
  const load = () => loaded(variables);
  expect(load).toThrow(ConfigError);
  expect(load).toThrow(words);
  expect(load).not.toThrow("hunter2");
}

test.each([
  ["HOLDFAST_KEYPREFIX", "KEY_PREFIX"],
  ["HOLDFAST_PREFIX", "KEY_PREFIX"],
  ["HOLDFAST_KEY_PERFIX", "KEY_PREFIX"],
  ["holdfast_key_prefix", "KEY_PREFIX"],
  ["HOLDFAST-KEY-PREFIX", "KEY_PREFIX"],
  ["HOLDFAST__KEY_PREFIX", "KEY_PREFIX"],
  ["HOLD_FAST_KEY_PREFIX", "KEY_PREFIX"],
  ["HOLDFSAT_KEY_PREFIX", "KEY_PREFIX"],
  ["# hunter2\nHOLDFAST_PREFIX", "KEY_PREFIX"],
  ["HOLDFAST_RESTART_GAURD", "RESTART_GUARD"],
  ["HOLDFAST_GUARD", "RESTART_GUARD"],
  ["HOLDFAST_DEFAULT_GAURD", "DEFAULT_GUARD"],
  ["HOLDFAST_TTL", "TTL_MS"],
  ["HOLDFAST_TLT_MS", "TTL_MS"],
  ["HOLDFAST_MAX_TTL", "MAX_TTL_MS"],
  ["HOLDFAST_WAIT_REPLICA", "WAIT_REPLICAS"],
  ["HOLDFAST_WAIT_FOR_REPLICAS", "WAIT_REPLICAS"],
  ["HOLDFAST_MDOE", "MODE"],
  ["HOLDFAST_NODE", "NODES"],
  ["HOLDFAST_SHRADS", "SHARDS"],
  ["HOLDFAST_CONFIG_FILE", "CONFIG"],
])("refuses the misspelt variable %j", (name, meant) => {
  expectRefusal({ [name]: "hunter2" }, `did you mean HOLDFAST_${meant}?`);
});

test("reports every variable that lacks its underscores", () => {
  for (const [, name] of VARIABLES) {
    const misspelt = name.replaceAll("_", "");
    let report: string;
    try {
      report = loaded({ [misspelt]: "1" }).warnings.join();
    } catch (error) {
      report = String(error);
    }
    expect(report).toContain(`did you mean ${name}?`);
  }
});

test.each([
  "\uFEFFHOLDFAST_KEY_PREFIX",
  "\nHOLDFAST_KEY_PREFIX",
  "# hunter2\nHOLDFAST_KEY_PREFIX",
  "\t# one\n\n# two\n\tHOLDFAST_KEY_PREFIX",
  "\uFEFFexport HOLDFAST_KEY_PREFIX",
  "set HOLDFAST_KEY_PREFIX",
  "HOLDFAST_KEY_PREFIX\t",
  "HOLDFAST_KEY_PREFIX: hunter2\nPASSWORD",
])("refuses the mangled name %j, without quoting other lines", (name) => {
  expectRefusal({ [name]: "hunter2" }, "HOLDFAST_KEY_PREFIX has no effect, because its name includes");
});

test("refuses a variable that an open quote has swallowed, unless it is also set", () => {
  const env = { PASSWORD: "hunter2\nHOLDFAST_KEY_PREFIX=shop:\nB=" };
  expectRefusal(env, "HOLDFAST_KEY_PREFIX is not set, but appears inside the value of PASSWORD");
  expect(loaded({ ...env, HOLDFAST_KEY_PREFIX: "shop:" }).warnings).toEqual([]);
});

test("refuses the lines that Node joins in a file with bare carriage returns", () => {
  expectRefusal({ HOLDFAST_OWNER: "webHOLDFAST_KEY_PREFIX=shop:" }, "end each line with LF or CRLF");
});

test("refuses a mangled name whose line also swallowed an empty assignment", () => {
  expectRefusal({ "HOLDFAST_KEY_PREFIX shop:\nB": "" }, "HOLDFAST_KEY_PREFIX has no effect");
});

test.each(["\uFEFF", "  \n", "  # for all shops\n", "\t", " \r\n", "  # HOLDFAST_KEY_PREFIX=old:\n"])(
  "Node's --env-file with %j before the prefix gives that prefix, or an error",
  (before) => {
    const env = readByNode(`${before === "\uFEFF" ? "" : "A=1\n"}${before}HOLDFAST_KEY_PREFIX=shop:\n`);
    // Which names are mangled depends on Node's version.
    if ("HOLDFAST_KEY_PREFIX" in env) expect(loaded(env).options.keyPrefix).toBe("shop:");
    else expectRefusal(env, "HOLDFAST_KEY_PREFIX has no effect");
  },
);

test.each([
  ["utf16le", "\uFEFFHOLDFAST_KEY_PREFIX=shop:\n", "an env file in UTF-16"],
  ["latin1", "HOLDFAST_KEY_PREFIX=café:\n", "HOLDFAST_KEY_PREFIX is not valid UTF-8"],
] as const)("refuses what Node makes of an env file in %s", (encoding, text, words) => {
  expectRefusal(readByNode(Buffer.from(text, encoding)), words);
});

test("only warns of a mangled name that safety does not depend on", () => {
  expect(loaded({ "\nHOLDFAST_OWNER": "web" }).warnings).toEqual([
    expect.stringContaining("HOLDFAST_OWNER has no effect"),
  ]);
});

test.each([
  "# HOLDFAST_KEY_PREFIX",
  "\n#HOLDFAST_KEY_PREFIX",
  "OLD_HOLDFAST_KEY_PREFIX",
  "HOLD_TTL",
  "KEY_PREFIX",
])("ignores the variable %j", (name) => {
  expect(loaded({ [name]: "shop:" })).toEqual({ options: { mode: "memory" }, warnings: [] });
});
