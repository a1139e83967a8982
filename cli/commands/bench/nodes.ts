/** `holdfast bench --nodes`: what a lock costs on your own nodes, from this host. */
import { whenStopped } from "../../../lab/usage.ts";
import { formatDuration, printableJson, shown } from "../../../src/for-cli.ts";
import type { Locker } from "../../../src/index.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { type NodeFlags, parseDuration, withLocker } from "../../flags.ts";
import { describeNonVoters } from "../../obstacles.ts";
import { table } from "../../output/layout.ts";
import type { Terminal } from "../../output/terminal.ts";
import { reportingWait } from "../../waiting.ts";

interface Figures {
  readonly atOnce: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly perSecond: number;
  readonly failed: number;
}

interface NodesFlags extends NodeFlags {
  readonly at: string;
  readonly for: string;
  readonly json: boolean;
}

/** Resolves to the exit code. */
export async function benchNodes(flags: NodesFlags, out: Terminal): Promise<number> {
  const { at, for: time } = flags;
  const counts = at.split(",").map(Number);
  if (!counts.every((count) => Number.isInteger(count) && count >= 1 && count <= 10_000))
    throw new UsageError(`--at must be numbers from 1 to 10000, got ${shown(at)}`);
  const ms = parseDuration("--for", time);
  const interrupted = new AbortController();
  whenStopped(() => interrupted.abort());
  return withLocker(flags, async (locker) => {
    const { signal } = interrupted;
    const acquireAndRelease = (key: string) =>
      locker.acquire(key, { signal }).then((lease) => lease.release());
    try {
      await reportingWait(acquireAndRelease(FIRST_KEY), { locker, keys: [FIRST_KEY], out });
    } catch (error) {
      if (signal.aborted) return EXIT.interrupted;
      throw error;
    }
    const runs: Figures[] = [];
    const measuring = showProgress(locker, out, ms);
    try {
      for (const atOnce of counts) {
        if (signal.aborted) return EXIT.interrupted;
        measuring.begin(atOnce);
        runs.push(await measure(acquireAndRelease, atOnce, ms, signal));
      }
    } finally {
      measuring.end();
    }
    if (signal.aborted) return EXIT.interrupted;
    out.line(flags.json ? printableJson({ runs }) : renderTable(runs));
    return EXIT.ok;
  });
}

const FIRST_KEY = "holdfast-bench:first";
const PROGRESS_EVERY_MS = 250;

/** Shows the current run and any nodes that cannot vote. */
function showProgress(
  locker: Locker,
  out: Terminal,
  ms: number,
): { readonly begin: (atOnce: number) => void; readonly end: () => void } {
  const progress = out.progress();
  let began = 0;
  let count = 0;
  const update = (passedMs = performance.now() - began): void => {
    const trouble = describeNonVoters(locker.nodes());
    const time = `${formatDuration(passedMs)} of ${formatDuration(ms)}`;
    progress.update(
      `holdfast: measuring ${count} at once (${time})${trouble === undefined ? "" : `: ${trouble}`}`,
    );
  };
  const timer = setInterval(() => update(), PROGRESS_EVERY_MS);
  return {
    begin: (atOnce) => {
      began = performance.now();
      count = atOnce;
      update(0);
    },
    end: () => {
      clearInterval(timer);
      progress.close();
    },
  };
}

async function measure(
  acquireAndRelease: (key: string) => Promise<unknown>,
  atOnce: number,
  ms: number,
  signal: AbortSignal,
): Promise<Figures> {
  const latenciesMs: number[] = [];
  let failed = 0;
  const began = performance.now();
  const work = async (_: unknown, index: number): Promise<void> => {
    while (performance.now() - began < ms && !signal.aborted) {
      const startedAt = performance.now();
      await acquireAndRelease(`holdfast-bench:${process.pid}:${index}`).then(
        () => latenciesMs.push(performance.now() - startedAt),
        () => failed++,
      );
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  const perSecond = (1_000 * latenciesMs.length) / (performance.now() - began);
  latenciesMs.sort((a, b) => a - b);
  const quantile = (q: number): number => latenciesMs[Math.floor(q * (latenciesMs.length - 1))] ?? Number.NaN;
  return { atOnce, p50Ms: quantile(0.5), p99Ms: quantile(0.99), perSecond, failed };
}

function renderTable(runs: readonly Figures[]): string {
  const rows = runs.map(({ atOnce, p50Ms, p99Ms, perSecond, failed }) => [
    String(atOnce),
    p50Ms.toFixed(2),
    p99Ms.toFixed(2),
    perSecond.toFixed(0),
    String(failed),
  ]);
  return table([["at once", "p50 ms", "p99 ms", "locks/s", "failed"], ...rows]);
}
