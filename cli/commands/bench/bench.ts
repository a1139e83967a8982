/** `holdfast bench`: recommends a mode for a load, or measures existing nodes (nodes.ts). */
import { type Load, measureLoad, SECTION_MS_MAX } from "../../../lab/chaos/load/measure.ts";
import { findRedisServer } from "../../../lab/chaos/servers/redis-binary.ts";
import { whenStopped } from "../../../lab/usage.ts";
import { formatDuration, messageOf, printableJson, shown, variable } from "../../../src/for-cli.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { NODE_FLAGS, parsedFlags } from "../../flags.ts";
import { wrapText } from "../../output/layout.ts";
import type { Terminal } from "../../output/terminal.ts";
import { type Advice, recommendMode, renderBars, TOO_NOISY } from "./advice.ts";
import { describeLoad, hasLoadFlags, LOAD_DEFAULTS, LOAD_FLAGS, parseLoad, promptForLoad } from "./load.ts";
import { benchNodes } from "./nodes.ts";

const HELP = `usage: holdfast bench [--processes N] [--section 20ms] [--keys N]
                      [--distance 1ms] [--json]
       holdfast bench [--at 1,10,100] [--for 3s] [--json] [--nodes ...]

Which mode for your load? Measures the load on Redis servers of its own in half a
minute, and recommends a mode. On a terminal, bench without flags asks for it.

  --processes N      processes that want locks (default ${LOAD_DEFAULTS.processes})
  --section 20ms     how long each keeps its lock (default ${LOAD_DEFAULTS.section})
  --keys N           keys that they share (default ${LOAD_DEFAULTS.keys})
  --distance 1ms     round trip to your servers (default ${LOAD_DEFAULTS.distance})

With --nodes or HOLDFAST_NODES, measures latency and throughput of locks on your
nodes. Each lock has a key of its own (holdfast-bench:...). The load slows down
other clients of these nodes.

  --at 1,10,100      locks in flight, one run for each number (default 1,10,100)
  --for 3s           duration of each run (default 3s)

exit codes: 0 measured; ${EXIT.failed} nothing could be measured in time; ${EXIT.unreachable} too few nodes can
vote, or no server program found`;

const TIME_LIMIT_MS = 110_000;
/** If one of these is set, the user's own nodes are measured. */
const NODE_VARIABLES = ["HOLDFAST_NODES", "HOLDFAST_CONFIG"];
const NODE_BENCH_FLAGS = ["nodes", "mode", "ttl", "config", "at", "for"];

export const benchCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...LOAD_FLAGS,
      ...NODE_FLAGS,
      at: { type: "string", default: "1,10,100" },
      for: { type: "string", default: "3s" },
    });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    // Checks the raw arguments, since `values` includes defaults.
    const nodeFlag = NODE_BENCH_FLAGS.find((name) => args.some((word) => word.split("=")[0] === `--${name}`));
    if (hasLoadFlags(values)) {
      if (nodeFlag !== undefined)
        throw new UsageError(`--${nodeFlag} has no effect on a load, which gets servers of its own`);
      return recommend(parseLoad(values), values.json, out);
    }
    const hasNodes = nodeFlag !== undefined || NODE_VARIABLES.some((name) => variable(name) !== undefined);
    const canAsk = out.isTerminal && process.stdin.isTTY && !values.json;
    if (hasNodes) return benchNodes(values, out);
    if (!canAsk)
      throw new UsageError(
        "no nodes: give --nodes redis://host:6379,..., or describe your load, such as --processes 4",
      );
    const load = await promptForLoad(out);
    return load === undefined ? EXIT.interrupted : recommend(load, false, out);
  },
};

async function recommend(load: Load, isJson: boolean, out: Terminal): Promise<number> {
  try {
    findRedisServer();
  } catch (error) {
    out.error(`holdfast bench: ${messageOf(error)}`);
    return EXIT.unreachable;
  }
  const interrupted = new AbortController();
  const stopListening = whenStopped(() => interrupted.abort());
  const signal = AbortSignal.any([interrupted.signal, AbortSignal.timeout(TIME_LIMIT_MS)]);
  const progress = out.progress();
  progress.update("holdfast: starting servers and processes");
  try {
    const measured = await measureLoad(load, {
      signal,
      tell: (mode, run, runs) => progress.update(`holdfast: measuring "${mode}" (run ${run} of ${runs})`),
    });
    progress.close();
    if (interrupted.signal.aborted) return EXIT.interrupted;
    const advice = recommendMode(load, measured);
    if (advice === undefined) {
      out.error(
        `holdfast bench: nothing was measured in ${formatDuration(TIME_LIMIT_MS)}. ${TOO_NOISY} Try again when it is idle.`,
      );
      return EXIT.failed;
    }
    if (isJson) out.line(printableJson({ load, ...advice }));
    else print(load, advice, out);
    return EXIT.ok;
  } finally {
    progress.close();
    stopListening();
  }
}

function print(load: Load, advice: Advice, out: Terminal): void {
  const { paint } = out;
  const width = Math.min(out.columns, 80);
  const wrap = (text: string): string =>
    wrapText(text, width)
      .map((line) => line.trimStart())
      .join("\n");
  const say = (text: string): void => out.line(wrap(text));
  say(`${describeLoad(load)}.`);
  out.line("");
  for (const line of renderBars(load, advice)) out.line(line);
  out.line("");
  if (!advice.isTooNoisy) out.line(paint.strong(`Use mode: "${advice.mode}".`));
  say(advice.reason);
  if (load.sectionMs > SECTION_MS_MAX)
    say(
      `Measured with ${formatDuration(SECTION_MS_MAX)} of work in each turn: what a lock costs does not depend on it.`,
    );
  if (advice.warning !== undefined) out.error(wrap(advice.warning));
}
