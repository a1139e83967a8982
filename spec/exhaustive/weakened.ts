/** Loads a module of src/ with one condition weakened. A model that then finds no counterexample proves nothing about that condition. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { type Change, changedFile } from "../solver/source.ts";

const SOURCES = fileURLToPath(new URL("../../src", import.meta.url));

export type Weakening = readonly [condition: string, ...Change];

/** The module that declares the changed function. */
export async function weakened<Module>(change: Change): Promise<Module> {
  const { path, text } = changedFile(change);
  const home = dirname(join(SOURCES, path));
  const source = text.replaceAll(
    /from "(\.[^"]+)"/g,
    (_, to: string) => `from ${JSON.stringify(resolve(home, to))}`,
  );
  const folder = mkdtempSync(join(tmpdir(), "holdfast-weakened-"));
  try {
    writeFileSync(join(folder, basename(path)), source);
    return (await import(join(folder, basename(path)))) as Module;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
