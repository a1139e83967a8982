// Checks the relative imports of src/: each points to a lower layer, and the kernel imports only itself.
// .oxlintrc.json says which packages may be imported where.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, posix, relative, resolve, sep } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { kernelFiles } from "./kernel.mjs";

/**
 * The layers, lowest first. A module is a folder ("quorum/") or one file of src/ itself. It may import itself and the modules
 * of lower layers, but no other module of its own layer.
 *
 * @type {{ modules: string[] }[]}
 */
const LAYERS = [
  /* 0 */ { modules: ["assert.ts", "callbacks.ts", "text.ts", "variables.ts"] },
  /* 1 */ { modules: ["errors.ts"] },
  /* 2 */ { modules: ["clock/", "events.ts"] },
  /* 3 */ { modules: ["node/", "observe/"] },
  /* 4 */ { modules: ["protocol/", "redis/"] },
  /* 5 */ { modules: ["quorum/", "single/", "fleet/", "lease/"] },
  /* 6 */ { modules: ["options/", "cluster/"] },
  /* 7 */ { modules: ["acquire/"] },
  /* 8 */ { modules: ["locker/"] },
  /* 9 */ { modules: ["index.ts", "clients/", "plugins/", "redlock/", "testing/"] },
  /* 10 */ { modules: ["lab/"] },
  /* 11 */ { modules: ["cli/"] },
];

/** The laboratory has layers of its own, lowest first. */
const LAB = [
  { modules: ["history/", "make-folder.ts", "usage.ts"] },
  { modules: ["sim/"] },
  { modules: ["chaos/"] },
  { modules: ["demo/"] },
];

/** These files may contain only types. */
const TYPES_ONLY = ["protocol/contract.ts", "protocol/context.ts"];

main();

function main() {
  const repository = process.argv[2] ?? resolve(dirname(fileURLToPath(import.meta.url)), "..");
  const root = resolve(repository, "src");
  const files = kernelFiles(repository);
  const lines = [...violations(root), ...kernelViolations(root, files)];
  for (const line of lines) console.error(line);
  if (lines.length > 0) {
    console.error(`\nimport directions: ${lines.length} ${lines.length === 1 ? "violation" : "violations"}`);
    process.exitCode = 1;
  } else {
    console.log("import directions: every import of src points downwards");
    console.log("kernel: imports only itself");
  }
}

/**
 * @param {string} root folder of the sources
 * @param {string[]} files
 */
function kernelViolations(root, files) {
  const found = files.length === 0 ? ["docs/audit.md: lists no kernel file"] : [];
  for (const file of files) {
    if (!existsSync(resolve(root, file))) {
      found.push(`docs/audit.md: lists src/${file}, which does not exist`);
      continue;
    }
    const source = readFileSync(resolve(root, file), "utf8");
    for (const { specifier, line } of file.endsWith(".lua") ? includes(source) : relativeImports(source))
      if (!files.includes(posix.join(posix.dirname(file), specifier)))
        found.push(
          `src/${file}:${line}: must not import "${specifier}": it is outside the kernel (docs/audit.md)`,
        );
  }
  return found;
}

/** @param {string} lua */
function includes(lua) {
  return lua.split("\n").flatMap((text, index) => {
    const [, specifier] = /^\s*-- include (\S+)/.exec(text) ?? [];
    return specifier === undefined ? [] : [{ specifier, line: index + 1 }];
  });
}

/**
 * Where a file of src lives.
 *
 * @param {string} file path inside src, with "/"
 * @param {{ modules: string[] }[]} layers
 * @returns {{ module: string, level: number } | undefined}
 */
function locate(file, layers = LAYERS) {
  const module = file.includes("/") ? `${file.slice(0, file.indexOf("/"))}/` : file;
  const level = layers.findIndex(({ modules }) => modules.includes(module));
  return level === -1 ? undefined : { module, level };
}

/**
 * Why `from` may not import `to` (both paths inside src), or undefined where it may.
 *
 * @param {string} from
 * @param {string} to
 * @param {{ modules: string[] }[]} layers
 * @returns {string | undefined}
 */
function objection(from, to, layers = LAYERS) {
  if (to.startsWith("../")) return "it lies outside src";
  const inLab = layers === LAYERS && from.startsWith("lab/") && to.startsWith("lab/");
  if (inLab) return objection(from.slice(4), to.slice(4), LAB);
  const here = locate(from, layers);
  const there = locate(to, layers);
  if (here === undefined) return undefined; // said once for the whole file
  if (there === undefined) return "it has no place in the table of scripts/import-directions.mjs";
  if (here.module === there.module || there.level < here.level) return undefined;
  if (there.level > here.level) {
    return `${there.module} (layer ${there.level}) lies above ${here.module} (layer ${here.level})`;
  }
  return `${here.module} and ${there.module} are both on layer ${here.level}`;
}

/**
 * The relative specifiers a source names, with the line of each: static and dynamic imports, re-exports,
 * and `import("./x.ts").T` in types.
 *
 * @param {string} source
 * @returns {{ specifier: string, line: number }[]}
 */
function relativeImports(source) {
  const code = withoutComments(source);
  const found = [];
  for (const match of code.matchAll(/\b(?:from|import)\s*\(?\s*(["'`])(\.{1,2}\/[^"'`\n]*)\1/g)) {
    found.push({ specifier: match[2] ?? "", line: code.slice(0, match.index).split("\n").length });
  }
  return found;
}

/**
 * Blanks comments and keeps line breaks, so that lines still count; strings are stepped over whole.
 *
 * @param {string} source
 * @returns {string}
 */
function withoutComments(source) {
  const tokens = /"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`|\/\/[^\n]*|\/\*[\s\S]*?\*\//g;
  return source.replace(tokens, (token) => (token.startsWith("/") ? token.replace(/[^\n]/g, " ") : token));
}

/**
 * One line for each violation.
 *
 * @param {string} root folder of the sources
 * @returns {string[]}
 */
function violations(root) {
  const lines = [];
  for (const file of sourcesIn(root)) {
    const source = readFileSync(resolve(root, file), "utf8");
    if (locate(file) === undefined) {
      lines.push(`src/${file}: has no place in the table of scripts/import-directions.mjs`);
    }
    if (TYPES_ONLY.includes(file)) {
      const runs = withoutComments(source).search(
        /^(?:export\s+)?(?:default|const|let|var|async|function|class)\b/m,
      );
      if (runs !== -1)
        lines.push(`src/${file}:${source.slice(0, runs).split("\n").length}: holds types only`);
    }
    for (const { specifier, line } of relativeImports(source)) {
      const why = objection(file, posix.normalize(posix.join(posix.dirname(file), specifier)));
      if (why !== undefined) lines.push(`src/${file}:${line}: must not import "${specifier}": ${why}`);
    }
  }
  return lines;
}

/**
 * @param {string} root
 * @returns {string[]} paths inside root, with "/", sorted
 */
function sourcesIn(root) {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(".ts"))
    .map((entry) => relative(root, resolve(entry.parentPath, entry.name)).split(sep).join("/"))
    .sort();
}
