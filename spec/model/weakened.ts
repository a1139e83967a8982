/** Loads a module of src/ with one condition weakened. A model that then finds no counterexample proves nothing about that condition. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const SOURCES = fileURLToPath(new URL("../../src", import.meta.url));

export type Weakening = readonly [condition: string, text: string, replacement: string];

/**
 * Throws unless the file has the text exactly once, so a model can't outlive the code that it is about. Each of the `importers` gets the
 * changed copies of those before it, and the last one is loaded.
 */
export async function weakened<Module>(
  path: string,
  text: string,
  replacement: string,
  importers: readonly string[] = [],
): Promise<Module> {
  const parts = readFileSync(join(SOURCES, path), "utf8").split(text);
  if (parts.length !== 2) throw new Error(`src/${path} has ${text} ${parts.length - 1} times, not once`);
  const folder = mkdtempSync(join(tmpdir(), "holdfast-weakened-"));
  const files = [path, ...importers].map((each) => join(SOURCES, each));
  const placeOf = (file: string) => (files.includes(file) ? join(folder, basename(file)) : file);
  try {
    for (const file of files) {
      const source = file === files[0] ? parts.join(replacement) : readFileSync(file, "utf8");
      const from = (_: string, to: string) => `from ${JSON.stringify(placeOf(resolve(dirname(file), to)))}`;
      writeFileSync(placeOf(file), source.replaceAll(/from "(\.[^"]+)"/g, from));
    }
    return (await import(placeOf(files.at(-1) as string))) as Module;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
