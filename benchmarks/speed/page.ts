/** The HTML page of `npm run bench`. */
import { type Bar, barChart } from "../../lab/chaos/report/bars.ts";
import { type Content, type Markup, tag } from "../../lab/chaos/report/markup.ts";
import { counted } from "../../src/support/text.ts";
import { page, paragraph, section } from "../page.ts";
import { type Name, FLOORS, isFloor, isOurs, PEERS, PIPELINED } from "./contestants.ts";
import { type Curve, CURVE_STYLE, curveChart, grouped } from "./curves.ts";
import { isMoreBetter } from "./ratios.ts";
import { type Row, SUITES } from "./suites.ts";

const TITLE = "What a lock costs";
const INTRODUCTION = [
  "All libraries took turns on the same servers. The best is on top. ",
  tag("strong", {}, "The floor"),
  " is the minimum that any lock needs: a bare SET NX PX to acquire, and a small script to release. ",
  "It has no retries, validity or fences. “Pipelined” adds the auto-pipelining of ioredis.",
];

interface View {
  readonly title: string;
  readonly about: string;
  readonly figure: string;
  readonly unit: string;
  /** A secondary figure beside each bar. */
  readonly note?: (figures: Row["figures"]) => string | undefined;
  /** The label of the x axis, for a line chart. */
  readonly over?: string;
  /** Shows only this setting. */
  readonly at?: string;
}

const LATENCY: View = {
  title: "Time for one lock",
  about: "from the call to the end of the release; the median, in microseconds; lower is better",
  figure: "p50 µs",
  unit: "µs",
  note: (figures) => `p99: ${grouped(figures["p99 µs"] ?? 0)}`,
};

const RATE: View = {
  title: "Locks in a second",
  about: "higher is better; both scales are logarithmic",
  figure: "pairs/s",
  unit: "a second",
};

const VIEWS: Readonly<Record<string, readonly View[]>> = {
  latency: [LATENCY],
  first: [LATENCY],
  delayed: [LATENCY],
  faults: [LATENCY],
  "multi-key": [LATENCY],
  throughput: [
    { ...RATE, over: "locks at once" },
    {
      title: "Processor time for one lock, 200 at once",
      about: "of the client, in microseconds; lower is better",
      figure: "client CPU µs",
      unit: "µs",
      note: (figures) => `all servers: ${grouped(figures["server CPU µs"] ?? 0)}`,
      at: "200",
    },
  ],
  contended: [
    { ...RATE, title: "Turns in a second", over: "calls that want one key" },
    {
      title: "Waiting for a turn, 200 calls want one key",
      about: "p99, in milliseconds; lower is better",
      figure: "p99 ms",
      unit: "ms",
      note: ({ "given up %": givenUp = 0 }) => (givenUp > 0 ? `gives up ${givenUp.toFixed(0)} %` : undefined),
      at: "200",
    },
  ],
  processes: [
    {
      title: "Turns in a second",
      about: "of all processes together; higher is better",
      figure: "turns/s",
      unit: "a second",
      note: (figures) => `slowest process: ${(figures["slowest process"] ?? 0).toFixed(2)} of the mean`,
    },
  ],
  held: [
    {
      title: "Memory of a lock that is held",
      about: "in bytes; lower is better",
      figure: "heap bytes per lease",
      unit: "bytes",
      note: (figures) => `processor: ${(figures["client CPU %"] ?? 0).toFixed(1)} %`,
    },
  ],
  shards: [{ ...RATE, over: "shards" }],
};

/** For light and dark pages. Lightness and markers keep them distinct for colour-blind readers. */
const PEER_COLOURS = [
  ["#c2410c", "#fb923c"],
  ["#0f766e", "#2dd4bf"],
  ["#a21caf", "#e879f9"],
  ["#854d0e", "#eab308"],
  ["#4d7c0f", "#a3e635"],
  ["#6d28d9", "#c4b5fd"],
  ["#9f1239", "#fda4af"],
] as const;

const CIRCLE = "M-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0 -7 0z";
const MARKERS = [
  "M-3.2 -3.2h6.4v6.4h-6.4z",
  "M0 -4.4l4.2 7.4h-8.4z",
  "M0 -4.6l4.6 4.6l-4.6 4.6l-4.6 -4.6z",
  "M0 4.4l4.2 -7.4h-8.4z",
  "M-4 0h8M0 -4v8",
  "M-3.2 -3.2l6.4 6.4M-3.2 3.2l6.4 -6.4",
  "M-4 -2.5h8v5h-8z",
] as const;
const FLOOR_MARKERS = ["M-4 0h8", "M0 -4v8"] as const;

