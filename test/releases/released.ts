/** A released build, as it was packed: see README.md. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const here = fileURLToPath(new URL(".", import.meta.url));
const scratch = fileURLToPath(new URL("../../build/releases/", import.meta.url));

interface About {
  /** The module that reads and writes the marker, by its path in `dist/`. */
  readonly marker: string;
  /** Known bugs in the release's own clients. Tests skip the affected steps. */
  readonly faults: readonly (
    | "takes other lists for changes"
    | "closes all keys after a wrong clock"
    | "frees finished work while it closes"
  )[];
}

/** The releases that today's code must stay compatible with. */
export const ABOUT = {
  "0.1.0": { marker: "redis/marker-text.js", faults: [] },
  "0.2.0": {
    marker: "node/marker-text.js",
    faults: [
      "takes other lists for changes",
      "closes all keys after a wrong clock",
      "frees finished work while it closes",
    ],
  },
  "0.3.0": { marker: "node/marker-text.js", faults: [] },
  "0.4.0": { marker: "node/marker-text.js", faults: [] },
  "0.5.0": { marker: "node/marker-text.js", faults: [] },
  "0.6.0": { marker: "node/marker-text.js", faults: [] },
} as const satisfies Record<string, About>;
export type Release = keyof typeof ABOUT;
export const RELEASES = Object.keys(ABOUT) as Release[];

export function hasFault(release: Release, fault: About["faults"][number]): boolean {
  return (ABOUT[release].faults as About["faults"]).includes(fault);
}

/** The package's folder: inside the repository so that ioredis resolves, and under node_modules so that vitest does not transform it. */
export function unpacked(release: Release): string {
  const packed = join(here, release, "build.tgz");
  const id = createHash("sha256").update(readFileSync(packed)).digest("hex").slice(0, 12);
  const folder = join(scratch, "node_modules", `holdfast-${release}-${id}`);
  if (!existsSync(folder)) unpackInto(folder, packed);
  return join(folder, "package");
}

/** Concurrent tests may race here; the first to finish wins. */
function unpackInto(folder: string, packed: string): void {
  const own = scratchFolder("unpacking");
  mkdirSync(dirname(folder), { recursive: true });
  execFileSync("tar", ["-xzf", packed, "-C", own]);
  try {
    renameSync(own, folder);
  } catch (error) {
    rmSync(own, { recursive: true });
    if (!existsSync(folder)) throw error;
  }
}

/** A git-ignored folder in the repository, which the caller must remove. */
export function scratchFolder(name: string): string {
  mkdirSync(scratch, { recursive: true });
  return mkdtempSync(join(scratch, `${name}-`));
}

/** A module of a released build, by its path in `dist/`. */
export async function releasedModule<Module>(release: Release, file: string): Promise<Module> {
  return (await import(/* @vite-ignore */ releasedUrl(release, file))) as Module;
}

export function releasedUrl(release: Release, file: string): string {
  return pathToFileURL(join(unpacked(release), "dist", file)).href;
}
