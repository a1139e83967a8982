// The program of the thread for `maxBlockMs` ships as text. A user's bundler moves and renames files, and leaves no node_modules to load
// them from, but it keeps a string. For that case there is a copy of ioredis too. Compressed, both take a third of the room.

import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";

/** @import { Plugin } from "rolldown" */

export const THREAD = "src/recipes/thread/program";

/**
 * Replaces the module of the function `threadCode()`.
 *
 * @param {string} code a function that takes the path of the file which has it
 * @returns {Plugin}
 */
export function withThreadCode(code) {
  const path = 'JSON.stringify(typeof __filename === "string" ? __filename : "")';
  return {
    name: "thread-code",
    transform: {
      filter: { code: "export function threadCode(" },
      handler: () => ({
        code: `export const threadCode = () => ${JSON.stringify(`(${code})(`)} + ${path} + ")";`,
        map: { mappings: "" },
      }),
    },
  };
}

/**
 * Runs in the thread.
 *
 * @param {NodeJS.Require} require
 * @param {string} path
 * @param {string} program
 * @param {string} ioredis
 */
function start(require, path, program, ioredis) {
  /** @type {(packed: string, name: string, requires: (name: string) => unknown) => unknown} */
  const run = (packed, name, requires) => {
    const code = String(require("node:zlib").brotliDecompressSync(Buffer.from(packed, "base64")));
    const exports = {};
    const module = { exports };
    require("node:vm").compileFunction(code, ["require", "module", "exports"], { filename: name })(
      requires,
      module,
      exports,
    );
    return module.exports;
  };
  const isInstalled = /commonjs.lock.worker\.js$/.test(path) && require("node:fs").existsSync(path);
  run(program, "holdfast-thread", (name) => {
    if (name !== "ioredis") return require(name);
    return isInstalled ? require("node:module").createRequire(path)(name) : run(ioredis, name, require);
  });
}

/** @param {string} root */
export async function bundleThread(root) {
  const { requiredLate } = await import("./bundle.mjs");
  const parts = await Promise.all([
    // The thread starts no other.
    minified(join(root, `${THREAD}.ts`), "ioredis", [withThreadCode(""), requiredLate]),
    // `debug` tries to load it, and does without.
    minified(join(root, "node_modules", "ioredis", "built", "index.js"), "supports-color", []),
  ]);
  const packed = parts.map(({ code }) => brotliCompressSync(code.replace(/^#!.*\n/, "")).toString("base64"));
  return {
    type: parts[0].type,
    moduleIds: parts.flatMap(({ moduleIds }) => moduleIds),
    code: `(path) => (${start.toString()})(require, path, "${packed.join('", "')}")`,
  };
}

/**
 * @param {string} input
 * @param {string} external
 * @param {Plugin[]} plugins
 */
async function minified(input, external, plugins) {
  const { rolldown } = await import("rolldown");
  const made = await rolldown({
    input,
    platform: "node",
    resolve: { mainFields: ["module", "main"] },
    external,
    transform: { target: "node26" },
    plugins,
  });
  const { output } = await made.generate({
    format: "cjs",
    codeSplitting: false,
    minify: true,
    comments: false,
  });
  return output[0];
}
