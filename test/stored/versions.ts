import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** Every release has a folder of samples. */
export const VERSIONS: readonly string[] = readdirSync(new URL(".", import.meta.url)).filter((name) =>
  /^\d+\.\d+\.\d+$/.test(name),
);

export function pathOf(version: string, file: string): string {
  return fileURLToPath(new URL(`${version}/${file}`, import.meta.url));
}
