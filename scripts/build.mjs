// `npm run build`: makes the package, src/ → dist/.
//
// The code is in dist/commonjs, and the ESM files re-export it, so a process that loads both has one copy and one set of types.
// Modules are bundled into a few files, which load several times faster. Comments are dropped; names stay for stack traces.
//
// --if-needed skips an up-to-date build. npm runs it before packing, and when installing from git or from a clone.
// After `npm ci` in a clone it builds nothing.

import { spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, sep } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { ENTRIES } from "./entries.mjs";
import { orSay, withPackages } from "./packages.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const TSC = join(root, "node_modules", "typescript", "bin", "tsc");
const SOURCES = join(root, "src");
/** The declarations of src/, in a git-ignored folder. */
const TYPES = join(root, "build", "types");
const BUILT = join(root, "dist", "commonjs");
/** Written last, so its presence proves a complete build. */
const LAST = join(root, "dist", "cli", "main.js");

/** Programs that other modules spawn by path. */
const STARTED = [
  "cli/watchdog-process",
  "lab/chaos/client/main",
  "lab/chaos/compare/adapter",
  "lab/demo/client",
  "lab/sim/worker",
];
/** Imported by dist/cli/main.js. */
const COMMAND = "cli/holdfast";
/** This dependency is bundled in its own file, with its licence. */
const BUNDLED = "strip-json-comments";
const CLOCK_SHIM = "lab/chaos/servers/clockshim.c";

/** This chunk loads lazily, like ioredis, with the first locker that has nodes. */
const LATE = "servers";

/**
 * Chunks by path in src/; the first match wins, and the bundler places the rest. A chunk loads as a whole, so each groups modules
 * that are needed together.
 */
const SHARED = {
  ground:
    /^(?:text|assert|errors|callbacks|events|variables|clock\/(?!virtual-clock).*|options\/suggestion|locker\/stop-requests)$/,
  [LATE]: /^(?:cluster|fleet|redis(?!\/redis-url|\/limit))\/|^node\/(?:scripts|script-codec)$/,
  lock: /^(?!index$|lab\/|cli\/|clients\/|plugins\/|redlock\/|testing\/|observe\/(?!log$))/,
  people:
    /^(?:lab\/(?:usage|make-folder|chaos\/machine\/.*|sim\/(?:prng|semaphores)|history\/fenced-store|chaos\/client\/resource)|cli\/(?:exit|layout))$/,
  reading:
    /^cli\/(?:flags|lock-rows|masters|fleet-view|node-client|part-of-fleet|server-report|fleet-reader|node-reader|fence-feed|fleet-watch|force-release|trial|verdict|waiting|wait-queue|list|inspect)$/,
  simulation:
    /^lab\/(?:history\/.*|sim\/(?:adapter|channels|network|process|scripts|server|simulation|summary))$/,
  machine: /^lab\/chaos\/(?:servers\/(?:connected|node-clock|redis-binary|server-node|cluster)|network\/.*)$/,
};

const EXPORTED =
  /^Object\.defineProperty\(exports, "([\w$]+)", \{\s*enumerable: true,\s*get: function\(\) \{\s*return ([\w$.]+);\s*\}\s*\}\);\n/gm;

