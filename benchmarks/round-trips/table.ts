/** The table of round trips, in 80 columns: a row per figure, and each library's own value. */
import { counted } from "../../src/text.ts";
import { grouped } from "../output.ts";
import { isOurs, type Name, PEERS } from "../speed/contestants.ts";
import { PEER_HEADINGS, ratioText, tableLine } from "../speed/summary.ts";
import type { IdleCommands } from "./idle.ts";
import { DISTANCES, NODES, type Step, type Timing } from "./latency.ts";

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

/** `ours` is the step to compare with, where only the other libraries have this one. */
const LINES: readonly { step: Step; ours?: Step; label: (nodes: string) => string }[] = [
  { step: "first lock", label: (nodes) => `first lock, ${nodes}` },
  { step: "first lock, no handshake", ours: "first lock", label: () => " others no handshake" },
  { step: "using", label: (nodes) => `using, ${nodes}` },
  { step: "using, release unawaited", label: () => " release unawaited" },
];

export function roundTripsTable(timings: readonly Timing[], idle: readonly IdleCommands[]): string {
  const blocks = DISTANCES.map(({ roundTripMs }) => distanceBlock(timings, roundTripMs));
  return [...PEER_HEADINGS, ...blocks.flat(), ...idleBlock(idle)].join("\n");
}

function distanceBlock(timings: readonly Timing[], roundTripMs: number): string[] {
  const lines = NODES.flatMap((nodes) => {
    const here = timings.filter((each) => each.roundTripMs === roundTripMs && each.nodes === nodes);
    return LINES.map(({ step, ours = step, label }) => {
      const values = here
        .filter((each) => each.step === (isOurs(each.name) ? ours : step))
        .map(({ name, ms }) => ({ name, value: ms / roundTripMs }));
      return lineOf(label(counted(nodes, "node")), values, (value) => value.toFixed(1));
    });
  });
  return [`Round trips of ${roundTripMs} ms`, ...lines];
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
