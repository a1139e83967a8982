/** Mode and nodes from a file or the environment, without a change of code. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect } from "node:util";
import { gzipSync } from "node:zlib";

import { afterAll, describe, expect, test } from "vitest";

import { ConfigError } from "../../../src/index.ts";
import { loadConfig } from "../../../src/options/load-config.ts";
import { resolveOptions } from "../../../src/options/settings.ts";
import type { Variables } from "../../../src/support/variables.ts";
import { refusalOf } from "../../harness/config-file.ts";
import { notRun, onWindows } from "../../harness/system.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-config-"));
afterAll(() => rmSync(folder, { recursive: true }));

function file(text: string): string {
  const path = join(folder, "holdfast.json");
  writeFileSync(path, text);
  return path;
}

test("loads options from environment variables", () => {
  const env = {
    HOLDFAST_MODE: "quorum",
    HOLDFAST_NODES: "redis://a:1, redis://b:2,redis://c:3",
    HOLDFAST_TTL_MS: "5000",
  };
  expect(loadConfig({ env })).toEqual({
    mode: "quorum",
    nodes: ["redis://a:1", "redis://b:2", "redis://c:3"],
    ttlMs: 5_000,
  });
});

test("loads shards from an environment variable", () => {
  const env = { HOLDFAST_MODE: "quorum", HOLDFAST_SHARDS: "a=redis://a:1,redis://b:1?x=y; b=redis://c:1" };
  expect(loadConfig({ env })).toEqual({
    mode: "quorum",
    shards: { a: ["redis://a:1", "redis://b:1?x=y"], b: ["redis://c:1"] },
  });
});

test("loads options from a file, and lets environment variables override them", () => {
  const path = file('{ "mode": "single", "nodes": ["redis://a:1"], "ttlMs": 5000 }');
  expect(loadConfig({ file: path, env: {} })).toEqual({
    mode: "single",
    nodes: ["redis://a:1"],
    ttlMs: 5_000,
  });
  expect(loadConfig({ env: { HOLDFAST_CONFIG: path, HOLDFAST_TTL_MS: "6000" } })).toMatchObject({
    mode: "single",
    ttlMs: 6_000,
  });
});

test.each([
  [{}, /no mode/],
  [{ HOLDFAST_MODE: "quorum" }, /nodes must be an array/],
  [{ HOLDFAST_MODE: "memory", HOLDFAST_TTL_MS: "ten" }, /HOLDFAST_TTL_MS must be a number, got "ten"/],
  [{ HOLDFAST_MODE: "memory", HOLDFAST_TTL_MS: "0" }, /ttlMs must be an integer from 1 /],
  [{ HOLDFAST_MODE: "quorum", HOLDFAST_SHARDS: "redis://a:1" }, /HOLDFAST_SHARDS must be a list of name=URL/],
  [{ HOLDFAST_MODE: "quorum", HOLDFAST_SHARDS: "a=redis://a;a=redis://b" }, /names the shard "a" twice/],
  [{ HOLDFAST_CONFIG: "/nowhere/holdfast.json" }, /cannot be read/],
])("rejects the environment %j", (env, expected) => {
  expect(() => loadConfig({ env })).toThrow(expected);
});

test("rejects a config file that isn't a JSON object", () => {
  expect(() => loadConfig({ file: file("[]"), env: {} })).toThrow(/must hold one JSON object, got an array/);
});

describe("paths that are not config files", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-absurd-"));
  afterAll(() => rmSync(folder, { recursive: true }));

  function saved(bytes: string | Uint8Array): string {
    const path = join(folder, "holdfast.json");
    writeFileSync(path, bytes);
    return path;
  }

  const MANY = 200_000;

  test.each<[string, string | Uint8Array, RegExp]>([
    [
      "deeply nested arrays",
      `{ "retry": ${"[".repeat(MANY)}${"]".repeat(MANY)} }`,
      /nested more than 32 levels/,
    ],
    [
      "deeply nested objects",
      `{ "nodes": [${'{"a":'.repeat(5_000)}1${"}".repeat(5_000)}] }`,
      /nested more than 32/,
    ],
    ["unclosed arrays", "[".repeat(MANY), /nested more than 32 levels/],
    ["a syntax error after many lines", `[${"1,\n".repeat(MANY)}?]`, /line 200001, column 1/],
    [
      "a huge option name",
      `{ "mode": "memory", "${"a".repeat(MANY)}": 1 }`,
      /unknown option a text of 200000/,
    ],
    ["a value of nothing but quotes", `{ "mode": "${"'".repeat(30_000)}" }`, /mode must be one of/],
    ["a huge address", `{ "nodes": ["a${" ".repeat(MANY)}b"] }`, /an address .* at most 32768 characters/],
    ["gzip data", gzipSync("{}"), /it is not text in UTF-8/],
    ["only NUL bytes", new Uint8Array(1_000), /not JSON at line 1, column 1/],
  ])("rejects a config file with %s", (_, content, expected) => {
    const message = refusalOf(saved(content));
    expect(message).toMatch(expected);
    expect(message.length).toBeLessThan(1_000);
  });

  test("accepts a config file of 2 MiB, and rejects one of 8 GiB", { tags: ["slow"] }, () => {
    const file = saved('{ "mode": "memory" }'.padEnd(2 ** 21));
    expect(loadConfig({ file, env: {} })).toEqual({ mode: "memory" });
    truncateSync(file, 2 ** 33);
    expect(refusalOf(file)).toMatch(/it is larger than 64 MiB/);
  });

  test("rejects a directory as the config file", () => {
    expect(refusalOf(folder)).toMatch(/it is a folder/);
  });

  describe.skipIf(onWindows)(`on Unix${notRun(onWindows)}`, () => {
    test("rejects a device as the config file", () => {
      expect(refusalOf("/dev/zero")).toMatch(/or a device, not a file/);
    });
  });
});

describe("files and variables as editors and shells save them", () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-saved-"));
  afterAll(() => rmSync(folder, { recursive: true }));

  function saved(bytes: string | Uint8Array): string {
    const path = join(folder, "holdfast.json");
    writeFileSync(path, bytes);
    return path;
  }

  const OPTIONS = { mode: "single", nodes: ["redis://:pässwörd€@a:1"], ttlMs: 5_000 };
  const JSON_TEXT = JSON.stringify(OPTIONS, undefined, 2);
  const MARK = "\uFEFF";

  function bigEndian(text: string): Buffer {
    return Buffer.from(text, "utf16le").swap16();
  }

  describe("a config file", () => {
    test.each<[string, string | Uint8Array]>([
      ["UTF-8 with a BOM", MARK + JSON_TEXT],
      ["CRLF line endings", JSON_TEXT.replaceAll("\n", "\r\n") + "\r\n"],
      ["UTF-16", Buffer.from(MARK + JSON_TEXT, "utf16le")],
      ["UTF-16 without a BOM", Buffer.from(JSON_TEXT, "utf16le")],
      ["big-endian UTF-16", bigEndian(MARK + JSON_TEXT)],
      ["big-endian UTF-16 without a BOM", bigEndian(JSON_TEXT)],
    ])("reads a config file in this format: %s", (_, bytes) => {
      expect(loadConfig({ file: saved(bytes), env: {} })).toEqual(OPTIONS);
    });

    const NODES = [
      "redis://a:1",
      "redis://:p'@b:2",
      { host: "c", port: 3, db: 0, keyPrefix: "x:", password: " p " },
    ];
    const CLEAN = {
      mode: "quorum",
      nodes: NODES,
      ttlMs: 5_000,
      driftFactor: 0.1,
      notify: false,
      keyPrefix: "shop:",
      retry: [100, 200],
    };
    test.each<[string, (text: string) => string]>([
      ["comments", (text) => `// Three zones.\n${text.replace(",", ", /* majority */")}// The end.`],
      ["trailing commas", (text) => text.replaceAll(/(?<=[\d"\]}])(?=\s*[\]}])/g, ",")],
      [
        "values in another letter case",
        (text) => text.replace("quorum", "Quorum").replace("redis://a", "Redis://a"),
      ],
      ["names in another letter case", (text) => text.replace("ttlMs", "TTLms").replace("mode", "Mode")],
      ["padded values", (text) => text.replaceAll(/"(quorum|redis:.*|shop:|c|x:)"/g, '" $1 "')],
      [
        "quoted numbers and booleans",
        (text) => text.replaceAll(/(?<=[ [])(\d[\d.]*|false)(?=[,\n])/g, '"$1"'),
      ],
      ["nested quotes", (text) => text.replace("shop:", "'shop:'").replace("quorum", '\\"quorum\\"')],
      ["empty strings", (text) => text.replace("{", '{ "owner": "", "maxTtlMs": " ",')],
    ])("a config file with %s gives the same options", (_, change) => {
      const clean = JSON.stringify(CLEAN, undefined, 2);
      expect(loadConfig({ file: saved(clean), env: {} })).toEqual(CLEAN);
      const text = change(clean);
      expect(text).not.toBe(clean);
      expect(loadConfig({ file: saved(text), env: {} })).toEqual(CLEAN);
    });

    test.each<[nodes: unknown]>([
      ["redis://a:1, redis://b:2"],
      [["redis://a:1 redis://b:2"]],
      ["[redis://a:1, redis://b:2]"],
    ])("splits the node list %j in a config file", (nodes) => {
      const file = saved(JSON.stringify({ mode: "quorum", nodes }));
      expect(loadConfig({ file, env: {} })).toMatchObject({ nodes: ["redis://a:1", "redis://b:2"] });
      const shards = saved(JSON.stringify({ mode: "quorum", shards: { " eu ": nodes } }));
      expect(loadConfig({ file: shards, env: {} })).toMatchObject({
        shards: { eu: ["redis://a:1", "redis://b:2"] },
      });
    });

    test("rejects an empty node address in a config file instead of shrinking the quorum", () => {
      const file = saved('{ "mode": "quorum", "nodes": ["redis://a:1", "", "redis://c:3"] }');
      expect(() => loadConfig({ file, env: {} })).toThrow(/nodes\[1\]: "": it is empty/);
    });

    test("rejects a number whose dot may be a thousands separator", () => {
      const file = saved('{ "mode": "memory", "waitMs": "5.000" }');
      expect(() => loadConfig({ file, env: {} })).toThrow(
        'waitMs must be a number of at least 0, got "5.000"',
      );
    });

    test("rejects a config file in a legacy code page", () => {
      const file = saved(Buffer.from(JSON_TEXT.replace("€", ""), "latin1"));
      expect(() => loadConfig({ file, env: {} })).toThrow(
        /it is not text in UTF-8 or UTF-16: save the file as UTF-8/,
      );
    });

    const SECRET = "hunter2";
    test.each([
      ["a missing comma", `{\n "password": "${SECRET}"\n "b": 1 }`, /line 3, column 2: comma expected/],
      ["two commas", `{ "password": "${SECRET}",, }`, /line 1, column 25: property name expected/],
      [
        "a missing comma after a comment",
        `{ // Ours.\n "password": "${SECRET}" 1 }`,
        /line 2, column 24: comma expected/,
      ],
      ["an unescaped quote", `{ "password": "${SECRET}"${SECRET}" }`, /with \\" for "/],
      [
        "an unescaped backslash",
        `{ "password": "${SECRET}\\x" }`,
        /column 15: invalid escape character.* \\\\ for \\/,
      ],
      [
        "single quotes",
        `{ 'password': '${SECRET}' }`,
        /column 3: invalid symbol.* in straight double quotes/,
      ],
      ["no quotes", `{ "password": ${SECRET} }`, /column 15: invalid symbol/],
      ["a missing bracket", `{ "nodes": ["${SECRET}" }`, /column 23: comma expected/],
      ["a missing closing brace", `{ "password": "${SECRET}"`, /close brace expected/],
      ["a missing colon", `{ "password" "${SECRET}" }`, /column 14: colon expected/],
      ["two objects", `{} { "password": "${SECRET}" }`, /column 4: end of file expected/],
      ["True", `{ "notify": True, "password": "${SECRET}" }`, /column 13: invalid symbol/],
      ["a leading zero", `{ "ttlMs": 010, "p": "${SECRET}" }`, /column 13: comma expected/],
      ["an empty file", "", /column 1: value expected/],
      ["YAML", `password: ${SECRET}`, /line 1, column 1: invalid symbol/],
      ["a bare string", `"${SECRET}"`, /must hold one JSON object, got a string/],
      [
        "a duplicate option",
        `{ "keyPrefix": "${SECRET}", "KeyPrefix": "b" }`,
        /has keyPrefix twice, in different/,
      ],
    ])("reports an error in a config file (%s) without quoting its content", (_, text, expected) => {
      const file = saved(text);
      const refused = (): unknown => loadConfig({ file, env: {} });
      expect(refused).toThrow(ConfigError);
      expect(refused).toThrow(expected);
      try {
        refused();
      } catch (error) {
        // With its cause and its properties, as a log has it.
        expect(inspect(error, { depth: 10, showHidden: true })).not.toContain(SECRET);
      }
    });
  });

  describe("environment variables", () => {
    const NODES = ["redis://a:1", "redis://b:2", "redis://c:3"];
    test.each([
      [NODES.join(",")],
      [NODES.join("\n")],
      [`${NODES.join("\r\n")}\r\n`],
      [NODES.join(" ")],
      [NODES.join(";")],
      [NODES.join(" ;\n ")],
      [`${NODES.join(",\n")},`],
      [`"${NODES.join(",")}"`],
      [`'${NODES.join(" ")}'`],
      [NODES.map((node) => `"${node}"`).join(", ")],
      [JSON.stringify(NODES)],
      [`[${NODES.join(", ")}]`],
      [NODES.map((node) => `- ${node}\n`).join("")],
      [`# Zones\n${NODES.join(" # a comment\n")}`],
      [NODES.join().replace("redis", "REDIS")],
      [MARK + NODES.join(",")],
    ])("parses the node list %j from HOLDFAST_NODES", (text) => {
      expect(loadConfig({ env: { HOLDFAST_MODE: "quorum", HOLDFAST_NODES: text } })).toMatchObject({
        nodes: NODES,
      });
    });

    test.each([
      ["eu=redis://a:1,redis://b:2;us=redis://c:3"],
      ["eu=redis://a:1 redis://b:2\nus=redis://c:3\n"],
      ["eu = redis://a:1;redis://b:2; us = redis://c:3;"],
      ['"eu=redis://a:1,redis://b:2 us=redis://c:3"'],
      ['eu="redis://a:1,redis://b:2"\r\nus="redis://c:3"\r\n'],
    ])("parses the shard list %j from HOLDFAST_SHARDS", (text) => {
      const shards = { eu: NODES.slice(0, 2), us: NODES.slice(2) };
      expect(loadConfig({ env: { HOLDFAST_MODE: "quorum", HOLDFAST_SHARDS: text } })).toMatchObject({
        shards,
      });
    });

    test("strips quotes and whitespace from variables", () => {
      const env = {
        HOLDFAST_MODE: '"memory"\r',
        HOLDFAST_TTL_MS: "'5000' ",
        HOLDFAST_NOTIFY: '"False"',
        HOLDFAST_OWNER: "worker 7\r\n",
      };
      const expected = { mode: "memory", ttlMs: 5_000, notify: false, owner: "worker 7" };
      expect(loadConfig({ env })).toEqual(expected);
    });

    test.each(["", " ", '""', "\r", '"" # the default'])(
      "treats the value %j as unset in any variable",
      (empty) => {
        const names = "CONFIG NODES SHARDS TTL_MS NOTIFY OWNER WAIT_REPLICAS RESTART_GUARD".split(" ");
        const env = Object.fromEntries(names.map((name) => [`HOLDFAST_${name}`, empty]));
        expect(loadConfig({ env: { ...env, HOLDFAST_MODE: "memory" } })).toEqual({ mode: "memory" });
      },
    );

    test.each([
      ['"shop:', /HOLDFAST_KEY_PREFIX must have no quote at one end only.*got "\\"shop:"/],
      ["shop: # the shop", /no comment/],
      ["# no prefix", /no comment/],
      ["${APP}:", /\$\{…\}/],
      ["shop-$STAGE:", /\$NAME/],
    ])("rejects the prefix variable %j, which shells and Docker read differently", (text, expected) => {
      const refused = () => loadConfig({ env: { HOLDFAST_MODE: "memory", HOLDFAST_KEY_PREFIX: text } });
      expect(refused).toThrow(ConfigError);
      expect(refused).toThrow(expected);
      const file = saved(JSON.stringify({ mode: "memory", keyPrefix: text }));
      expect(loadConfig({ file, env: {} })).toMatchObject({ keyPrefix: text });
    });

    test("never trims or unquotes a keyPrefix set in code", () => {
      expect(resolveOptions({ mode: "memory", keyPrefix: ' "app:" ' }).nodePrefixes).toEqual([' "app:" ']);
    });

    test("HOLDFAST_NODES replaces the shards in the config file", () => {
      const file = saved('{ "mode": "quorum", "shards": { "eu": ["redis://x:1"] } }');
      const options = loadConfig({ file, env: { HOLDFAST_NODES: NODES.join() } });
      expect(options).toEqual({ mode: "quorum", nodes: NODES });
    });
  });

  describe("env files", () => {
    const OPTIONS = {
      mode: "quorum",
      nodes: ["redis://a:1", "redis://b:2"],
      keyPrefix: "shop:",
      ttlMs: 5_000,
      notify: false,
    };
    const read = (command: string, ...args: string[]): Variables => {
      const { stdout, stderr } = spawnSync(command, args, {
        encoding: "utf8",
        env: { PATH: process.env["PATH"] },
      });
      expect(stderr).toBe("");
      return JSON.parse(stdout) as Variables;
    };
    const PRINT = "console.log(JSON.stringify(process.env))";
    const readers: Record<string, (file: string) => Variables> = {
      ...(onWindows === undefined && {
        "a shell": (file) => read("sh", "-c", `set -a; . "$0"; "$1" -e "$2"`, file, process.execPath, PRINT),
      }),
      Node: (file) => read(process.execPath, `--env-file=${file}`, "-e", PRINT),
      // Each line as it is, as `docker run --env-file` and `kubectl create configmap --from-env-file` take it.
      docker: (file) =>
        Object.fromEntries(
          readFileSync(file, "utf8")
            .split("\n")
            .filter(Boolean)
            .map((line) => line.split(/=(.*)/s)),
        ) as Variables,
    };
    const plain = [
      "HOLDFAST_MODE=quorum",
      "HOLDFAST_NODES=redis://a:1,redis://b:2",
      "HOLDFAST_KEY_PREFIX=shop:",
      "HOLDFAST_TTL_MS=5000",
      "HOLDFAST_NOTIFY=false",
    ];
    const quotedIn = (quote: string, space = "") =>
      plain.map((line) => line.replace(/=(.*)/, `=${quote}${space}$1${space}${quote}`));
    test.each<[string, string[]]>([
      ["no quotes", plain],
      ["quotes", quotedIn('"')],
      ["single quotes", quotedIn("'")],
      ["spaces in the quotes", quotedIn('"', " ")],
      ["doubled quoting", quotedIn("'").map((line) => line.replace("='", `="'`) + '"')],
      ["CRLF line endings", quotedIn('"').map((line) => `${line}\r`)],
      ["comments", quotedIn('"').map((line) => `${line} # a comment`)],
    ])("an env file with %s gives the same options in a shell, Node and Docker", (_, lines) => {
      const file = saved(`${lines.join("\n")}\n`);
      for (const [name, variablesOf] of Object.entries(readers))
        expect(loadConfig({ env: variablesOf(file) }), name).toEqual(OPTIONS);
    });
  });

  test("warns once about a harmless misspelt variable with a suggestion, and ignores unrelated HOLDFAST_ variables", async () => {
    await new Promise(setImmediate); // Warnings of earlier tests.
    const warnings: string[] = [];
    const record = ({ message }: Error) => warnings.push(message);
    process.on("warning", record);
    const misspelt = ["WAIT_MILLIS", "OWNR", "Notify"].map((name) => [`HOLDFAST_${name}`, "1"]);
    const others = "DEBUG KEY SERVICE_HOST PORT PORT_6379_TCP_ADDR REDIS_SERVICE_PORT".split(" ");
    const env = {
      HOLDFAST_MODE: "memory",
      HOLDFAST_WAIT: "",
      HOLDFAST_URL: "redis://:secret@a:1",
      ...Object.fromEntries([...misspelt, ...others.map((name) => [`HOLDFAST_${name}`, "1"])]),
    };
    loadConfig({ env });
    loadConfig({ env });
    await new Promise(setImmediate);
    process.off("warning", record);
    expect(
      warnings.map((text) => text.replace(/^the environment variable (\w+) .*(names|mean) /, "$1: ")),
    ).toEqual([
      expect.stringMatching(/^HOLDFAST_URL: are HOLDFAST_CONFIG, .*HOLDFAST_MODE, HOLDFAST_NODES, /),
      "HOLDFAST_WAIT_MILLIS: HOLDFAST_WAIT_MS?",
      "HOLDFAST_OWNR: HOLDFAST_OWNER?",
      "HOLDFAST_Notify: HOLDFAST_NOTIFY?",
    ]);
  });
});
