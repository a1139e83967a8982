// Checks that shipped code and types import only what package.json declares. A package that is merely installed here, such as
// a test dependency, would be missing in an application.

import { readFileSync } from "node:fs";
import { isBuiltin } from "node:module";

/**
 * @typedef {{ type: "asset", fileName: string } | { type: "chunk", fileName: string, imports: string[], dynamicImports: string[] }} Output
 * @param {readonly Output[]} files all that one bundler wrote
 */
export function checkDeclared(files) {
  const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
  const declared = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const own = new Set(files.map(({ fileName }) => fileName));
  /** @param {string} id */
  const isKnown = (id) =>
    own.has(id) || isBuiltin(id) || declared.some((name) => id === name || id.startsWith(`${name}/`));
  const undeclared = files.flatMap((file) =>
    (file.type === "chunk" ? [...file.imports, ...file.dynamicImports] : [])
      .filter((id) => !isKnown(id))
      .map((id) => `${file.fileName} imports ${id}`),
  );
  if (undeclared.length > 0)
    throw new Error(`package.json must declare these as dependencies or peers:\n${undeclared.join("\n")}`);
}
