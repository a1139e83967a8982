// Collects the licenses of the bundled packages, including those that they brought along.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** `npm run lua` copies its binary into the simulation. */
export const LUA_PACKAGE = "wasmoon-lua5.1";

const PACKAGE_FOLDER = /^.*[/\\]node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/;

/** @param {readonly ({ type: "asset" } | { type: "chunk", moduleIds: string[] })[]} files all that the bundler wrote */
export function licensesOf(files) {
  const folders = files
    .flatMap((file) => (file.type === "chunk" ? file.moduleIds : []))
    .flatMap((id) => PACKAGE_FOLDER.exec(id) ?? []);
  folders.push(fileURLToPath(new URL(`../node_modules/${LUA_PACKAGE}`, import.meta.url)));
  return [...new Set([...new Set(folders)].map(licenseIn))].sort().join("\n\n");
}

/** @param {string} folder */
function licenseIn(folder) {
  const { name, version } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each));
  if (file === undefined) throw new Error(`${name} is bundled, but has no license file`);
  return `=== ${name} ${version} ===\n\n${readFileSync(join(folder, file), "utf8")}`;
}
