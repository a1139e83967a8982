/** The table of the default run: a line for each figure, a column for each library, in 80 columns of a terminal. */
import { isOurs, type Name, PEERS, PIPELINED } from "./contestants.ts";
import { isMoreBetter } from "./overview.ts";
import type { Row } from "./suites.ts";
import { grouped } from "../columns.ts";

interface Line {
  readonly label: string;
  readonly suite: string;
  readonly nodes: number;
  readonly at: string;
  readonly figure: string;
  /** Default: with the default settings of ioredis. */
  readonly peers?: readonly Name[];
  readonly shown: (value: number) => string;
}

const perSecond = (value: number): string => `${grouped(value)}/s`;
const us = (value: number): string => `${value.toFixed(value < 10 ? 1 : 0)} µs`;
const ms = (value: number): string => `${(value / 1_000).toFixed(1)} ms`;
const share = (value: number): string => value.toFixed(2);

const pairs = (nodes: number, atOnce: readonly number[]): Line[] =>
  atOnce.flatMap((at) => {
    const label = `${nodes === 1 ? "1 node" : `${nodes} nodes`}, ${at} at once`;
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

const LINES: readonly Line[] = [
  ...pairs(1, [1, 3, 10, 50, 200]),
  ...pairs(3, [1, 10]),
  ...pairs(5, [1, 10, 200]),
  cpu("client", "1"),
  cpu("client", "200"),
  cpu("server", "1"),
  cpu("server", "200"),
  { label: "first 2,000, p99", suite: "first", nodes: 1, at: "1", figure: "p99 µs", shown: ms },
  { label: "5 processes, turns", suite: "processes", nodes: 1, at: "5", figure: "turns/s", shown: perSecond },
  {
    label: "the slowest of them",
    suite: "processes",
    nodes: 1,
    at: "5",
    figure: "slowest process",
    shown: share,
  },
];

/** Names over two lines, so that all fit beside each other. */
const HEADS: Readonly<Record<string, readonly [string, string]>> = {
  "redlock 5": ["redlock", "5"],
  "redlock 4": ["redlock", "4"],
  "@sesamecare-oss/redlock": ["@sesame-", "care-oss"],
  "redis-semaphore": ["redis-", "semaphore"],
  "redlock-universal": ["redlock-", "universal"],
};
const [LABEL, FIGURE, RATIO] = [20, 9, 6];

export const LEGEND = `Pairs of acquire and release a second, CPU time of a pair, and the p99 of a new
process. 5 processes contend for one key, with sections of 5 ms; the slowest
has this part of the mean turns. holdfast's figure comes first, then the ratio
of each library to the best of the others: above 1 is better, in every line.
"others pipelined": their ioredis clients have enableAutoPipelining: true.`;

export function summaryOf(rows: readonly Row[]): string {
  const heads = PEERS.map((name) => HEADS[name] ?? ["", name]);
  const widths = heads.map((head) => 1 + Math.max(...head.map(({ length }) => length)));
  const lineOf = (label: string, figure: string, ratio: string, others: readonly string[]): string =>
    [
      label.padEnd(LABEL),
      figure.padStart(FIGURE),
      ratio.padStart(RATIO),
      ...others.map((text, index) => text.padStart(widths[index] ?? 0)),
    ]
      .join("")
      .trimEnd();
  const headOf = (own: string, line: 0 | 1): string =>
    `${own.padStart(LABEL + FIGURE + RATIO)}${heads.map((head, index) => head[line].padStart(widths[index] ?? 0)).join("")}`;
  return [
    headOf("", 0),
    headOf("holdfast", 1),
    ...LINES.map((line) => {
      const values = valuesOf(line, rows);
      const { peers = PEERS } = line;
      const others = peers.flatMap((name) => values.get(name) ?? []);
      const best = others.length === 0 ? NaN : bestOf(line.figure, others);
      const ratio = (value: number | undefined): string =>
        value === undefined ? "–" : ratioText(isMoreBetter(line.figure) ? value / best : best / value);
      const own = [...values].find(([name]) => isOurs(name))?.[1];
      const figure = own === undefined ? "–" : line.shown(own);
      return lineOf(
        line.label,
        figure,
        ratio(own),
        peers.map((name) => ratio(values.get(name))),
      );
    }),
  ].join("\n");
}

function valuesOf({ suite, nodes, at, figure }: Line, rows: readonly Row[]): Map<Name, number> {
  const here = rows.filter((row) => row.suite === suite && row.nodes === nodes && row.at === at);
  return new Map(here.map(({ name, figures }) => [name, figures[figure] ?? Number.NaN]));
}

function bestOf(figure: string, values: readonly number[]): number {
  return isMoreBetter(figure) ? Math.max(...values) : Math.min(...values);
}

function ratioText(ratio: number): string {
  if (Number.isNaN(ratio)) return "–";
  if (ratio >= 100) return ">99";
  return ratio < 10 ? ratio.toFixed(2) : ratio.toFixed(0);
}

const STEPS = "▁▂▃▄▅▆▇█";

/** Pairs a second on one node over the locks at once, both logarithmic. */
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
