// Runs npm on any system.

import { spawnSync } from "node:child_process";
import process from "node:process";

/**
 * On Windows npm is a batch file, which only a shell can start.
 *
 * @param {readonly string[]} args without quotes or percent signs, which that shell would interpret
 * @param {Omit<import("node:child_process").SpawnSyncOptions, "encoding" | "shell">} options
 */
export function npm(args, options) {
  const asText = /** @type {const} */ ({ ...options, encoding: "utf8" });
  if (process.platform !== "win32") return spawnSync("npm", args, asText);
  return spawnSync(`npm ${args.map((arg) => `"${arg}"`).join(" ")}`, { ...asText, shell: true });
}
