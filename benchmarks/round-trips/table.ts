/** The table of round trips, in 80 columns: a row per figure, and each library's own value. */
import { counted } from "../../src/support/text.ts";
import { grouped } from "../output.ts";
import { isOurs, type Name, PEERS } from "../speed/contestants.ts";
import { PEER_HEADINGS, ratioText, tableLine } from "../speed/summary.ts";
import type { IdleCommands } from "./idle.ts";
import { type Count, DISTANCES, type Latencies, NODES, type Step, type Timing } from "./latency.ts";

export const ROUND_TRIPS_LEGEND = `Each library's own figure; lower is better. The ratio after holdfast's is the
best other library's figure divided by it: above 1, holdfast is better.
"first lock": from creating the locker or the clients; TCP's handshake is extra.
"others no handshake": their ioredis clients skip INFO and CLIENT SETINFO.
"release unawaited": awaitRelease: false; the others' release isn't awaited.
"a month": holdfast's is 30 times a simulated day, the others' their count
scaled up.`;

interface Value {
  readonly name: Name;
  readonly value: number;
}

interface Line {
  readonly step: Step;
  /** holdfast's step, where only the other libraries have this one. */
  readonly ours?: Step;
  readonly label: (nodes: string) => string;
}

const FIRST_LOCK_LINES: readonly Line[] = [
  { step: "first lock", label: (nodes) => `first lock, ${nodes}` },
  { step: "first lock, no handshake", ours: "first lock", label: () => " others no handshake" },
];
const USING_LINES: readonly Line[] = [
  { step: "using", label: (nodes) => `using, ${nodes}` },
  { step: "using, release unawaited", label: () => " release unawaited" },
];

export function roundTripsTable({ counts, timings }: Latencies, idle: readonly IdleCommands[]): string {
  const timed = DISTANCES.flatMap(({ roundTripMs }) => timedBlock(timings, roundTripMs));
  return [...PEER_HEADINGS, ...countedBlock(counts), ...timed, ...idleBlock(idle)].join("\n");
}

function countedBlock(counts: readonly Count[]): string[] {
  const values = counts.map((count) => ({ ...count, value: count.roundTrips }));
  return ["Round trips, counted", ...linesOf(FIRST_LOCK_LINES, values, grouped)];
}

function timedBlock(timings: readonly Timing[], roundTripMs: number): string[] {
  const values = timings
    .filter((timing) => timing.roundTripMs === roundTripMs)
    .map((timing) => ({ ...timing, value: timing.ms / roundTripMs }));
  const lines = linesOf([...FIRST_LOCK_LINES, ...USING_LINES], values, (value) => value.toFixed(1));
  return [`Time, in round trips of ${roundTripMs} ms`, ...lines];
}

function linesOf(
  lines: readonly Line[],
  values: readonly (Value & Pick<Timing, "step" | "nodes">)[],
  shown: (value: number) => string,
): string[] {
  return NODES.flatMap((nodes) =>
    lines.map(({ step, ours = step, label }) => {
      const here = values.filter(
        (each) => each.nodes === nodes && each.step === (isOurs(each.name) ? ours : step),
      );
      return lineOf(label(counted(nodes, "node")), here, shown);
    }),
  );
}

function idleBlock(idle: readonly IdleCommands[]): string[] {
  const seconds = Math.round((idle[0]?.watchedMs ?? 0) / 1_000);
  const counts = idle.map(({ name, counted: value }) => ({ name, value }));
  const months = idle.map(({ name, perMonth: value }) => ({ name, value }));
  return [
    "Commands of an idle process",
    lineOf(`its first ${seconds} s`, counts, grouped),
    lineOf("a month", months, grouped),
  ];
}

/** Noise only makes a figure worse, so each library shows its lowest. */
function lineOf(label: string, values: readonly Value[], shown: (value: number) => string): string {
  const lowest = (isOf: (name: Name) => boolean): number =>
    Math.min(...values.filter(({ name }) => isOf(name)).map(({ value }) => value));
  const text = (value: number): string => (Number.isFinite(value) ? shown(value) : "–");
  const ours = lowest(isOurs);
  const peers = PEERS.map((peer) => lowest((name) => name === peer));
  const best = Math.min(...peers);
  const ratio = Number.isFinite(ours + best) ? best / ours : NaN;
  return tableLine(label, text(ours), ratioText(ratio), peers.map(text));
}
