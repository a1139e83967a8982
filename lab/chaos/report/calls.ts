/** The picture of a comparison: a lane for each lock and a column for each fault, with every call at the height of its latency. */
import { conditionsOf, eventsOf } from "../../history/history.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import { joined, lengthOf, type Span } from "../../history/spans.ts";
import { waitsOf } from "../../history/waits.ts";
import { REPAIRS } from "../definition/faults.ts";
import type { Call, PlayedScenario, ScenarioResult } from "../results/result.ts";
import { markAt, share } from "./fluid.ts";
import { type Content, Markup, tag, tooltip } from "./markup.ts";
import { measuredSpanOf } from "./spans.ts";
import { CALLS_STYLE, COLOURS } from "./style.ts";
import { isDoubtful } from "./table.ts";
import { duration } from "./words.ts";

export interface Grid {
  /** In kebab case. A phone has room for six. */
  readonly columns: readonly string[];
  readonly lanes: readonly {
    readonly name: string;
    readonly remark?: string;
    /** By column. */
    readonly results: readonly (ScenarioResult | undefined)[];
  }[];
}

/** Heights in pixels. */
const [LINE, CAPTION, PLOT, LEGEND] = [13, 21, 42, 38];
/** Between two columns, in percent. */
const GAP = 1.2;
/** The logarithmic axis, in ms. */
const [FASTEST_MS, SLOWEST_MS] = [0.05, 60_000];
const LEVELS = [
  [1, "1 ms"],
  [1_000, "1 s"],
] as const;
/** The horizontal resolution of a panel. Calls on the same spot are drawn once, which bounds the size of the picture. */
const STEPS = 150;
const FILE = { width: 880, left: 44, margin: 12 };

export function callsPicture(grid: Grid): Markup {
  const label = "The calls of each lock over time, under each fault";
  return tag(
    "svg",
    { class: "calls", height: heightOf(grid), role: "img", "aria-label": label },
    shapesOf(grid),
  );
}

/** The same picture as a file of its own. */
export function callsFile(grid: Grid): string {
  const { width, left, margin } = FILE;
  const height = heightOf(grid) + 2 * margin;
  return `${
    tag(
      "svg",
      { xmlns: "http://www.w3.org/2000/svg", viewBox: `0 0 ${width} ${height}`, width, height },
      tag("style", {}, new Markup(COLOURS + CALLS_STYLE)),
      tag("rect", { width, height, style: "fill: var(--paper)" }),
      tag("svg", { class: "calls", x: left, y: margin, width: width - left - margin }, shapesOf(grid)),
    ).text
  }\n`;
}

function topOf({ columns }: Grid, lane: number): number {
  const lines = Math.max(1, ...columns.map((name) => name.split("-").length));
  return LEGEND + lines * LINE + lane * (CAPTION + PLOT);
}

function heightOf(grid: Grid): number {
  return topOf(grid, grid.lanes.length) + LINE + 4;
}

function isPlayed(result: ScenarioResult | undefined): result is PlayedScenario {
  return result !== undefined && result.verdict !== "not run";
}

function shapesOf(grid: Grid): Content {
  const captions = grid.lanes.map(({ name, remark }, lane) =>
    markAt(
      0,
      topOf(grid, lane) + CAPTION,
      {},
      tag(
        "text",
        { y: -5 },
        tag("tspan", { class: "lock" }, name),
        tag("tspan", { class: "roomy", dx: 10 }, remark),
      ),
      LEVELS.map(([ms, text]) => tag("text", { class: "y", x: -4, y: yOf(ms) + 3 }, text)),
    ),
  );
  return [legend(), captions, grid.columns.map((name, index) => columnOf(grid, name, index))];
}

/** Its panels share one time scale. */
function columnOf(grid: Grid, name: string, index: number): Markup {
  const results = grid.lanes.map((lane) => lane.results[index]);
  const lengthMs = Math.max(0, ...results.filter(isPlayed).map((result) => lengthOf(measuredSpanOf(result))));
  const pitch = (100 + GAP) / grid.columns.length;
  const centred = (y: number, kind: string, text: string) => tag("text", { class: kind, x: "50%", y }, text);
  return markAt(
    index * pitch,
    0,
    { width: share(pitch - GAP) },
    name
      .split("-")
      .map((word, line, { length }) =>
        centred(topOf(grid, 0) - (length - 1 - line) * LINE, "tick fault", word),
      ),
    results.map((result, lane) =>
      markAt(
        0,
        topOf(grid, lane) + CAPTION,
        {},
        isPlayed(result) ? panelOf(result, lengthMs) : centred(PLOT / 2 + 4, "tick", "not run"),
      ),
    ),
    lengthMs > 0 ? centred(heightOf(grid) - 3, "tick", `0–${Math.ceil(lengthMs / 1_000)} s`) : undefined,
  );
}

