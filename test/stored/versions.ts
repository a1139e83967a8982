import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import type { Mode, Sample } from "./sample.ts";

/** The releases that have a folder of samples. */
export const VERSIONS: readonly string[] = readdirSync(new URL(".", import.meta.url)).filter((name) =>
  /^\d+\.\d+\.\d+$/.test(name),
);

export function pathOf(version: string, file: string): string {
  return fileURLToPath(new URL(`${version}/${file}`, import.meta.url));
}

export function sampleOf(version: string, mode: Mode): Sample {
  return JSON.parse(readFileSync(pathOf(version, `${mode}.json`), "utf8")) as Sample;
}

/** The texts and members of the keys with such a name. */
export function valuesOf(keys: Sample["keys"], name: RegExp): string[] {
  return Object.entries(keys).flatMap(([key, { value }]) => (name.test(key) ? value : []));
}

export const MARKER = /^holdfast:node(?::\{\d+\})?$/;
export const MANDATE = /^holdfast:node:\{mandate\}/;
