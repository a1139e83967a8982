// Bundles entries into a few JavaScript files, which halves the startup time.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { dirname, isAbsolute, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

import { rolldown } from "rolldown";

import { filesIn } from "./sources.mjs";

/** @import { CodeSplittingGroup, OutputOptions, Plugin, PreRenderedChunk } from "rolldown" */

/** A generated module. It has a file of its own at a known place, and resolves paths in the output folder. */
const OUTPUT_URL = "holdfast:output-url";

/**
 * @param {object} plan
 * @param {string} plan.root the folder of the sources
 * @param {Readonly<Record<string, string>>} plan.entries by the path of the new file: that of the source; both without their endings
 * @param {OutputOptions} plan.output
 * @param {(chunk: PreRenderedChunk) => string} [plan.sharedFile] names a file of what several entries need
 * @param {readonly CodeSplittingGroup[]} [plan.groups] modules that get files of their own
 * @param {readonly string[]} [plan.packages] those that go into the bundle, with all that they need
 * @param {readonly Plugin[]} [plan.plugins]
 */
export async function bundle({
  root,
  entries,
  output,
  sharedFile = () => "shared/[name].js",
  groups = [],
  packages = [],
  plugins = [],
}) {
  const input = Object.fromEntries(
    Object.entries(entries).map(([entry, source]) => [entry, join(root, `${source}.ts`)]),
  );
  const made = await rolldown({
    input,
    platform: "node",
    // ES modules first: the UMD build of jsonc-parser cannot be bundled.
    resolve: { mainFields: ["module", "main"] },
    external: (id, importer = "") => {
      // The compiler's runtime helpers are bundled.
      if (/^(?:\.|@oxc-project\/runtime)/.test(id) || id === OUTPUT_URL || isAbsolute(id)) return false;
      return isBuiltin(id) || !(packages.includes(id) || /[/\\]node_modules[/\\]/.test(importer));
    },
    transform: { target: "node26" },
    plugins: [
      ...plugins,
      // Unbundled output has generated modules in _virtual/.
      ownUrls(root, output.preserveModules ? "../" : "./"),
      ...(output.format === "cjs" || packages.includes("ioredis") ? [requiredLate] : []),
      plainExports,
    ],
  });
  const generated = await made.generate({
    ...output,
    ...(!output.preserveModules && {
      codeSplitting: { groups: [{ name: "output-url", test: (id) => id === OUTPUT_URL }, ...groups] },
    }),
    chunkFileNames: (chunk) => (chunk.name === "output-url" ? "[name].js" : sharedFile(chunk)),
  });
  for (const file of generated.output)
    update(join(output.dir ?? "", file.fileName), file.type === "chunk" ? file.code : file.source);
  return generated.output;
}

/**
 * Copies the C files of lab/, which their modules compile at run time.
 *
 * @param {string} folder of the output
 */
export function copyCFiles(folder) {
  for (const file of filesIn("lab", ".c")) {
    const content = readFileSync(fileURLToPath(new URL(`../${file}`, import.meta.url)));
    update(join(folder, file), content);
  }
}

/**
 * Leaves a file alone that is up to date. Tests may be loading it, and would find it empty while it's rewritten.
 *
 * @param {string} path
 * @param {string | Uint8Array} content
 */
export function update(path, content) {
  if (existsSync(path) && readFileSync(path).equals(Buffer.from(content))) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/**
 * Replaces the module of the function `ioredis()` with one that loads the package on first use.
 *
 * @type {Plugin}
 */
export const requiredLate = {
  name: "required-late",
  transform: {
    filter: { code: "export function ioredis(" },
    handler: () => ({
      code: 'let loaded; export const ioredis = () => (loaded ??= require("ioredis"));',
      map: { mappings: "" },
    }),
  },
};

/**
 * Exports the functions of a shared CommonJS file as values. Through getters, each call of `assert` would be two.
 *
 * @type {Plugin}
 */
const plainExports = {
  name: "plain-exports",
  // They come last in the file, so the source map stays valid.
  renderChunk: (code) => ({
    code: code.replace(EXPORT_GETTER, (getter, name, local) =>
      code.includes(`\nfunction ${local}(`) ? `exports.${name} = ${local};` : getter,
    ),
    map: null,
  }),
};

const EXPORT_GETTER =
  /^Object\.defineProperty\(exports, ["'](\w+)["'], \{[^{}]*\{\s*return ([\w$]+);\s*\}\s*\}\);/gm;

/**
 * Gives each module the `import.meta.url` that it would have without bundling, since modules find programs and files relative
 * to it.
 *
 * @param {string} root
 * @param {string} top the output folder, relative to the generated module
 * @returns {Plugin}
 */
function ownUrls(root, top) {
  return {
    name: "own-urls",
    resolveId: (id) => (id === OUTPUT_URL ? id : null),
    load: (id) =>
      id === OUTPUT_URL
        ? `export const outputUrl = (path) => new URL("${top}" + path, import.meta.url).href;`
        : null,
    transform(code, id) {
      if (!id.endsWith(".ts") || !code.includes("import.meta.url")) return null;
      const path = JSON.stringify(relative(root, id).split(sep).join("/").replace(/\.ts$/, ".js"));
      const placed = code.replaceAll("import.meta.url", `outputUrl(${path})`);
      // The import goes last, so no line moves and the source map stays valid.
      return { code: `${placed}\nimport { outputUrl } from "${OUTPUT_URL}";`, map: null };
    },
  };
}
