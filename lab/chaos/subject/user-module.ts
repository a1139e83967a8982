/** Loads a user's worker, check or list of scenarios. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

/** `module`: a path from the current folder, or a URL. */
export function urlOf(module: string): string {
  return /^(file|data):/.test(module) ? module : pathToFileURL(resolve(module)).href;
}

export async function defaultExportOf(module: string): Promise<unknown> {
  const loaded = (await import(urlOf(module))) as { default?: { default?: unknown } };
  // A module that was compiled to CommonJS nests its default export.
  return loaded.default?.default ?? loaded.default;
}
