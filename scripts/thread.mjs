// The program of the thread for `maxBlockMs` ships as text, with its own copy of ioredis. A user's bundler moves and renames files, and
// leaves no node_modules to load them from, but it keeps a string.

import { join } from "node:path";

/** @import { Plugin } from "rolldown" */

export const THREAD = "src/recipes/thread/program";

/**
 * Replaces the module of the function `threadCode()`.
 *
 * @param {string} code
 * @returns {Plugin}
 */
export function withThreadCode(code) {
  return {
    name: "thread-code",
    transform: {
      filter: { code: "export function threadCode(" },
      handler: () => ({
        code: `export const threadCode = () => ${JSON.stringify(code)};`,
        map: { mappings: "" },
      }),
    },
  };
}

/** @param {string} root */
export async function bundleThread(root) {
  const { rolldown } = await import("rolldown");
  const made = await rolldown({
    input: join(root, `${THREAD}.ts`),
    platform: "node",
    resolve: { mainFields: ["module", "main"] },
    // `debug` tries to load it, and does without.
    external: ["supports-color"],
    transform: { target: "node26" },
    // The thread starts no other.
    plugins: [withThreadCode("")],
  });
  const { output } = await made.generate({
    format: "cjs",
    codeSplitting: false,
    minify: true,
    comments: false,
  });
  // Deno puts its own lines before a worker's text, so a hashbang is a syntax error there.
  return {
    type: output[0].type,
    moduleIds: output[0].moduleIds,
    code: output[0].code.replace(/^#!.*\n/, ""),
  };
}