const OWN_STYLE = `
.ours, svg .ours { color: var(--hold); } .floor { color: var(--soft); }
${PEER_COLOURS.map(([light], index) => `.peer-${index} { color: ${light}; }`).join(" ")}
@media (prefers-color-scheme: dark) { ${PEER_COLOURS.map(([, dark], index) => `.peer-${index} { color: ${dark}; }`).join(" ")} }
.bars li { color: var(--ink); } .bars .ours .bar { background: var(--hold); } .bars .ours .name, .bars .ours .value { color: var(--hold); font-weight: 600; } .bars .ours small { font-weight: 400; }
.bars .floor .bar { background: repeating-linear-gradient(90deg, var(--soft) 0 6px, transparent 6px 9px); } .bars .floor .name { color: var(--soft); }
.numbers td { color: var(--ink); } .numbers th[scope="row"] { color: inherit; } h3 { margin: 1.6rem 0 0; font-size: 1rem; } h3 + p { margin: 0; font-size: 0.9rem; }
${CURVE_STYLE}`;

export function benchPage(rows: readonly Row[], environment: Readonly<Record<string, string>>): string {
  const sections = [...new Set(rows.map(({ suite }) => suite))].map((suite) => {
    const here = rows.filter((row) => row.suite === suite);
    const views = VIEWS[suite]?.map((view) => viewOf(view, here));
    return section(suite, SUITES[suite]?.title ?? "", views);
  });
  return page(TITLE, OWN_STYLE, INTRODUCTION, environment, sections);
}

function viewOf(view: View, all: readonly Row[]): Content {
  const rows = all.filter((row) => view.figure in row.figures && (view.at ?? row.at) === row.at);
  if (rows.length === 0) return undefined;
  const sizes = [...new Set(rows.map(({ nodes }) => nodes))];
  const isGrowth = view.over !== undefined && new Set(rows.map(({ at }) => at)).size >= LINE_POINTS_MIN;
  const largest = Math.max(...rows.map(({ figures }) => figures[view.figure] ?? 0));
  const charts = sizes.map((size) => {
    const here = rows.filter(({ nodes }) => nodes === size);
    const title = counted(size, "server");
    return isGrowth ? growth(view, title, here) : comparisons(view, title, here, largest);
  });
  const layout = { class: isGrowth ? undefined : "charts" };
  return [tag("h3", {}, view.title), paragraph(view.about), tag("div", layout, charts)];
}

const LINE_POINTS_MIN = 3;

function growth({ title: what, figure, over = "" }: View, title: string, rows: readonly Row[]): Markup {
  const names = [...new Set(rows.map(({ name }) => name))];
  const curves = names.map((name): Curve => {
    const points = rows
      .filter((row) => row.name === name)
      .map(({ at, figures }) => ({ x: Number(at), y: figures[figure] ?? 0 }));
    return { name: labelOf(name), style: styleOf(name), marker: markerOf(name), points };
  });
  return curveChart({ title, about: `${what.toLowerCase()}, over the ${over}`, over, curves });
}

/** One chart per setting, or one for all settings if there is a single library. */
function comparisons(view: View, title: string, rows: readonly Row[], full: number): Content {
  const places = [...new Set(rows.map(({ at }) => at))];
  if (new Set(rows.map(({ name }) => name)).size === 1) {
    const bars = rows.map((row) => ({
      ...barOf(view, row),
      name: row.at === "1" ? labelOf(row.name) : row.at,
    }));
    return barChart({ title, about: "", bars, full });
  }
  return places.map((at) => {
    const better = isMoreBetter(view.figure) ? -1 : 1;
    const bars = rows
      .filter((row) => row.at === at)
      .map((row) => barOf(view, row))
      .toSorted((a, b) => better * (a.value - b.value));
    const about = places.length === 1 ? "" : [at, view.over].join(" ").trim();
    return barChart({ title, about, bars, full });
  });
}

function barOf({ figure, unit, note }: View, { name, figures }: Row): Bar {
  const value = figures[figure] ?? 0;
  return {
    name: labelOf(name),
    value,
    text: `${grouped(value)} ${unit}`,
    note: note?.(figures),
    class: styleOf(name),
  };
}

function labelOf(name: Name): string {
  return name === "floor" ? "floor: a bare SET" : name;
}

function styleOf(name: Name): string {
  if (isOurs(name)) return "ours";
  return isFloor(name) ? "floor" : `peer-${peerIndex(name) % PEER_COLOURS.length}`;
}

function markerOf(name: Name): string {
  if (isOurs(name)) return CIRCLE;
  if (isFloor(name)) return FLOOR_MARKERS[FLOORS.indexOf(name)] ?? CIRCLE;
  return MARKERS[(peerIndex(name) + Math.floor(peerIndex(name) / MARKERS.length)) % MARKERS.length] ?? CIRCLE;
}

function peerIndex(name: Name): number {
  return [...PEERS, ...PIPELINED].indexOf(name);
}
