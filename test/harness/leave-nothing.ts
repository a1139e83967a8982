/** A vitest global setup that redirects temporary files into one folder per run. The folder is removed even if the run is killed. */
import { realpathSync } from "node:fs";

import type { Scratch } from "../../lab/chaos/machine/scratch.ts";

/** Global, because every load of this file has its own variables. */
const RUN = Symbol.for("holdfast.leave-nothing");

interface Runs {
  [RUN]?: { readonly scratch: Scratch; projects: number };
}

/** Workers start later, and inherit this environment. */
export async function setup(project: { readonly tmpDir: string }): Promise<() => void> {
  // vitest loads this file before the build that it imports from.
  const { makeScratch, removeWhenWeDie } = await import("../../lab/chaos/machine/scratch.ts");
  const runs = globalThis as Runs;
  runs[RUN] ??= { scratch: makeScratch("tests"), projects: 0 };
  const run = runs[RUN];
  run.projects++;
  // Windows reads TEMP. On macOS the folder lies behind a link, and a child process would report another path for it.
  for (const name of ["TMPDIR", "TEMP"]) process.env[name] = realpathSync.native(run.scratch.folder);
  const dismiss = removeWhenWeDie(project.tmpDir);
  return () => {
    dismiss();
    run.projects--;
    if (run.projects === 0) run.scratch.remove();
  };
}
