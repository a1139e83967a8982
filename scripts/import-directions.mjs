// Checks the relative imports of src/: each points to a lower layer, and the kernel imports only itself.
// .oxlintrc.json says which packages may be imported where.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, posix, relative, resolve, sep } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { KERNEL_LINES_MAX, kernelFiles } from "./kernel.mjs";

/**
 * The house, from the ground up. A room is a folder ("quorum/") or one file of src/ itself. A room may import itself and
 * every room of the layers below; the rooms of one layer do not know each other.
 *
 * @type {{ rooms: string[] }[]}
 */
const LAYERS = [
  /* 0 */ { rooms: ["assert.ts", "callbacks.ts", "text.ts", "variables.ts"] },
  /* 1 */ { rooms: ["errors.ts"] },
  /* 2 */ { rooms: ["clock/", "events.ts"] },
  /* 3 */ { rooms: ["node/", "observe/"] },
  /* 4 */ { rooms: ["protocol/", "redis/"] },
  /* 5 */ { rooms: ["quorum/", "single/", "fleet/", "lease/"] },
  /* 6 */ { rooms: ["options/", "cluster/"] },
  /* 7 */ { rooms: ["acquire/"] },
  /* 8 */ { rooms: ["locker/"] },
  /* 9 */ { rooms: ["index.ts", "clients/", "plugins/", "redlock/", "testing/"] },
  /* 10 */ { rooms: ["lab/"] },
  /* 11 */ { rooms: ["cli/"] },
];

/** The laboratory has layers of its own, from the ground up. */
const LAB = [
  { rooms: ["history/", "make-folder.ts", "usage.ts"] },
  { rooms: ["sim/"] },
  { rooms: ["chaos/"] },
  { rooms: ["demo/"] },
];

/** These files may contain only types. */
const TYPES_ONLY = ["protocol/contract.ts", "protocol/context.ts"];

main();

function main() {
  const repository = process.argv[2] ?? resolve(dirname(fileURLToPath(import.meta.url)), "..");
  const root = resolve(repository, "src");
  const files = kernelFiles(repository);
  const kernel = checkKernel(root, files);
  const lines = [...violations(root), ...kernel.violations];
  for (const line of lines) console.error(line);
  if (lines.length > 0) {
    console.error(`\nimport directions: ${lines.length} ${lines.length === 1 ? "violation" : "violations"}`);
    process.exitCode = 1;
  } else {
    console.log("import directions: every import of src points downwards");
    console.log(`kernel: ${files.length} files, ${kernel.lines} lines, no import from the rest`);
  }
}

/**
 * Counts every line, blank lines and comments included.
 *
 * @param {string} root folder of the sources
 * @param {string[]} files
 */
function checkKernel(root, files) {
  const found = files.length === 0 ? ["docs/audit.md: lists no kernel file"] : [];
  let lines = 0;
  for (const file of files) {
    if (!existsSync(resolve(root, file))) {
      found.push(`docs/audit.md: lists src/${file}, which does not exist`);
      continue;
    }
    const source = readFileSync(resolve(root, file), "utf8");
    lines += source.split("\n").length - 1;
    for (const { specifier, line } of file.endsWith(".lua") ? includes(source) : relativeImports(source))
      if (!files.includes(posix.join(posix.dirname(file), specifier)))
        found.push(
          `src/${file}:${line}: must not import "${specifier}": it is outside the kernel (docs/audit.md)`,
        );
  }
  if (lines > KERNEL_LINES_MAX)
    found.push(
      `the kernel has ${lines} lines, more than ${KERNEL_LINES_MAX}: move out what cannot break S1 to S3`,
    );
  return { lines, violations: found };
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
 * @param {{ rooms: string[] }[]} layers
 * @returns {{ room: string, level: number } | undefined}
 */
function locate(file, layers = LAYERS) {
  const room = file.includes("/") ? `${file.slice(0, file.indexOf("/"))}/` : file;
  const level = layers.findIndex(({ rooms }) => rooms.includes(room));
  return level === -1 ? undefined : { room, level };
}

/**
 * Why `from` may not import `to` (both paths inside src), or undefined where it may.
 *
 * @param {string} from
 * @param {string} to
 * @param {{ rooms: string[] }[]} layers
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
  if (here.room === there.room || there.level < here.level) return undefined;
  if (there.level > here.level) {
    return `${there.room} (layer ${there.level}) lies above ${here.room} (layer ${here.level})`;
  }
  return `${here.room} and ${there.room} are rooms of layer ${here.level}, which do not know each other`;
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
