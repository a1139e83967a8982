import { mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

import { messageOf, shown } from "../src/for-lab.ts";

/** Creates each parent in turn: recursive `mkdirSync` loops forever where mkdir keeps failing with ENOENT, as under /proc. */
export function makeFolder(path: string): void {
  if (isFolder(path)) return;
  const above = dirname(path);
  if (above !== path) makeFolder(above);
  try {
    mkdirSync(path);
  } catch (error) {
    // Another process may have been faster.
    if (!isFolder(path))
      throw new Error(`the folder ${shown(path)} cannot be made: ${messageOf(error)}`, { cause: error });
  }
}

/** Throws ENOTDIR below a file, which `throwIfNoEntry: false` hides. */
function isFolder(path: string): boolean {
  try {
    return statSync(path).isDirectory();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw error;
  }
}
