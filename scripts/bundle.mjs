// Bundles entries into a few JavaScript files, which halves the startup time.

import { isBuiltin } from "node:module";
import { join, posix, relative, sep } from "node:path";

import { rolldown } from "rolldown";

/** @import { OutputOptions, Plugin } from "rolldown" */

/**
 * @param {object} plan
 * @param {string} plan.root the folder of the sources
 * @param {Readonly<Record<string, string>>} plan.entries by the path of the new file: that of the source; both without their endings
 * @param {OutputOptions} plan.output
 * @param {readonly string[]} [plan.packages] those that go into the bundle, with all that they need
 */
export async function bundle({ root, entries, output, packages = [] }) {
  const input = Object.fromEntries(
    Object.entries(entries).map(([entry, source]) => [entry, join(root, `${source}.ts`)]),
  );
  const made = await rolldown({
    input,
    // Keeps entry modules out of shared chunks, so that entries export only their own names.
    ...(output.codeSplitting && { preserveEntrySignatures: "allow-extension" }),
    platform: "node",
    external: (id, importer = "") => {
      // The compiler's runtime helpers are bundled.
      if (/^(?:\.|\/|@oxc-project\/runtime)/.test(id) || id.startsWith(root)) return false;
      return isBuiltin(id) || !(packages.includes(id) || importer.includes("/node_modules/"));
    },
    transform: { target: "node20" },
    plugins: [
      ownUrls(root, output.format === "cjs"),
      ...(output.format === "cjs" || packages.includes("ioredis") ? [requiredLate] : []),
    ],
  });
  await made.write({ chunkFileNames: "shared/[name].js", ...output });
}

/**
 * Loads ioredis (see src/redis/ioredis.ts) and the twenty files of uuid on first use.
 *
 * @type {Plugin}
 */
const requiredLate = {
  name: "required-late",
  load(id) {
    return id.endsWith("/redis/ioredis.ts")
      ? 'let loaded; export const ioredis = () => (loaded ??= require("ioredis"));'
      : null;
  },
  transform(code) {
    const late = code.replace(UUID_IMPORT, 'let uuids; const uuid = () => (uuids ??= require("uuid")).v4();');
    return late === code ? null : { code: late, map: null };
  },
};
const UUID_IMPORT = 'import { v4 as uuid } from "uuid";';

/**
 * Rewrites `import.meta.url` to the module's unbundled location, since modules find programs and files relative to it.
 *
 * @param {string} root
 * @param {boolean} isCommonJs
 * @returns {Plugin}
 */
function ownUrls(root, isCommonJs) {
  const mark = "OWN_URL_OF";
  const here = isCommonJs ? 'require("node:url").pathToFileURL(__filename)' : "import.meta.url";
  return {
    name: "own-urls",
    transform(code, id) {
      const path = JSON.stringify(relative(root, id).split(sep).join("/"));
      if (!id.endsWith(".ts") || !code.includes("import.meta.url")) return null;
      // No line moves, so the source map stays valid.
      return { code: code.replaceAll("import.meta.url", `${mark}(${path})`), map: null };
    },
    renderChunk(code, { fileName }) {
      const up = posix.relative(posix.dirname(fileName), ".");
      const placed = code.replaceAll(new RegExp(`${mark}\\("([^"]+)\\.ts"\\)`, "g"), (_, module) => {
        return `new URL(${JSON.stringify(posix.join(up, `${module}.js`))}, ${here}).href`;
      });
      return { code: placed, map: null };
    },
  };
}
