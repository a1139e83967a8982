/** Recommends a mode from the measurements of a load. */
import type { Load, LoadMode, LoadRun, Measured } from "../../../lab/chaos/load/measure.ts";
import { padToWidth } from "../../output/layout.ts";

interface ModeFigures {
  readonly mode: LoadMode;
  /** Time that locking adds to a turn: the median of the runs. */
  readonly lockMs: number;
  readonly turnsPerSecond: number;
  readonly waitP50Ms: number;
  readonly waitP99Ms: number;
  readonly failed: number;
  /** The range of the runs, as a fraction of a turn. */
  readonly spread: number;
}

export interface Advice {
  readonly mode: LoadMode;
  readonly reason: string;
  readonly modes: readonly ModeFigures[];
  /** Set if the machine was noisy. */
  readonly warning: string | undefined;
  /** The noise may have decided `mode`, so it is not a recommendation. */
  readonly isTooNoisy: boolean;
}

export const TOO_NOISY = "This machine is too noisy to recommend a mode.";

/** The largest loss of throughput at which a quorum is still recommended. */
const THROUGHPUT_LOSS_MAX = 0.25;
/** A machine that stalls for a larger fraction of the time is noisy. */
const STALLED_SHARE_MAX = 0.02;
/** A machine whose runs differ by a larger fraction of a turn is noisy. */
const SPREAD_MAX = 0.2;

/** Undefined unless both single and quorum mode were measured. */
export function recommendMode(load: Load, measured: Measured): Advice | undefined {
  const modes = (["memory", "single", "quorum"] as const).flatMap((mode) => {
    const runs = measured.runs.filter((run) => run.mode === mode && Number.isFinite(run.lockMs));
    return runs.length === 0 ? [] : [summarizeRuns(mode, runs, load)];
  });
  const figuresFor = (wanted: LoadMode): ModeFigures | undefined => modes.find(({ mode }) => mode === wanted);
  const [single, quorum] = [figuresFor("single"), figuresFor("quorum")];
  if (single === undefined || quorum === undefined) return undefined;
  const memory = figuresFor("memory");
  const chosen =
    memory === undefined
      ? chooseServerMode(single, quorum)
      : { mode: memory.mode, reason: memoryReason(memory, quorum) };
  const warning = noiseWarning(modes, measured);
  // Noise only adds cost, so a quorum that is cheap even against a zero-cost lock is a safe choice.
  const isClear =
    memory !== undefined || quorum.lockMs / (load.sectionMs + quorum.lockMs) <= THROUGHPUT_LOSS_MAX;
  const isTooNoisy = warning !== undefined && !isClear;
  return { ...chosen, ...(isTooNoisy && { reason: TOO_NOISY }), modes, warning, isTooNoisy };
}

function summarizeRuns(mode: LoadMode, runs: readonly LoadRun[], load: Load): ModeFigures {
  const { processes, keys, sectionMs } = load;
  const costs = runs.map(({ lockMs }) => Math.max(0, lockMs)).toSorted((a, b) => a - b);
  const lockMs = quantile(costs, 0.5);
  const waits = runs.flatMap(({ waitsMs }) => waitsMs).toSorted((a, b) => a - b);
  const turnMs = sectionMs + lockMs;
  return {
    mode,
    lockMs,
    turnsPerSecond: (1_000 * Math.min(processes, keys)) / turnMs,
    waitP50Ms: quantile(waits, 0.5),
    waitP99Ms: quantile(waits, 0.99),
    failed: runs.reduce((sum, { failures }) => sum + failures, 0),
    spread: (quantile(costs, 1) - quantile(costs, 0)) / turnMs,
  };
}

function quantile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.floor(fraction * (sorted.length - 1))] ?? Number.NaN;
}

function memoryReason(memory: ModeFigures, quorum: ModeFigures): string {
  return `One process needs no server: a lock costs it ${formatMs(memory.lockMs)}, and ${formatMs(quorum.lockMs)} on a quorum. Take "quorum" before a second process runs, if only during a deployment: nothing in memory keeps it out.`;
}

function chooseServerMode(single: ModeFigures, quorum: ModeFigures): Pick<Advice, "mode" | "reason"> {
  const loss = 1 - quorum.turnsPerSecond / single.turnsPerSecond;
  const [singleRate, quorumRate] = [formatRate(single.turnsPerSecond), formatRate(quorum.turnsPerSecond)];
  if (loss > THROUGHPUT_LOSS_MAX)
    return {
      mode: "single",
      reason: `A quorum of three servers would cost this load ${formatPercent(loss)} of its turns: ${quorumRate} a second, and one server gives ${singleRate}. While that server is down, no lock is granted; if it loses its data, a lock can have two holders.`,
    };
  const cost =
    loss < 0.01
      ? `this load has as many turns as on one server, ${quorumRate} a second`
      : `it costs this load ${formatPercent(loss)} of its turns: ${quorumRate} a second, and ${singleRate} on one server`;
  return {
    mode: "quorum",
    reason: `With three servers, locking continues when one of them dies or loses its data, and ${cost}.`,
  };
}

function noiseWarning(modes: readonly ModeFigures[], { stalledMs, tookMs }: Measured): string | undefined {
  const signs = [
    ...(stalledMs > STALLED_SHARE_MAX * tookMs
      ? [`stood still for ${Math.round(stalledMs)} ms of ${(tookMs / 1_000).toFixed(0)} s`]
      : []),
    ...modes
      .filter(({ spread }) => spread > SPREAD_MAX)
      .map(({ mode, spread }) => `gave "${mode}" runs that differ by ${formatPercent(spread)}`),
  ];
  return signs.length === 0
    ? undefined
    : `This machine is noisy: it ${signs.join(", and ")}. Measure again when it is idle.`;
}

const BAR_WIDTH = 40;

/** One bar per mode, on a common scale: the work plus the lock's overhead. */
export function renderBars({ sectionMs }: Load, { modes, mode: chosen, isTooNoisy }: Advice): string[] {
  const longest = Math.max(...modes.map(({ lockMs }) => sectionMs + lockMs));
  const barLength = (time: number): number => Math.round((BAR_WIDTH * time) / longest);
  const rows = modes.map(({ mode, lockMs, turnsPerSecond }) => {
    const work = barLength(sectionMs);
    const bar =
      "█".repeat(work) + "░".repeat(Math.max(lockMs > 0 ? 1 : 0, barLength(sectionMs + lockMs) - work));
    const mark = mode === chosen && !isTooNoisy ? "→" : " ";
    return `${mark} ${mode.padEnd(6)}  ${padToWidth(bar, BAR_WIDTH + 1)}  ${formatMs(lockMs)} for the lock, ${formatRate(turnsPerSecond)} turns/s`;
  });
  return [`${" ".repeat(10)}one turn: █ work, ░ lock`, ...rows];
}

function formatMs(value: number): string {
  return `${value < 10 ? value.toFixed(value < 0.1 ? 2 : 1) : value.toFixed(0)} ms`;
}

function formatRate(perSecond: number): string {
  return perSecond < 10 ? String(Number(perSecond.toPrecision(2))) : perSecond.toFixed(0);
}

function formatPercent(part: number): string {
  return `${Math.round(100 * part)} %`;
}
