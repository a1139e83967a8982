#!/usr/bin/env node
/** A worker thread that runs a share of the seeds. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";

import { linesOf } from "../history/history.ts";
import { makeFolder } from "../make-folder.ts";
import type { Variant } from "./variants.ts";
import { added, emptySummary, type Summary, summaryOf } from "./summary.ts";
import { runSeed } from "./swarm.ts";

export interface Share {
  readonly from: number;
  readonly end: number;
  readonly step: number;
  readonly variants: readonly Variant[];
  /** Whether the first violation ends the run of all threads. */
  readonly first: boolean;
  readonly stop: SharedArrayBuffer;
  /** The folder for the history of each run; without it no history is kept. */
  readonly out?: string | undefined;
  /** Without `out`: where the history of a run with a violation goes. */
  readonly failuresOut: string;
}

void (async () => parentPort?.postMessage(await shareOf(workerData as Share)))();

async function shareOf({
  from,
  end,
  step,
  variants,
  first,
  stop,
  out,
  failuresOut,
}: Share): Promise<Summary> {
  const isStopped = new Int32Array(stop);
  let summary = emptySummary();
  for (let seed = from; seed < end && Atomics.load(isStopped, 0) === 0; seed += step) {
    const run = await runSeed(String(seed), variants);
    const folder = out ?? (run.violations.length > 0 ? failuresOut : undefined);
    if (folder !== undefined) {
      makeFolder(folder);
      writeFileSync(join(folder, `${seed}.jsonl`), linesOf(run.history));
    }
    summary = added(summary, summaryOf(run));
    if (first && summary.failures.length > 0) Atomics.store(isStopped, 0, 1);
  }
  return summary;
}
