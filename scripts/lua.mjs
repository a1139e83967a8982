// Assembles the Lua scripts into one TypeScript module beside their folder. Git ignores that module, so every build and check
// runs this first. A file that no other includes is a script:
// lower-fences.lua becomes LOWER_FENCES_SCRIPT.
//
// `-- include FILE` inserts that file, names in capitals become their values from constants.ts, and comments and indentation
// are removed. A file may use only the names that it declares or includes, so no variable is shared unseen.
//
// --changed prints the module instead, with the files replaced that its input has as JSON. Mutants use that.

import { readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import process from "node:process";
import { json } from "node:stream/consumers";
import { fileURLToPath, pathToFileURL } from "node:url";

import luaparse from "luaparse";

import { bundle, update } from "./bundle.mjs";
import { LUA_PACKAGE } from "./licenses.mjs";
import { filesIn, withoutEnding } from "./sources.mjs";

/** @import { Node } from "luaparse" */

const root = fileURLToPath(new URL("..", import.meta.url));
const FOLDER = posix.dirname(filesIn("src", ".lua")[0] ?? "");
const HEADER = "The scripts that run on a Redis node. `npm run lua` makes this file from those in lua/.";
const TARGET = posix.join(FOLDER, "../scripts.ts");
const CONSTANTS = moduleSaying("`npm run lua` inlines their values");
const INCLUDE = /^( *)-- include (\S+)\n/gm;
/** The globals that scripts may use. */
const GLOBALS = new Set(
  "ARGV KEYS ipairs math pairs redis string table tonumber tostring type unpack".split(" "),
);
/** The only names that a file may use without declaring or including them: vote.lua gives them to its modules. */
const SHARED = new Set(["load_module", "values"]);

const isChanged = process.argv[1] === fileURLToPath(import.meta.url) && process.argv[2] === "--changed";
const changed = isChanged ? /** @type {Record<string, string>} */ (await json(process.stdin)) : {};
const constants = await constantsOf(withoutEnding(CONSTANTS));
const files = readdirSync(join(root, FOLDER))
  .filter((file) => file.endsWith(".lua"))
  .sort();
for (const file of files) checkNames(file);
const includes = files.flatMap((file) => [...sourceOf(file).matchAll(INCLUDE)].map((match) => match[2]));
const scripts = files
  .filter((file) => !includes.includes(file))
  .map((file) => {
    const name = file.replace(".lua", "-script").replaceAll("-", "_").toUpperCase();
    const escaped = assembled(file).replaceAll(/[\\`]|\$\{/g, "\\$&");
    return `\n/** See lua/${file}. */\nexport const ${name}: string = \`\n${escaped}\`;\n`;
  });
const text = `/** ${HEADER} */\n${scripts.join("")}`;

if (isChanged) process.stdout.write(text);
else update(join(root, TARGET), text);

// The new core's one script. It has no includes and no constants.
const tableScript = filesIn("next", ".lua")
  .sort()
  .map((file) => readFileSync(join(root, file), "utf8"))
  .join("")
  .replaceAll(/--\[\[[^]*?\]\]|^ *--.*|^ +/gm, "")
  .replaceAll(/\n+/g, "\n");
update(
  join(root, "next/table/script.ts"),
  `/** \`npm run lua\` makes this file from those in lua/. */\nexport const LUA: string = ${JSON.stringify(tableScript)};\n`,
);

// The simulation's interpreter. As a module, it reaches every place that its code does, such as a user's bundle.
const binary = readFileSync(join(root, "node_modules", LUA_PACKAGE, "dist/liblua5.1.wasm")).toString(
  "base64",
);
update(
  join(root, "lab/sim/redis/lua-binary.ts"),
  `/** Lua 5.1 for WebAssembly, in base64. \`npm run lua\` copies it from ${LUA_PACKAGE}. */\nexport const LUA_BINARY: string =\n  "${binary}";\n`,
);

/**
 * The one module of src/ whose header has this sentence.
 *
 * @param {string} sentence
 */
function moduleSaying(sentence) {
  const [file, ...more] = filesIn("src", ".ts").filter((each) =>
    readFileSync(join(root, each), "utf8").includes(sentence),
  );
  if (file === undefined || more.length > 0)
    throw new Error(`exactly one file of src/ must say: ${sentence}`);
  return file;
}

/** @param {string} file */
function sourceOf(file) {
  return changed[file] ?? readFileSync(join(root, FOLDER, file), "utf8");
}

/**
 * Throws if a file depends on a variable of the file that includes it.
 *
 * @param {string} file
 */
function checkNames(file) {
  const unknown = read(withIncludes(file)).unknown.filter((name) => !SHARED.has(name));
  if (unknown.length > 0) throw new Error(`${FOLDER}/${file} does not declare ${unknown.join(", ")}`);
}

/** @param {string} module */
async function constantsOf(module) {
  await bundle({
    root,
    entries: { constants: module },
    output: { dir: join(root, "build/lua"), format: "esm" },
  });
  /** @type {Record<string, unknown>} */
  const found = await import(pathToFileURL(join(root, "build/lua/constants.js")).href);
  return found;
}

/** @param {string} file */
function assembled(file) {
  const source = withIncludes(file);
  const { comments, constant, complaints, unknown } = read(source);
  for (const name of unknown) complaints.push(`${name} is neither a local variable nor a constant`);
  if (complaints.length > 0) throw new Error([`${FOLDER}/${file}:`, ...complaints].join("\n  "));
  let written = "";
  let at = 0;
  for (const { from, to, text: value } of [...comments, ...constant].sort(
    (a, b) => a.from - b.from || b.to - a.to,
  )) {
    if (from < at) continue;
    written += source.slice(at, from) + value;
    at = to;
  }
  return withoutIndentation(written + source.slice(at));
}

/**
 * @param {string} file
 * @returns {string}
 */
function withIncludes(file) {
  return sourceOf(file).replaceAll(INCLUDE, (_, indent, included) =>
    withIncludes(included).replaceAll(/^(?=.)/gm, indent),
  );
}

/**
 * Locates comments, constants, unknown names and other errors.
 *
 * @param {string} source
 */
function read(source) {
  /** @type {string[]} */
  const complaints = [];
  /** @type {Map<string, number>[]} */
  const scopes = [];
  /** @type {Node[]} */
  const nodes = [];
  const chunk = luaparse.parse(source, {
    luaVersion: "5.1",
    ranges: true,
    scope: true,
    onCreateScope: () => scopes.push(new Map()),
    onDestroyScope: () => {
      for (const [name, uses] of scopes.pop() ?? [])
        if (uses === 0 && !name.startsWith("_")) complaints.push(`nothing uses ${name}`);
    },
    onLocalDeclaration: (name) => scopes.at(-1)?.set(/** @type {any} */ (name), 0),
    onCreateNode: (node) => {
      nodes.push(node);
      if (node.type !== "Identifier") return;
      const scope = scopes.findLast((each) => each.has(node.name));
      scope?.set(node.name, (scope.get(node.name) ?? 0) + 1);
    },
  });
  /** @type {Map<Node, string | number>} */
  const values = new Map();
  /** @type {Set<string>} */
  const unknown = new Set();
  for (const node of nodes) {
    const value = valueOf(node, values);
    if (value !== undefined) values.set(node, value);
    else if (isGlobal(node) && !GLOBALS.has(node.name) && typeof constants[node.name] !== "object")
      unknown.add(node.name);
  }
  for (const place of divisionsOf(nodes)) complaints.push(`${place} is not an argument of math.floor`);
  const constant = [...values].map(([node, value]) => ({
    ...rangeOf(node),
    text: typeof value === "string" ? `'${value}'` : String(value),
  }));
  return {
    complaints,
    unknown: [...unknown],
    constant,
    comments: (chunk.comments ?? []).map((node) => ({ ...rangeOf(node), text: "" })),
  };
}

/**
 * Every quotient must be floored: in Lua 5.4, which Dragonfly runs, 4 / 2 prints as `2.0`.
 *
 * @param {readonly Node[]} nodes
 */
function divisionsOf(nodes) {
  const floored = new Set(
    nodes.flatMap((node) =>
      node.type === "CallExpression" &&
      node.base.type === "MemberExpression" &&
      node.base.identifier.name === "floor"
        ? node.arguments
        : [],
    ),
  );
  return nodes.flatMap((node) =>
    node.type === "BinaryExpression" && node.operator === "/" && !floored.has(node)
      ? [`the division at character ${rangeOf(node).from}`]
      : [],
  );
}

/**
 * The value of an expression of constants.
 *
 * @param {Node} node
 * @param {ReadonlyMap<Node, string | number>} values of the nodes in it
 */
function valueOf(node, values) {
  if (node.type === "StringLiteral") return node.raw.slice(1, -1);
  if (isGlobal(node)) return plain(constants[node.name]);
  if (node.type === "MemberExpression" && isGlobal(node.base))
    return plain(/** @type {any} */ (constants[node.base.name])?.[node.identifier.name]);
  if (node.type !== "BinaryExpression" || node.operator !== "..") return undefined;
  const [left, right] = [values.get(node.left), values.get(node.right)];
  return left === undefined || right === undefined ? undefined : `${left}${right}`;
}

/** @param {unknown} value */
function plain(value) {
  return typeof value === "string" || typeof value === "number" ? value : undefined;
}

/**
 * @param {Node} node
 * @returns {node is Node & { type: "Identifier" }}
 */
function isGlobal(node) {
  return node.type === "Identifier" && /** @type {any} */ (node).isLocal === false;
}

/** @param {object} node */
function rangeOf(node) {
  const [from, to] = /** @type {{ range: [number, number] }} */ (node).range;
  return { from, to };
}

/** @param {string} lua */
function withoutIndentation(lua) {
  const lines = lua.split("\n").map((line) => line.trim());
  return `${lines.filter((line) => line !== "").join("\n")}\n`;
}
