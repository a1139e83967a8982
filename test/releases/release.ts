/** The last release, which release.json names. Importing this file builds it if necessary. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import { builtCheckout } from "./checkout.mjs";

interface Release {
  readonly version: string;
  readonly commit: string;
  /** By test: what differs on purpose, as the test reports it, and words of its upgrade step in the changelog. */
  readonly differences: Record<"names" | "programs" | "commands", Record<string, string>>;
}

export const RELEASE = JSON.parse(readFileSync(new URL("release.json", import.meta.url), "utf8")) as Release;

/** Both checkouts have their package in dist/. */
export const CHECKOUTS = {
  released: builtCheckout(RELEASE.commit),
  today: fileURLToPath(new URL("../..", import.meta.url)),
};
export type Build = keyof typeof CHECKOUTS;

export function urlIn(build: Build, file: string): string {
  return pathToFileURL(join(CHECKOUTS[build], file)).href;
}

/** A module of the release, by its path in that checkout. */
export async function releasedModule<Module>(file: string): Promise<Module> {
  return (await import(/* @vite-ignore */ urlIn("released", file))) as Module;
}
