/** Builds of holdfast, as users load them. A build is a folder with dist/ and its dependencies: a built clone or an installed package. */
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { posix, resolve } from "node:path";
import { pathToFileURL } from "node:url";

import type * as Holdfast from "../src/index.ts";
import { createLocker } from "../src/locker/locker.ts";
import { holdfast } from "../lab/chaos/compare/bindings.ts";
import {
  DESCRIPTIONS,
  type Library,
  type LibraryName,
  openLibrary,
  type OpenOptions,
} from "../lab/chaos/compare/libraries.ts";
import { ROOT } from "./chaos/places.ts";
import { holdfastOf } from "./speed/using.ts";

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

/** The build that `withBuild` chose, or else the sources. */
export async function holdfastInWorker(): Promise<Pick<typeof Holdfast, "createLocker">> {
  const build = process.env[VARIABLE];
  return build === undefined ? { createLocker } : ((await import(entryOf(build))) as typeof Holdfast);
}

/** An entry point of the build that `withBuild` chose, such as "." or "redlock". */
export function entryInWorker<Module>(entry: string): Promise<Module> {
  const manifest = resolve(process.env[VARIABLE] ?? ROOT, "package.json");
  const file = createRequire(manifest).resolve(posix.join("holdfast", entry));
  return import(pathToFileURL(file).href) as Promise<Module>;
}

/** In a worker: `openLibrary`, with `holdfastInWorker`. */
export async function openInWorker(
  name: LibraryName,
  urls: readonly string[],
  options: OpenOptions = {},
): Promise<Library> {
  if (typeof DESCRIPTIONS[name].binding !== "string") return openLibrary(name, urls, options);
  const open = holdfastOf(await holdfastInWorker());
  const { locker } = open(name === "holdfast single" ? urls.slice(0, 1) : urls, {
    queueLengthMax: options.queueLengthMax,
  });
  return { prepare: () => locker.init(), acquire: holdfast(locker), close: () => void locker.close() };
}
