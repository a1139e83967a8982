/** Loads a module of src/ with one condition weakened. A model that then finds no counterexample proves nothing about that condition. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { type Change, type ChangedFile, changedFile } from "../solver/source.ts";

const SOURCES = fileURLToPath(new URL("../../src", import.meta.url));

export type Weakening = readonly [condition: string, ...Change];

/** The module that declares the changed function. */
export function weakened<Module>(change: Change): Promise<Module> {
  return load(changedFile(change));
}

/** The same for a file outside the kernel, by a text that it has once. */
export function edited<Module>(path: string, text: string, replacement: string): Promise<Module> {
  const parts = readFileSync(join(SOURCES, path), "utf8").split(text);
  if (parts.length !== 2) throw new Error(`src/${path} has ${text} ${parts.length - 1} times, not once`);
  return load({ path, text: parts.join(replacement) });
}

async function load<Module>({ path, text }: ChangedFile): Promise<Module> {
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
