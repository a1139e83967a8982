/** The tables of docs/performance.md and docs/regions.md, which `npm run bench -- --write` renews. */
import type { IdleCommands } from "../round-trips/idle.ts";
import { DISTANCES, type Latencies, type Step } from "../round-trips/latency.ts";
import type { Place, ServiceCost } from "../round-trips/service.ts";
import type { ProcessCost } from "../round-trips/whole-process.ts";
import { counted } from "../../src/support/text.ts";
import { isOurs, type Name, oursFor, PEERS, PIPELINED } from "./contestants.ts";
import { bestOf, valuesOf } from "./ratios.ts";
import type { Row } from "./suites.ts";

/** The first row has the headings. */
export type Table = readonly (readonly string[])[];

const SHOWN = ["holdfast", "redlock 5", "redis-semaphore"] as const;

function figure(value: number, unit = "", digits = 0): string {
  if (!Number.isFinite(value)) return "–";
  return (
    value.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits }) + unit
  );
}

const ms = (value: number): string => figure(value, " ms", value < 10 ? 1 : 0);

/** A row for each place, with holdfast's time as a multiple of the fastest other library's. */
function costRows(
  costs: readonly ServiceCost[],
  of: "usingMs" | "firstLockMs",
  label: (place: Place) => string,
) {
  return [...new Set(costs.map(({ place }) => place))].map((place) => {
    const [ours = NaN, ...others] = SHOWN.map(
      (name) => costs.find((cost) => cost.place === place && cost.name === name)?.[of] ?? NaN,
    );
    const cell = (value: number) => figure(value, " ms", value < 10 ? 2 : 0);
    return [label(place), ...[ours, ...others].map(cell), figure(ours / Math.min(...others), "", 2)];
  });
}

export function serviceTable(costs: readonly ServiceCost[]): Table {
  const where = ({ tripsMs }: Place) =>
    `${tripsMs.length} servers, ${tripsMs[0] ? `${tripsMs[0]} ms away` : "near"}`;
  return [
    ["Median", ...SHOWN, "Times the fastest"],
    ...costRows(costs, "usingMs", (place) => `\`using\`, ${where(place)}`),
    ...costRows(costs, "firstLockMs", (place) => `First lock, ${where(place)}`),
  ];
}

export function regionsTable(costs: readonly ServiceCost[]): Table {
  return [
    ["Round trips", ...SHOWN, "Times the fastest"],
    ...costRows(costs, "usingMs", ({ tripsMs }) => `${tripsMs.join(", ")} ms`),
  ];
}

export function firstLockTable(costs: readonly ProcessCost[]): Table {
  const rows = [...new Set(costs.map(({ nodes }) => nodes))].flatMap((nodes) => {
    const shown = SHOWN.map((name) => costs.find((cost) => cost.name === name && cost.nodes === nodes));
    return [
      [`Time, ${counted(nodes, "server")}`, ...shown.map((cost) => ms(cost?.ms ?? NaN))],
      [`CPU time, ${counted(nodes, "server")}`, ...shown.map((cost) => ms(cost?.cpuMs ?? NaN))],
    ];
  });
  return [["From start to exit", ...SHOWN], ...rows];
}

export function oneServerTable({ counts, timings }: Latencies, idle: readonly IdleCommands[]): Table {
  const row = (label: string, cell: (name: Name) => string) => [
    label,
    ...SHOWN.map((name) => cell(isOurs(name) ? oursFor(1) : name)),
  ];
  const of = <T extends { name: Name; step: Step; nodes: number }>(
    all: readonly T[],
    name: Name,
    step: Step,
  ) => all.filter((each) => each.name === name && each.step === step && each.nodes === 1);
  const count = (name: Name, step: Step) => figure(of(counts, name, step)[0]?.roundTrips ?? NaN);
  const timed = DISTANCES.flatMap(({ roundTripMs }) => {
    const here = timings.filter((timing) => timing.roundTripMs === roundTripMs);
    const best = (step: Step) => (name: Name) => ms(Math.min(...of(here, name, step).map((each) => each.ms)));
    return [
      row(`First lock, ${roundTripMs} ms away`, best("first lock")),
      row(`\`using\`, ${roundTripMs} ms away`, best("using")),
      row(`\`using\`, ${roundTripMs} ms away, release not awaited`, best("using, release unawaited")),
    ];
  });
  return [
    ["On one server", ...SHOWN],
    row("Round trips to the first lock", (name) => count(name, "first lock")),
    row("The same without ioredis's handshake", (name) =>
      count(name, isOurs(name) ? "first lock" : "first lock, no handshake"),
    ),
    ...timed,
    row("Commands of an idle process in a month", (name) =>
      figure(idle.find((each) => each.name === name)?.perMonth ?? NaN),
    ),
  ];
}

export function throughputTable(rows: readonly Row[]): Table {
  const ours = rows.filter(({ suite, name }) => suite === "throughput" && isOurs(name));
  const lines = ours.map((row) => {
    const values = valuesOf(rows, row, "pairs/s");
    const own = values.get(row.name) ?? NaN;
    const ratioTo = (names: readonly Name[]) =>
      figure(
        own /
          bestOf(
            names.flatMap((name) => values.get(name) ?? []),
            "pairs/s",
          ),
        "",
        2,
      );
    return [
      String(row.nodes),
      row.at,
      figure(100 * Math.round(own / 100)),
      ratioTo(PEERS),
      ratioTo(PIPELINED),
    ];
  });
  lines.sort((a, b) => Number(a[0]) - Number(b[0]) || Number(a[1]) - Number(b[1]));
  return [
    [
      "Servers",
      "Locks in flight",
      "Locks per second",
      "Against the fastest",
      "Against the fastest with pipelining",
    ],
    ...lines,
  ];
}

/** Replaces the table of a section, or adds one at its end. The layout is Prettier's. */
export function withTable(page: string, heading: string, [head = [], ...rows]: Table): string {
  const widths = head.map((_, column) => Math.max(...[head, ...rows].map((row) => row[column]?.length ?? 0)));
  const table = [head, widths.map((width) => "-".repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")} |\n`)
    .join("");
  const sections = page.split(/^(?=## )/m);
  const index = sections.findIndex((section) => section.startsWith(`## ${heading}\n`));
  const section = sections[index];
  if (section === undefined) throw new Error(`the page has no section "${heading}"`);
  const old = /(?:^\|.*\n)+/m;
  sections[index] = old.test(section) ? section.replace(old, () => table) : `${section}${table}\n`;
  return sections.join("");
}
