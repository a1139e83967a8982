// Finds a server binary: HOLDFAST_REDIS_SERVER (a path), then redis-server, then valkey-server on PATH. Under npm, that
// includes the server that setup.mjs has fetched. Tests and the demo look in the same places (lab/chaos/servers/redis-binary.ts).

import { accessSync, constants, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";

/** @returns {string | undefined} */
export function findServer() {
  return process.env["HOLDFAST_REDIS_SERVER"] || onPath("redis-server") || onPath("valkey-server");
}

/**
 * @param {string} name
 * @returns {string | undefined} the first executable of that name
 */
export function onPath(name) {
  const folders = (process.env["PATH"] ?? "").split(delimiter).filter((folder) => folder !== "");
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

/**
 * @param {string} path
 * @returns {boolean}
 */
export function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
