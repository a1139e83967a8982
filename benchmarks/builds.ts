/** Builds of holdfast, as users load them. A build is a folder with dist/ and its dependencies: a built clone or an installed package. */
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

import type * as Holdfast from "../src/index.ts";
import { holdfast } from "../lab/chaos/compare/bindings.ts";
import {
  DESCRIPTIONS,
  type Library,
  type LibraryName,
  openLibrary,
  type OpenOptions,
} from "../lab/chaos/compare/libraries.ts";
import { ROOT } from "./chaos/places.ts";

/** Workers inherit it. */
const VARIABLE = "BENCH_BUILD";

export const entryOf = (build: string): string => pathToFileURL(resolve(build, "dist/index.js")).href;

/** Builds the repository, if its build is outdated. */
export function thisBuild(): string {
  execFileSync(process.execPath, ["scripts/build.mjs", "--if-needed"], { cwd: ROOT, stdio: "inherit" });
  return ROOT;
}

/** The workers that `work` starts run this build of holdfast. Calls must not overlap. */
export async function withBuild<T>(build: string, work: () => T | Promise<T>): Promise<T> {
  process.env[VARIABLE] = build;
  try {
    return await work();
  } finally {
    delete process.env[VARIABLE];
  }
}

/** In a worker: `openLibrary`, with the build that `withBuild` chose. */
export async function openInWorker(
  name: LibraryName,
  urls: readonly string[],
  options: OpenOptions = {},
): Promise<Library> {
  const build = process.env[VARIABLE];
  const { binding: mode } = DESCRIPTIONS[name];
  if (build === undefined || typeof mode !== "string") return openLibrary(name, urls, options);
  const { createLocker } = (await import(entryOf(build))) as typeof Holdfast;
  const locker = createLocker({ mode, nodes: [...urls], queueLengthMax: options.queueLengthMax });
  return { prepare: () => locker.init(), acquire: holdfast(locker), close: () => void locker.close() };
}
