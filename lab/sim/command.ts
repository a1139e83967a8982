/** `holdfast sim`: runs many seeds on one thread per core, or replays one seed. */
import { createHash, randomInt } from "node:crypto";
import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";

import { linesOf } from "../history/history.ts";
import { makeFolder } from "../make-folder.ts";
import { folded } from "../folded.ts";
import { type CommandOutput, exitCodeOrUsage, orUsage, parsedFlags, UsageError } from "../usage.ts";
import { type Variant, VARIANTS, isVariant } from "./variants.ts";
import { optionsOf } from "./plan.ts";
import { added, emptySummary, type Summary } from "./summary.ts";
import { runSeed } from "./swarm.ts";
import { timelineOf } from "./timeline.ts";
import { TOPOLOGY_VARIANTS } from "./topologies/topology.ts";
import type { Share } from "./worker.ts";

const FAILURES_FOLDER = "reports/sim-failures";

const ALL_VARIANTS = [...TOPOLOGY_VARIANTS, ...VARIANTS].join(", ");

const HELP = `usage: holdfast sim [options]

Runs the library with simulated servers and a simulated clock, while servers,
network and processes fail, and checks every promise of spec/algorithm.md after
every run. The seed of a run decides everything that happens in it.
Its servers are independent, unless --with names a topology. With "any", the
seeds take turns on those, on Sentinels, a moving address, a cluster and a quorum.

  --seeds N      how many runs (default 1000)
  --from S       the first seed (default: a new one, which is printed)
  --first        stop at the first violation
  --out FOLDER   write the history of each run there, as JSON lines (default: only
                 of a run with a violation, to ${FAILURES_FOLDER})
  --seed S       show one run, event by event; with --jsonl: as JSON lines
  --with A,B     add these variants to every run:
${folded(`                 ${ALL_VARIANTS}`, " ".repeat(17))}

exit codes: 0 every promise was kept; 1 one was broken; 2 wrong arguments`;

const FAILURES_SHOWN_MAX = 20;

/** The runs cause these on purpose: some observers throw, and some single tries get a `waitMs`. */
const INTENDED_WARNINGS = ["HOLDFAST_OBSERVER", "HOLDFAST_ARGUMENT"];

/** Resolves to the exit code. */
export function simCommand(args: readonly string[], output: CommandOutput): Promise<number> {
  return exitCodeOrUsage(() => run(parse(args), output), output);
}

async function run(args: Arguments, output: CommandOutput): Promise<number> {
  if (!args.help) return args.seed === undefined ? runMany(args, output) : replay(args.seed, args, output);
  output.line(HELP);
  return 0;
}

type Arguments = ReturnType<typeof parse>;

function parse(args: readonly string[]) {
  const { values, positionals } = parsedFlags(args, {
    seeds: { type: "string", default: "1000" },
    from: { type: "string" },
    seed: { type: "string" },
    with: { type: "string", default: "" },
    first: { type: "boolean", default: false },
    out: { type: "string" },
    jsonl: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  });
  if (positionals.length > 0) throw new UsageError(`unexpected ${JSON.stringify(positionals[0])}`);
  const from = values.from === undefined ? randomInt(1, 2 ** 40) : positiveInteger("from", values.from);
  return {
    ...values,
    from,
    seeds: positiveInteger("seeds", values.seeds),
    variants: variantsIn(values.with),
  };
}

function positiveInteger(option: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new UsageError(`--${option} must be a positive integer, got ${JSON.stringify(text)}`);
}

function variantsIn(list: string): Variant[] {
  const names = list.split(",").map((name) => name.trim());
  return names
    .filter((name) => name !== "")
    .map((name) => {
      if (isVariant(name)) return name;
      throw new UsageError(`--with: unknown variant ${JSON.stringify(name)}; choose from ${ALL_VARIANTS}`);
    });
}

async function runMany(args: Arguments, output: CommandOutput): Promise<number> {
  const { seeds, from, variants, first, out } = args;
  const began = realMs();
  output.line(`${seeds} runs from seed ${from}`);
  const threads = Math.max(1, Math.min(availableParallelism(), seeds));
  if (out !== undefined) orUsage(() => makeFolder(out));
  const common = {
    end: from + seeds,
    step: threads,
    variants,
    first,
    out,
    failuresOut: FAILURES_FOLDER,
    stop: new SharedArrayBuffer(4),
  };
  const parts = await Promise.all(
    Array.from({ length: threads }, (_, thread) => inThread({ ...common, from: from + thread })),
  );
  const summary = parts.reduce(added, emptySummary());
  const flags = variants.length === 0 ? "" : ` --with ${JSON.stringify(variants.join(","))}`;
  print(summary, realMs() - began, flags, output);
  return summary.failures.length > 0 ? 1 : 0;
}

