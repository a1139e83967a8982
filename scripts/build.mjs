// `npm run build`: makes the package, src/, lab/ and cli/ → dist/.
//
// The code is in dist/commonjs, and the ESM files re-export it, so a process that loads both has one copy and one set of types.
// Modules are bundled into a few files, which load several times faster. They lie in lock/, cli/ and lab/ (parts.mjs), and ship as
// the bundler wrote them: without comments. Source maps would add a tenth to the package, so it has none.
// The build never runs that code, so it needs none of the optional peers.
//
// --if-needed skips an up-to-date build. npm runs it before packing, and when installing from git or from a clone.
// After `npm ci` in a clone it builds nothing.

import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, isAbsolute, join, posix } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { checkDeclared } from "./declared.mjs";
import { BIN, ENTRIES } from "./entries.mjs";
import { licensesOf } from "./licenses.mjs";
import { orSay, withPackages } from "./packages.mjs";
import { asciiLibrary, fileInPart, GROUPS } from "./parts.mjs";
import { programsIn, SHIPPED, withoutEnding } from "./sources.mjs";
import { bundleThread, THREAD, withThreadCode } from "./thread.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
/** TypeScript 7. The package named `typescript` is version 6, for the tools that need its API. */
const TSC = join(root, "node_modules", "@typescript", "native", "bin", "tsc");
/** The declarations of the sources, in a git-ignored folder. */
const TYPES = join(root, "build", "types");
const BUILT = join(root, "dist", "commonjs");
/** Written last, so its presence proves a complete build. */
const LAST = join(root, "dist", "cli", "main.js");

/** Matches the one relative import in the `bin`, which is copied without compiling. */
const COMMAND_IMPORT = /(?<=from ")\.[^"]*\.ts(?=")/;
/** The packages that are bundled. */
const BUNDLED = [
  // ES modules, which `require` cannot load in Jest.
  "leven",
  "string-width",
  "wrap-ansi",
  // Its CommonJS build hides its files from users' bundlers.
  "jsonc-parser",
  // It loads 20 files for the one function that we call, which took 7 ms of the 175 ms of a process with one lock.
  "uuid",
];

/** Matches the export list in an entry's declarations. */
const EXPORT_LIST = /(?<=^export \{ ).*(?= \})/gm;

/** A directive only works at the top of a file, and the bundler does not move it there. */
const DIRECTIVE = /^\/\/\/ <reference .*\n/gm;

const isNeeded =
  !process.argv.includes("--if-needed") || !(process.env["npm_command"] === "ci" || isUpToDate());
if (isNeeded && orSay(() => withPackages("build"))) await build();

function isUpToDate() {
  if (!existsSync(LAST)) return false;
  const files = [...SHIPPED, "scripts"].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  );
  const built = statSync(LAST).mtimeMs;
  return ["package.json", "tsconfig.json", "tsconfig.build.json", ...files].every(
    (file) => statSync(join(root, file)).mtimeMs <= built,
  );
}

async function build() {
  await import("./lua.mjs");
  rmSync(join(root, "dist"), { recursive: true, force: true });
  const thread = await bundleThread(root);
  const chunks = await writeCode(thread.code);
  checkDeclared(chunks);
  declare();
  await writeTypes();
  writeFileSync(join(BUILT, "package.json"), '{ "type": "commonjs" }\n');
  writeFileSync(join(root, "dist", "LICENSES.txt"), licensesOf([...chunks, thread]));
  for (const chunk of chunks)
    if (chunk.type === "chunk" && chunk.isEntry && chunk.name in ENTRIES) passOn(chunk.name, chunk.exports);
  writeCommand();
}

/** @param {string} thread the code of the thread */
async function writeCode(thread) {
  const { bundle, copyCFiles } = await import("./bundle.mjs");
  copyCFiles(BUILT);
  const started = SHIPPED.flatMap(programsIn)
    .map(withoutEnding)
    .filter((file) => file !== BIN && file !== THREAD);
  const alone = Object.fromEntries([command(), ...started].map((file) => [file, file]));
  const comments = { legal: false, annotation: false, jsdoc: false };
  return bundle({
    root,
    entries: {
      ...Object.fromEntries(Object.entries(ENTRIES).map(([entry, source]) => [entry, `src/${source}`])),
      ...alone,
    },
    packages: BUNDLED,
    output: {
      dir: BUILT,
      format: "cjs",
      exports: "named",
      comments,
    },
    groups: GROUPS,
    plugins: [withThreadCode(thread), asciiLibrary],
    sharedFile: fileInPart,
  });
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
  editTypes(TYPES, (text) => text.replace(/^((?:\/\/\/.*\n)*)\/\*\*[^]*?\*\/\s*(?=import )/, "$1"));
}

/**
 * @param {string} folder
 * @param {(text: string) => string} change
 */
function editTypes(folder, change) {
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    const file = join(folder, name);
    if (name.endsWith(".d.ts")) writeFileSync(file, change(readFileSync(file, "utf8")));
  }
}

async function writeTypes() {
  const [{ rollup }, { dts }] = await Promise.all([import("rollup"), import("rollup-plugin-dts")]);
  const input = Object.fromEntries(
    Object.entries(ENTRIES).map(([entry, source]) => [entry, join(TYPES, "src", `${source}.d.ts`)]),
  );
  const isPackage = (/** @type {string} */ id) => !id.startsWith(".") && !isAbsolute(id);
  // Ignores warnings about types that an entry uses without exporting: they are private on purpose.
  const bundle = await rollup({ input, external: isPackage, plugins: [dts()], logLevel: "silent" });
  const { output } = await bundle.write({
    dir: BUILT,
    format: "es",
    entryFileNames: "[name].d.ts",
    chunkFileNames: (chunk) => `types/${chunk.name.replace(/\.d$/, "")}.d.ts`,
  });
  checkDeclared(output);
  editTypes(BUILT, (text) => [...new Set(text.match(DIRECTIVE))].join("") + text.replace(DIRECTIVE, ""));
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
 * @param {readonly string[]} names what the entry exports at run time
 */
function passOn(entry, names) {
  const file = join(root, "dist", entry);
  const up = entry.includes("/") ? ".." : ".";
  const source = JSON.stringify(`${up}/commonjs/${entry}.js`);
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

function binSource() {
  return readFileSync(join(root, `${BIN}.ts`), "utf8");
}

/** The module that the `bin` imports. */
function command() {
  const [imported] = COMMAND_IMPORT.exec(binSource()) ?? [];
  if (imported === undefined) throw new Error(`${BIN}.ts must import the command`);
  return withoutEnding(posix.join(posix.dirname(BIN), imported));
}

function writeCommand() {
  made(dirname(LAST));
  writeFileSync(LAST, binSource().replace(COMMAND_IMPORT, `../commonjs/${command()}.js`));
  chmodSync(LAST, 0o755);
}

/** @param {string} folder */
function made(folder) {
  mkdirSync(folder, { recursive: true });
  return folder;
}
