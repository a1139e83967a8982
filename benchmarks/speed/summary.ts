/** The table of the default run, in 80 columns: a row per figure and a column per library. */
import { counted } from "../../src/support/text.ts";
import { grouped, rounded } from "../output.ts";
import { isOurs, type Name, PEERS, PIPELINED } from "./contestants.ts";
import { PARTS } from "./overview.ts";
import { bestOf, isMoreBetter, valuesOf } from "./ratios.ts";
import type { Row } from "./suites.ts";

interface Line extends Pick<Row, "suite" | "nodes" | "at"> {
  readonly label: string;
  readonly figure: string;
  /** Default: `PEERS`. */
  readonly peers?: readonly Name[];
  readonly shown: (value: number) => string;
}

const perSecond = (value: number): string => `${grouped(value)}/s`;
const us = (value: number): string => `${rounded(value)} µs`;
const ms = (value: number): string => `${(value / 1_000).toFixed(1)} ms`;
const share = (value: number): string => value.toFixed(2);

const pairs = (nodes: number, atOnce: readonly number[]): Line[] =>
  atOnce.flatMap((at) => {
    const label = `${counted(nodes, "node")}, ${at} at once`;
    const line = { label, suite: "throughput", nodes, at: String(at), figure: "pairs/s", shown: perSecond };
    return at < 10 ? [line] : [line, { ...line, label: "  others pipelined", peers: PIPELINED }];
  });
const cpu = (whose: string, at: string): Line => ({
  label: `${whose} CPU, ${at}`,
  suite: "throughput",
  nodes: 1,
  at,
  figure: `${whose} CPU µs`,
  shown: us,
});

const PROCESSES = { suite: "processes", nodes: 1, at: "5" };
const LINES: readonly Line[] = [
  ...PARTS.flatMap((part) => (part.suite === "throughput" ? pairs(part.nodes, part.concurrencies) : [])),
  cpu("client", "1"),
  cpu("client", "200"),
  cpu("server", "1"),
  cpu("server", "200"),
  { label: "first 2,000, p99", suite: "first", nodes: 1, at: "1", figure: "p99 µs", shown: ms },
  { ...PROCESSES, label: "5 processes, turns", figure: "turns/s", shown: perSecond },
  { ...PROCESSES, label: "the slowest of them", figure: "slowest process", shown: share },
];

/** Two-line headings, to fit the width. */
const HEADS: Readonly<Record<string, readonly [string, string]>> = {
  "redlock 5": ["redlock", "5"],
  "redlock 4": ["redlock", "4"],
  "@sesamecare-oss/redlock": ["@sesame-", "care-oss"],
  "redis-semaphore": ["redis-", "semaphore"],
  "redlock-universal": ["redlock-", "universal"],
};
const [LABEL, FIGURE, RATIO] = [20, 9, 6];

export const LEGEND = `Acquire-release pairs per second, CPU time per pair, and a new process's p99.
5 processes contend for one key and hold it for 5 ms; "slowest" is that
process's turns divided by the mean. After holdfast's figure comes each
library's ratio to the best library other than holdfast: above 1 is better.
"others pipelined": their ioredis clients have enableAutoPipelining: true.`;

const PEER_HEADS = PEERS.map((name) => HEADS[name] ?? ["", name]);
const PEER_WIDTHS = PEER_HEADS.map((head) => 1 + Math.max(...head.map(({ length }) => length)));

function peerCells(texts: readonly string[]): string {
  return texts.map((text, index) => text.padStart(PEER_WIDTHS[index] ?? 0)).join("");
}

export const PEER_HEADINGS: readonly string[] = ["", "holdfast"].map(
  (ours, line) =>
    ours.padStart(LABEL + FIGURE + RATIO) + peerCells(PEER_HEADS.map((head) => head[line] ?? "")),
);

export function tableLine(label: string, ours: string, ratio: string, peers: readonly string[]): string {
  return label.padEnd(LABEL) + ours.padStart(FIGURE) + ratio.padStart(RATIO) + peerCells(peers);
}

export function summaryOf(rows: readonly Row[]): string {
  const lines = LINES.map(({ label, figure, shown, peers = PEERS, ...setting }) => {
    const values = valuesOf(rows, setting, figure);
    const others = peers.map((name) => values.get(name));
    const measured = others.filter((value) => value !== undefined);
    const best = bestOf(measured, figure);
    const ratio = (value = NaN): string => ratioText(isMoreBetter(figure) ? value / best : best / value);
    const own = [...values].find(([name]) => isOurs(name))?.[1];
    return tableLine(label, own === undefined ? "–" : shown(own), ratio(own), others.map(ratio));
  });
  return [...PEER_HEADINGS, ...lines].join("\n");
}

export function ratioText(ratio: number): string {
  if (Number.isNaN(ratio)) return "–";
  if (ratio >= 100) return ">99";
  return ratio < 10 ? ratio.toFixed(2) : ratio.toFixed(0);
}

const STEPS = "▁▂▃▄▅▆▇█";

/** Throughput on one node by concurrency, on a logarithmic scale. */
export function smallCurve(rows: readonly Row[]): string {
  const here = rows.filter(
    ({ suite, nodes, name }) => suite === "throughput" && nodes === 1 && !PIPELINED.includes(name),
  );
  const names = [...new Set(here.map(({ name }) => name))];
  const places = [...new Set(here.map(({ at }) => at))];
  const logs = here.map(({ figures }) => Math.log(figures["pairs/s"] || 1));
  const [least, most] = [Math.min(...logs), Math.max(...logs)];
  const step = (value: number): string =>
    STEPS[Math.round(((STEPS.length - 1) * (Math.log(value) - least)) / (most - least || 1))] ?? "";
  const label = (text: string): string => text.padEnd(25);
  return [
    `${label("pairs/s on one node")}${places.map((at) => at.padEnd(5)).join("")}at once`,
    ...names.map((name) => {
      const bars = here.filter((row) => row.name === name).map((row) => step(row.figures["pairs/s"] || 1));
      return `${label(isOurs(name) ? "holdfast" : name)}${bars.map((bar) => bar.repeat(4)).join(" ")}`;
    }),
  ].join("\n");
}