/** Seeds are assigned round-robin, which spreads the long runs over the threads. */
function inThread(share: Share): Promise<Summary> {
  const worker = new Worker(new URL("./worker.js", import.meta.url), {
    workerData: share,
    execArgv: INTENDED_WARNINGS.map((code) => `--disable-warning=${code}`),
    // Histories are garbage after their run; a large young generation collects them cheaply.
    resourceLimits: { maxYoungGenerationSizeMb: 96 },
  });
  return new Promise((resolve, reject) => {
    worker.once("message", resolve);
    worker.once("error", reject);
  });
}

function print(summary: Summary, tookMs: number, args: string, { line, name }: CommandOutput): void {
  const hours = (summary.virtualMs / 3_600_000).toFixed(2);
  const topologies = Object.entries(summary.topologies).map(([kind, runs]) => `${runs} ${kind}`);
  line(`
  runs                ${summary.runs} (${summary.brokenRuns} with an assumption broken on purpose)
  topologies          ${topologies.join(", ")}
  virtual time        ${hours} h in ${(tookMs / 1_000).toFixed(1)} s
  acquires, leases    ${summary.acquires}, ${summary.leases}
  extensions, losses  ${summary.extensions}, ${summary.losses}
  outlived a failover ${summary.survivors} leases
  calls for free keys ${summary.probes}, by running, idle and new processes
  votes               ${summary.votes}
  writes              ${summary.storedWrites} stored, ${summary.refusedWrites} refused for their fence
  slowest recovery    ${(summary.slowestRecoveryMs / 1_000).toFixed(1)} s from healing to every client's lease
  faults`);
  const faults = Object.entries(summary.faults).sort(([, a], [, b]) => b - a);
  for (const [fault, times] of faults) line(`    ${String(times).padStart(7)}  ${fault}`);
  line(summary.failures.length === 0 ? "\nNo property was violated." : "");
  for (const { seed, violations } of summary.failures.slice(0, FAILURES_SHOWN_MAX)) {
    const [first] = violations;
    line(`${first?.property} VIOLATED at ${first?.at.toFixed(3)} ms: ${first?.detail}`);
    line(`  replay: ${name} --seed ${seed}${args}`);
  }
}

/** As `--disable-warning` does for a thread. Node prints warnings from a listener of its own. */
function hideIntendedWarnings(): void {
  const listeners = process.listeners("warning");
  process.removeAllListeners("warning").on("warning", (warning: NodeJS.ErrnoException) => {
    if (!INTENDED_WARNINGS.includes(warning.code ?? "")) for (const listener of listeners) listener(warning);
  });
}

async function replay(
  seed: string,
  { variants, jsonl }: Arguments,
  { line }: CommandOutput,
): Promise<number> {
  hideIntendedWarnings();
  const { plan, history, violations } = await runSeed(seed, variants);
  const exitCode = violations.length > 0 ? 1 : 0;
  if (jsonl) {
    line(linesOf(history).trimEnd());
    return exitCode;
  }
  const { nodes, clients, keys, ttlMs, clockWindowMs, broken, topology } = plan;
  line(
    `seed ${seed}: ${nodes} nodes, ${clients} clients, keys ${keys.join(" ")}, ttl ${ttlMs} ms, window ${clockWindowMs} ms`,
  );
  if (topology !== undefined) line(`topology: ${topology.kind}, with ${JSON.stringify(optionsOf(plan))}`);
  line(`faults: ${[...plan.faults.keys(), ...(topology?.faults.keys() ?? [])].join(", ") || "none"}`);
  line(`lockers per client: ${plan.lockersPerClient}; traits: ${plan.traits.join(", ") || "none"}`);
  if (broken.length > 0) line(`assumptions broken on purpose: ${broken.join(", ")}`);
  line("");
  for (const text of timelineOf(history)) line(text);
  line(`\nsha256 of the history: ${createHash("sha256").update(linesOf(history)).digest("hex")}`);
  for (const { property, at, detail } of violations)
    line(`${property} VIOLATED at ${at.toFixed(3)} ms: ${detail}`);
  return exitCode;
}

function realMs(): number {
  // oxlint-disable-next-line no-restricted-properties -- Only the summary shows it; no run depends on it.
  return process.uptime() * 1_000;
}
