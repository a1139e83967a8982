/** Loads a module of src/ with one condition weakened. A model that then finds no counterexample proves nothing about that condition. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const SOURCES = fileURLToPath(new URL("../../src", import.meta.url));

export type Weakening = readonly [condition: string, text: string, weaker: string];

/** Throws unless the file has `text` exactly once, so a weakening cannot outlive its condition. */
export async function weakened<Module>(file: string, text: string, weaker: string): Promise<Module> {
  const path = join(SOURCES, file);
  const parts = readFileSync(path, "utf8").split(text);
  if (parts.length !== 2) throw new Error(`${file} has ${parts.length - 1} times the text: ${text}`);
  const source = parts
    .join(weaker)
    .replaceAll(/from "(\.[^"]+)"/g, (_, to: string) => `from ${JSON.stringify(resolve(dirname(path), to))}`);
  const folder = mkdtempSync(join(tmpdir(), "holdfast-weakened-"));
  try {
    writeFileSync(join(folder, basename(file)), source);
    return (await import(join(folder, basename(file)))) as Module;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
