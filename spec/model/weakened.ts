/** Loads a module of src/ with one condition weakened. A model that then finds no counterexample proves nothing about that condition. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const SOURCES = fileURLToPath(new URL("../../src", import.meta.url));

export type Weakening = readonly [condition: string, text: string, replacement: string];

/** Throws unless the file has the text exactly once, so a model can't outlive the code that it is about. */
export async function weakened<Module>(path: string, text: string, replacement: string): Promise<Module> {
  const parts = readFileSync(join(SOURCES, path), "utf8").split(text);
  if (parts.length !== 2) throw new Error(`src/${path} has ${text} ${parts.length - 1} times, not once`);
  const home = dirname(join(SOURCES, path));
  const source = parts
    .join(replacement)
    .replaceAll(/from "(\.[^"]+)"/g, (_, to: string) => `from ${JSON.stringify(resolve(home, to))}`);
  const folder = mkdtempSync(join(tmpdir(), "holdfast-weakened-"));
  try {
    writeFileSync(join(folder, basename(path)), source);
    return (await import(join(folder, basename(path)))) as Module;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
