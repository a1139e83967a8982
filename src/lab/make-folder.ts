import { existsSync, mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

import { messageOf, shown } from "../text.ts";

/** Creates each parent in turn: recursive `mkdirSync` loops forever where mkdir keeps failing with ENOENT, as under /proc. */
export function makeFolder(path: string): void {
  if (isFolder(path)) return;
  const above = dirname(path);
  if (above !== path && !existsSync(above)) makeFolder(above);
  try {
    mkdirSync(path);
  } catch (error) {
    // Another process may have been faster.
    if (!isFolder(path))
      throw new Error(`the folder ${shown(path)} cannot be made: ${messageOf(error)}`, { cause: error });
  }
}

function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}