/** Matches the export list in an entry's declarations. */
const EXPORT_LIST = /(?<=^export \{ ).*(?= \})/gm;
const INDENT = /^\t+/gm;
/** A space next to punctuation that cannot merge with its neighbour into another token. */
const PADDING = / (?=[=?:{}(|&"`[*<>]|!=)|(?<=\w) (?=[+-] )|(?<=[=?:{}),;|&>]) |(?<= [*<+-]) (?=\w)/g;
/** The bundler's comment before each module. */
const MODULE_NAME = /^\/\/ (?:src|node_modules)\/.*\n/gm;

/** A directive only works at the top of a file, and the bundler does not move it there. */
const DIRECTIVE = /^\/\/\/ <reference .*\n/gm;

const isNeeded =
  !process.argv.includes("--if-needed") || !(process.env["npm_command"] === "ci" || isUpToDate());
if (isNeeded && orSay(() => withPackages("build"))) await build();

function isUpToDate() {
  if (!existsSync(LAST)) return false;
  const files = ["src", "scripts"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  );
  const built = statSync(LAST).mtimeMs;
  return ["package.json", "tsconfig.json", "tsconfig.build.json", ...files].every(
    (file) => statSync(join(root, file)).mtimeMs <= built,
  );
}

async function build() {
  rmSync(join(root, "dist"), { recursive: true, force: true });
  await writeCode();
  declare();
  await writeTypes();
  writeFileSync(join(BUILT, "package.json"), '{ "type": "commonjs" }\n');
  copyFileSync(join(root, "src", CLOCK_SHIM), join(made(dirname(join(BUILT, CLOCK_SHIM))), "clockshim.c"));
  copyFileSync(join(root, "node_modules", BUNDLED, "license"), join(BUILT, "shared", `${BUNDLED}.license`));
  for (const entry of Object.keys(ENTRIES)) passOn(entry);
  writeCommand();
}

async function writeCode() {
  const { bundle } = await import("./bundle.mjs");
  const alone = Object.fromEntries([COMMAND, ...STARTED].map((file) => [file, file]));
  const comments = { legal: false, annotation: false, jsdoc: false };
  await bundle({
    root: SOURCES,
    entries: { ...ENTRIES, ...alone },
    packages: [BUNDLED],
    output: { dir: BUILT, format: "cjs", exports: "named", comments, codeSplitting: splitting() },
  });
  const { parseAst } = await import("rolldown/parseAst");
  // Shortens the bundler's long and frequent names for other chunks.
  const short = (/** @type {string} */ code) =>
    code.replaceAll(MODULE_NAME, "").replaceAll(/\brequire_(\w+)\b/g, "$1_");
  edit(BUILT, ".js", (code) => stripped(late(short(code)), INDENT, parseAst));
  edit(join(BUILT, "shared"), ".js", (code) => stripped(exportedTogether(code), PADDING, parseAst));
}

/**
 * Merges the bundler's six-line export statements into one, which saves 20 KB. Entries keep theirs, so that tools can detect the
 * exports.
 *
 * @param {string} code
 */
function exportedTogether(code) {
  /** @type {string[]} */
  const getters = [];
  const rest = code.replaceAll(EXPORTED, (_, name, value) => {
    getters.push(`get ${name}() { return ${value}; }`);
    return "";
  });
  if (getters.length === 0) return code;
  return `${rest}Object.defineProperties(exports, Object.getOwnPropertyDescriptors({\n${getters.join(",\n")}\n}));\n`;
}

/** @param {string} code */
function late(code) {
  const [line, name = "", path = ""] =
    new RegExp(String.raw`^const (\w+) = require\("([^"]*/${LATE}\.js)"\);$`, "m").exec(code) ?? [];
  if (line === undefined) return code;
  const used = code.replace(line, "").replaceAll(new RegExp(`\\b${name}\\.(\\w+)`, "g"), `(${name}().$1)`);
  return `let ${name}_;\nconst ${name} = () => (${name}_ ??= require("${path}"));\n${used}`;
}

/**
 * Removes white space outside literals: 10 % of the package. Line numbers and names are kept for stack traces.
 *
 * @param {string} code
 * @param {RegExp} space
 * @param {(code: string) => unknown} parse
 */
function stripped(code, space, parse) {
  const isText = new Uint8Array(code.length);
  /** @param {unknown} node */
  const visit = (node) => {
    if (typeof node !== "object" || node === null) return;
    const { type, start, end } = /** @type {{ type?: string, start: number, end: number }} */ (node);
    if (type === "TemplateElement" || type === "Literal") isText.fill(1, start, end);
    Object.values(node).forEach(visit);
  };
  visit(parse(code));
  return code.replaceAll(space, (found, /** @type {number} */ index) => (isText[index] ? found : ""));
}

function splitting() {
  /** @param {RegExp} modules */
  const has = (modules) => (/** @type {string} */ id) =>
    id.startsWith(SOURCES) && modules.test(relative(SOURCES, id).split(sep).join("/").replace(/\.ts$/, ""));
  const groups = Object.entries(SHARED).map(([name, modules], index) => ({
    name,
    test: has(modules),
    priority: 100 - index,
  }));
  const bundled = { name: BUNDLED, test: (/** @type {string} */ id) => id.includes(BUNDLED), priority: 100 };
  return { includeDependenciesRecursively: false, groups: [bundled, ...groups] };
}

/** Types are checked by `npm run typecheck`. */
function declare() {
  rmSync(TYPES, { recursive: true, force: true });
  const options = ["--noCheck", "--emitDeclarationOnly", "--stripInternal", "--outDir", TYPES];
  const { status } = spawnSync(process.execPath, [TSC, "-p", "tsconfig.build.json", ...options], {
    cwd: root,
    stdio: "inherit",
  });
  if (status !== 0) process.exit(status ?? 1);
  // Drops each file's header comment: in a bundle, editors would attach it to the first type.
  edit(TYPES, ".d.ts", (text) => text.replace(/^((?:\/\/\/.*\n)*)\/\*\*[^]*?\*\/\s*(?=import )/, "$1"));
}

/**
 * @param {string} folder
 * @param {string} ending of the files' names
 * @param {(text: string) => string} change
 */
function edit(folder, ending, change) {
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    const file = join(folder, name);
    if (name.endsWith(ending)) writeFileSync(file, change(readFileSync(file, "utf8")));
  }
}

async function writeTypes() {
  const [{ rollup }, { dts }] = await Promise.all([import("rollup"), import("rollup-plugin-dts")]);
  const input = Object.fromEntries(
    Object.entries(ENTRIES).map(([entry, source]) => [entry, join(TYPES, `${source}.d.ts`)]),
  );
  // Ignores warnings about types that an entry uses without exporting: they are private on purpose.
  const bundle = await rollup({ input, external: /^[^./]/, plugins: [dts()], logLevel: "silent" });
  await bundle.write({
    dir: BUILT,
    format: "es",
    entryFileNames: "[name].d.ts",
    chunkFileNames: (chunk) => `shared/${chunk.name.replace(/\.d$/, "")}.d.ts`,
  });
  edit(BUILT, ".d.ts", (text) => {
    const code = [...new Set(text.match(DIRECTIVE))].join("") + text.replace(DIRECTIVE, "");
    // Tabs take fewer bytes than spaces.
    return code.replaceAll(/^(?: {4})+/gm, (spaces) => "\t".repeat(spaces.length / 4));
  });
}

/**
 * Restores type-only exports, which the bundler drops. Using such a class as a value must not compile.
 *
 * @param {string} list
 * @param {readonly string[]} values the names that the entry has at run time
 */
function typed(list, values) {
  const isValue = (/** @type {string} */ name) => values.includes(name.replace(/^.* as /, ""));
  return list
    .split(", ")
    .map((name) => (isValue(name) ? name : `type ${name}`))
    .join(", ");
}

/**
 * Writes the ESM entry, which re-exports the CommonJS one. Node exposes a CommonJS default export as a property.
 *
 * @param {string} entry
 */
function passOn(entry) {
  const file = join(root, "dist", entry);
  const up = entry.includes("/") ? ".." : ".";
  const source = JSON.stringify(`${up}/commonjs/${entry}.js`);
  const names = Object.keys(createRequire(import.meta.url)(join(BUILT, `${entry}.js`)));
  const code = names.map((name) =>
    name === "default" ? "export default built.default;" : `export const ${name} = built.${name};`,
  );
  made(dirname(file));
  writeFileSync(`${file}.js`, [`import built from ${source};`, ...code, ""].join("\n"));
  const types = readFileSync(join(BUILT, `${entry}.d.ts`), "utf8");
  writeFileSync(
    join(BUILT, `${entry}.d.ts`),
    types.replaceAll(EXPORT_LIST, (list) => typed(list, names)),
  );
  const [, main] = /\b(\w+) as default\b/.exec(types) ?? [];
  const rest = main === undefined ? "" : `export { ${main} as default } from ${source};\n`;
  writeFileSync(`${file}.d.ts`, `export * from ${source};\n${rest}`);
}

function writeCommand() {
  const source = readFileSync(join(SOURCES, "cli", "main.ts"), "utf8");
  made(dirname(LAST));
  writeFileSync(LAST, source.replace("./holdfast.ts", `../commonjs/${COMMAND}.js`));
  chmodSync(LAST, 0o755);
}

/** @param {string} folder */
function made(folder) {
  mkdirSync(folder, { recursive: true });
  return folder;
}
