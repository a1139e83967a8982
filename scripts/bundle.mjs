// Bundles entries into a few JavaScript files, which halves the startup time.

import { isBuiltin } from "node:module";
import { join, relative, sep } from "node:path";

import { rolldown } from "rolldown";

/** @import { OutputOptions, Plugin } from "rolldown" */

/** A generated module. It is an entry, so it lies at the top of the output folder, and resolves paths from there. */
const OUTPUT_URL = "holdfast:output-url";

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
    input: { ...input, "output-url": OUTPUT_URL },
    platform: "node",
    external: (id, importer = "") => {
      // The compiler's runtime helpers are bundled.
      if (/^(?:\.|\/|@oxc-project\/runtime)/.test(id) || id === OUTPUT_URL || id.startsWith(root))
        return false;
      return isBuiltin(id) || !(packages.includes(id) || importer.includes("/node_modules/"));
    },
    transform: { target: "node20" },
    plugins: [
      ownUrls(root),
      ...(output.format === "cjs" || packages.includes("ioredis") ? [requiredLate] : []),
    ],
  });
  return (await made.write({ chunkFileNames: "shared/[name].js", ...output })).output;
}

/**
 * Loads ioredis (see src/redis/ioredis.ts) on first use.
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
};

/**
 * Gives each module the `import.meta.url` that it would have without bundling, since modules find programs and files relative
 * to it.
 *
 * @param {string} root
 * @returns {Plugin}
 */
function ownUrls(root) {
  return {
    name: "own-urls",
    resolveId: (id) => (id === OUTPUT_URL ? id : null),
    load: (id) =>
      id === OUTPUT_URL ? "export const outputUrl = (path) => new URL(path, import.meta.url).href;" : null,
    transform(code, id) {
      if (!id.endsWith(".ts") || !code.includes("import.meta.url")) return null;
      const path = JSON.stringify(relative(root, id).split(sep).join("/").replace(/\.ts$/, ".js"));
      const placed = code.replaceAll("import.meta.url", `outputUrl(${path})`);
      // The import goes last, so no line moves and the source map stays valid.
      return { code: `${placed}\nimport { outputUrl } from "${OUTPUT_URL}";`, map: null };
    },
  };
}