function yOf(ms: number): number {
  const height = Math.log(Math.max(ms, FASTEST_MS) / FASTEST_MS) / Math.log(SLOWEST_MS / FASTEST_MS);
  return Math.round(PLOT * (1 - Math.min(1, height)));
}

function callsIn({ calls, history, clients, startedAt, endedAt }: PlayedScenario): readonly Call[] {
  return (
    calls ??
    waitsOf(history, endedAt)
      .filter(({ client, from }) => clients.includes(client) && from >= startedAt)
      .map((wait) => ({ ...wait, hasFailed: wait.refusedWith !== undefined }))
  );
}

const CROSS = tag("path", { class: "failure", d: "M-3-3l6 6m0-6l-6 6" });
const TRIANGLE = tag("path", { class: "lost", d: "M-5 4h10l-5-9z" });

function panelOf(result: PlayedScenario, lengthMs: number): Content {
  const { history, nodes } = result;
  const { from: start, to: end } = measuredSpanOf(result);
  const step = (at: number) => Math.round(STEPS * Math.min(1, Math.max(0, (at - start) / lengthMs)));
  const x = (at: number) => (100 * step(at)) / STEPS;
  const path = (kind: string, parts: readonly string[], ...content: Content[]) =>
    parts.length === 0 ? undefined : tag("path", { class: kind, d: [...new Set(parts)].join("") }, content);
  const box = ({ from, to }: Span, top: number) => `M${step(from)} ${top}H${step(to)}V${PLOT}H${step(from)}z`;
  const calls = callsIn(result).map((call) => ({ ...call, y: yOf(lengthOf(call)) }));
  const failures = new Map(calls.filter(({ hasFailed }) => hasFailed).map(({ to, y }) => [x(to), y]));
  const outages = nodes
    .flatMap((node) => conditionsOf(history, node, end))
    .filter(({ condition }) => condition === "down" || condition === "hung");
  const faults = eventsOf(history, "fault").filter(({ fault }) => !REPAIRS.has(fault));
  const overlaps = joined(overlapsOf(history));
  return [
    tag("rect", { class: "panel", width: share(x(end)), height: PLOT }),
    tag(
      "svg",
      { viewBox: `0 0 ${STEPS} ${PLOT}`, height: PLOT, preserveAspectRatio: "none" },
      path(
        "outage",
        joined(outages).map((span) => box(span, 0)),
      ),
      path(
        "level",
        LEVELS.map(([ms]) => `M0 ${yOf(ms)}H${step(end)}`),
      ),
      path(
        "waiting",
        calls.filter((call) => lengthOf(call) > lengthMs / STEPS).map((call) => box(call, call.y)),
      ),
      path(
        "moment",
        faults.map(({ at }) => `M${step(at)} 0V${PLOT}`),
      ),
      path(
        "two",
        overlaps.map((span) => box(span, 0)),
        tooltip(`two holders for ${duration(lengthOf(...overlaps))}`),
      ),
      path(
        "call",
        calls.map(({ from, to, y }) => `M${step(from)} ${y}H${step(to)}`),
      ),
    ),
    [...failures].map(([at, y]) => markAt(at, y, {}, CROSS)),
    eventsOf(history, "lost")
      .filter(({ at }) => at <= end)
      .map(({ at }) => markAt(x(at), PLOT / 2, {}, TRIANGLE)),
    isDoubtful(result) ? tag("text", { class: "lock", x: 2, y: 11 }, "?") : undefined,
  ];
}

function legend(): Content {
  const shape = (kind: string, d: string) => tag("path", { class: kind, d });
  const entries = [
    [shape("call", "M-4 1h0m3-3h0m2 4h0m3-2h0"), "call's latency"],
    [CROSS, "failed call"],
    [shape("two", "M-4-4h8v8h-8z"), "two holders"],
    [[shape("waiting", "M-5-4h10v9h-10z"), shape("call", "M-5-4h10")], "waiting call"],
    [[shape("outage", "M-4-5h9v10h-9z"), shape("moment", "M-4-5v10")], "fault"],
    [TRIANGLE, "lost lease"],
  ] as const;
  return entries.map(([mark, text], index) =>
    tag(
      "svg",
      { x: [6, 106, 186][index % 3], y: index < 3 ? 8 : 24 },
      mark,
      tag("text", { x: 10, y: 4 }, text),
    ),
  );
}
