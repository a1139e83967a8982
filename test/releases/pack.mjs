// `node test/releases/pack.mjs VERSION [COMMIT]`: builds a release in a separate work tree, and packs it into
// test/releases/VERSION/. COMMIT defaults to the tag vVERSION. `--check` only compares the stored package with that build.

import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { parseArgs } from "node:util";

const here = fileURLToPath(new URL(".", import.meta.url));
/** Only the declarations of the laboratory are kept. The command line is recorded in cli.json instead. */
const LABORATORY = /^\.\/(sim|chaos)$/;

const { values, positionals } = parseArgs({
  options: { check: { type: "boolean", default: false } },
  allowPositionals: true,
});
const [version, commit = `v${version}`] = positionals;
if (version === undefined) throw new Error("which release? node test/releases/pack.mjs VERSION [COMMIT]");

const scratch = mkdtempSync(join(tmpdir(), "holdfast-pack-"));
try {
  const packed = await pack(commit, scratch);
  const kept = join(here, version, "build.tgz");
  if (values.check) compare(packed, kept);
  else {
    mkdirSync(join(here, version), { recursive: true });
    cpSync(packed, kept);
  }
} finally {
  rmSync(scratch, { recursive: true });
  run("git", ["worktree", "prune"], here);
}

/**
 * @param {string} released
 * @param {string} folder
 */
async function pack(released, folder) {
  const tree = join(folder, "tree");
  const stage = join(folder, "stage");
  run("git", ["worktree", "add", "--detach", tree, released], here);
  const manifest = JSON.parse(readFileSync(join(tree, "package.json"), "utf8"));
  // The compiler needs the types of the optional peers, which are among the test packages.
  const all = manifest.workspaces === undefined ? [] : ["--workspaces", "--include-workspace-root"];
  run("npm", ["ci", ...all, "--ignore-scripts", "--no-audit", "--no-fund"], tree);
  const dist = join(stage, "dist");
  // From 0.7.0 on, the module of Lua scripts is built, and the laboratory stands beside src/.
  const isBeside = existsSync(join(tree, "lab"));
  if (isBeside) run(process.execPath, ["scripts/lua.mjs"], tree);
  const output = ["--outDir", dist, "--declarationDir", dist, "--removeComments", "--stripInternal"];
  run(process.execPath, ["node_modules/typescript/bin/tsc", "-p", "tsconfig.build.json", ...output], tree);
  if (isBeside) moveSourcesUp(dist);
  const { scripts: _scripts, devDependencies: _dev, ...rest } = manifest;
  writeFileSync(join(stage, "package.json"), JSON.stringify({ ...rest, files: ["dist"] }));
  await passOn(tree, dist);
  dropUnreached(stage, manifest.exports);
  run("npm", ["pack", stage, "--pack-destination", folder], folder);
  const [file = ""] = readdirSync(folder).filter((name) => name.endsWith(".tgz"));
  return join(folder, file);
}

/**
 * Gives all releases one layout, with the library's modules at the top of dist/ and the laboratory in dist/lab.
 *
 * @param {string} dist
 */
function moveSourcesUp(dist) {
  for (const name of readdirSync(join(dist, "src"))) renameSync(join(dist, "src", name), join(dist, name));
  for (const name of readdirSync(join(dist, "lab"), { recursive: true, encoding: "utf8" })) {
    const file = join(dist, "lab", name);
    if (name.endsWith(".d.ts")) writeFileSync(file, readFileSync(file, "utf8").replaceAll("../src/", "../"));
  }
}

/**
 * Tests need the modules at their source paths, so entries at other paths become re-exports.
 *
 * @param {string} tree
 * @param {string} dist
 */
async function passOn(tree, dist) {
  const table = join(tree, "scripts", "entries.mjs");
  if (!existsSync(table)) return;
  /** @type {{ ENTRIES: Record<string, string> }} */
  const { ENTRIES } = await import(pathToFileURL(table).href);
  for (const [entry, path] of Object.entries(ENTRIES).filter(([name, from]) => name !== from)) {
    const source = path.replace("../lab/", "lab/");
    const from = JSON.stringify(`../${source}.js`);
    const hasDefault = /export default | as default\b/.test(readFileSync(join(dist, `${source}.js`), "utf8"));
    const code = `export * from ${from};\n${hasDefault ? `export { default } from ${from};\n` : ""}`;
    mkdirSync(join(dist, dirname(entry)), { recursive: true });
    for (const ending of [".js", ".d.ts"]) writeFileSync(join(dist, entry + ending), code);
  }
}

/**
 * @param {string} stage
 * @param {Record<string, string | { import: { default: string } }>} exports
 */
function dropUnreached(stage, exports) {
  const entries = Object.entries(exports).flatMap(([name, targets]) =>
    typeof targets === "string" ? [] : [{ name, file: join(stage, targets.import.default) }],
  );
  const code = entries.filter(({ name }) => !LABORATORY.test(name)).map(({ file }) => file);
  const types = entries.map(({ file }) => file.replace(/\.js$/, ".d.ts"));
  const kept = new Set([...reachedFrom(code, ".js"), ...reachedFrom(types, ".d.ts")]);
  const dist = join(stage, "dist");
  for (const name of readdirSync(dist, { recursive: true, encoding: "utf8" }))
    if (/\.\w+$/.test(name) && !kept.has(join(dist, name))) rmSync(join(dist, name));
}

/**
 * @param {readonly string[]} entries
 * @param {string} ending
 */
function reachedFrom(entries, ending) {
  const reached = new Set(entries);
  for (const file of reached)
    for (const [, path = ""] of readFileSync(file, "utf8").matchAll(
      /(?:from |import |import\()"(\.[^"]+)"/g,
    )) {
      const next = resolve(dirname(file), path.replace(/\.[jt]s$/, ending));
      if (existsSync(next)) reached.add(next);
    }
  return reached;
}

/**
 * Compares the unpacked files, since npm versions compress differently.
 *
 * @param {string} packed
 * @param {string} kept
 */
function compare(packed, kept) {
  const [own, others] = [packed, kept].map((file, index) => {
    const folder = join(scratch, `unpacked-${index}`);
    mkdirSync(folder);
    run("tar", ["-xzf", file, "-C", folder], scratch);
    return folder;
  });
  run("git", ["diff", "--no-index", "--stat", own ?? "", others ?? ""], scratch);
  console.log("the same files");
}

/**
 * @param {string} program
 * @param {readonly string[]} args
 * @param {string} cwd
 */
function run(program, args, cwd) {
  execFileSync(program, args, { cwd, stdio: ["ignore", "inherit", "inherit"] });
}
