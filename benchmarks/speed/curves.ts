/** Line charts with a table of their values. On narrow pages, the table's markers replace the labels at the line ends. */
import { caption } from "../../lab/chaos/report/bars.ts";
import { markAt, share, spaced } from "../../lab/chaos/report/fluid.ts";
import { type Content, type Markup, tag } from "../../lab/chaos/report/markup.ts";

export interface Curve {
  readonly name: string;
  /** A CSS class. */
  readonly style: string;
  readonly marker: string;
  readonly points: readonly { readonly x: number; readonly y: number }[];
}

export interface CurveChart {
  readonly title: string;
  readonly about: string;
  /** The label of the x axis. */
  readonly over: string;
  readonly curves: readonly Curve[];
}

const [HEIGHT, TOP, AXIS] = [270, 10, 38];
const NAME_HEIGHT = 14;

export const CURVE_STYLE = `
svg.curves { overflow: visible; margin: 0.8rem 15rem 0 3.6rem; width: calc(100% - 18.6rem); }
svg .line { fill: none; stroke: currentColor; stroke-width: 1.6; vector-effect: non-scaling-stroke; } svg .ours .line { stroke-width: 3.2; }
svg .floor .line { stroke-dasharray: 5 4; } svg .marker { fill: var(--paper); stroke: currentColor; stroke-width: 1.6; } .ours .marker { fill: currentColor !important; }
svg .end { fill: currentColor; font-size: 12px; } svg .ours .end { font-weight: 600; } svg .leader { stroke: currentColor; stroke-width: 0.8; opacity: 0.6; }
svg .y { text-anchor: end; } svg .over { text-anchor: middle; fill: var(--ink); }
.numbers { width: auto; margin-top: 0.8rem; } .numbers th, .numbers td { padding: 0.25rem 0.7rem; } .numbers thead th:first-child, .numbers th[scope="row"] { min-width: 0; overflow-wrap: anywhere; }
.numbers th svg { display: inline-block; vertical-align: -2px; margin-right: 0.5em; overflow: visible; } .numbers tr.ours td { font-weight: 600; color: var(--ink); } .numbers thead th { white-space: nowrap; }
@media (max-width: 50rem) {
  svg.curves { margin-right: 0.6rem; width: calc(100% - 4.2rem); }
  .numbers { width: 100%; font-size: 0.75rem; } .numbers th, .numbers td { padding: 0.25rem 0.2rem; }
}
`;

export function curveChart({ title, about, over, curves: all }: CurveChart): Markup {
  // A logarithmic axis cannot show 0.
  const curves = all.map((curve) => ({
    ...curve,
    points: curve.points.filter(({ y }) => y > 0 && y < Infinity),
  }));
  const points = curves.flatMap((curve) => curve.points);
  if (points.length === 0) return caption(title, "nothing could be measured");
  const places = [...new Set(points.map(({ x }) => x))].sort((a, b) => a - b);
  const ticks = logTicks(points.map(({ y }) => y));
  const x = scale(places, 0, 100);
  const y = scale(ticks, HEIGHT - AXIS, TOP);
  return tag(
    "figure",
    { class: "chart" },
    caption(title, about),
    tag(
      "svg",
      { height: HEIGHT, role: "img", class: "curves", "aria-label": `${title} over ${over}` },
      axes(places, ticks, x, y),
      tag("text", { x: "50%", y: HEIGHT - 4, class: "over" }, over),
      curves.map((curve) => lineOf(curve, x, y)),
      names(curves, y),
    ),
    numbers(places, curves),
  );
}

type Scale = (value: number) => number;

function axes(places: readonly number[], ticks: readonly number[], x: Scale, y: Scale): Content {
  const labels = places.map((place) => ({ at: x(place), text: grouped(place) }));
  return [
    ticks.map((tick) => [
      tag("line", { x1: 0, x2: "100%", y1: y(tick), y2: y(tick), class: "grid" }),
      tag("text", { x: -8, y: y(tick) + 4, class: "y" }, grouped(tick)),
    ]),
    spaced(labels).map(({ at, text, room }) =>
      tag("text", { x: share(at), y: HEIGHT - AXIS + 17, class: `tick ${room}`.trim() }, text),
    ),
  ];
}

function lineOf({ style, marker, points }: Curve, x: Scale, y: Scale): Markup {
  const line = points.map((point) => `${x(point.x).toFixed(2)},${y(point.y).toFixed(1)}`).join(" ");
  const stretched = {
    viewBox: `0 0 100 ${HEIGHT}`,
    width: "100%",
    height: HEIGHT,
    preserveAspectRatio: "none",
  };
  return tag(
    "g",
    { class: style },
    tag("svg", stretched, tag("polyline", { points: line, class: "line" })),
    points.map((point) => markAt(x(point.x), y(point.y), {}, tag("path", { d: marker, class: "marker" }))),
  );
}

/** Labels at the line ends, with a leader line in case they had to move. */
function names(curves: readonly Curve[], y: Scale): Content {
  const ends = curves.map(({ points }) => y(points.at(-1)?.y ?? 1));
  return apart(ends, NAME_HEIGHT, HEIGHT - AXIS).map((at, index) => {
    const { name = "", style = "" } = curves[index] ?? {};
    return tag(
      "g",
      { class: `${style} roomy` },
      markAt(100, 0, {}, tag("line", { x1: 7, x2: 16, y1: ends[index], y2: at, class: "leader" })),
      markAt(100, at + 4, {}, tag("text", { x: 19, class: "end" }, name)),
    );
  });
}

function numbers(places: readonly number[], curves: readonly Curve[]): Markup {
  const last = ({ points }: Curve): number => points.at(-1)?.y ?? 0;
  const heads = ["", ...places.map(grouped)].map((text) => tag("th", { scope: "col" }, text));
  const rowOf = ({ name, style, marker, points }: Curve): Markup => {
    const values = places.map((place) => points.find(({ x }) => x === place)?.y);
    const cells = values.map((value) => tag("td", {}, value === undefined ? "–" : grouped(value)));
    return tag("tr", { class: style }, tag("th", { scope: "row" }, keyOf(marker), name), cells);
  };
  const rows = curves.toSorted((a, b) => last(b) - last(a)).map(rowOf);
  return tag("table", { class: "numbers" }, tag("thead", {}, tag("tr", {}, heads)), tag("tbody", {}, rows));
}

function keyOf(marker: string): Markup {
  return tag(
    "svg",
    { width: 10, height: 10, viewBox: "-5 -5 10 10", "aria-hidden": "true" },
    tag("path", { d: marker, class: "marker" }),
  );
}

/** `25 500`, with a non-breaking space. */
export function grouped(value: number): string {
  const text = value < 10 && !Number.isInteger(value) ? value.toFixed(1) : value.toFixed(0);
  return text.replace(/\B(?=(\d{3})+$)/g, "\u202f");
}

const [TICKS_MIN, TICKS_MAX] = [3, 9];
/** Ticks per decade. The first set that gives an acceptable number of ticks is used. */
const ROUND = [
  [1, 2, 5],
  [1],
  [1, 1.5, 2, 3, 4, 5, 7],
  Array.from({ length: 90 }, (_, index) => 1 + index / 10),
];

/** Round numbers that enclose all values. */
export function logTicks(values: readonly number[]): number[] {
  const [from, to] = [Math.min(...values), Math.max(...values)];
  const found = ROUND.map((factors) => roundNumbers(factors, from, to));
  const fits = ({ length }: readonly number[]): boolean => length >= TICKS_MIN && length <= TICKS_MAX;
  return found.find(fits) ?? found.find(({ length }) => length >= TICKS_MIN) ?? [from / 2, from, to * 2];
}

function roundNumbers(factors: readonly number[], from: number, to: number): number[] {
  const [first, last] = [Math.floor(Math.log10(from)), Math.ceil(Math.log10(to))];
  const powers = Array.from({ length: last - first + 1 }, (_, index) => 10 ** (first + index));
  const all = powers.flatMap((power) => factors.map((factor) => Number((factor * power).toPrecision(3))));
  const below = all.findLast((number) => number <= from) ?? from;
  const above = all.find((number) => number >= to) ?? to;
  return all.filter((number) => number >= below && number <= above);
}

/** Logarithmic, from the first mark to the last. */
function scale(marks: readonly number[], start: number, end: number): Scale {
  const [least, most] = [marks[0] ?? 1, marks.at(-1) ?? 1];
  const span = Math.log(most / least) || 1;
  return (value) => start + ((end - start) * Math.log(value / least)) / span;
}

/** Spreads positions at least `distance` apart, without passing `end`. */
export function apart(places: readonly number[], distance: number, end: number): number[] {
  const order = places.map((place, index) => ({ place, index })).sort((a, b) => a.place - b.place);
  let above = -Infinity;
  for (const each of order) above = each.place = Math.max(each.place, above + distance);
  let below = end + distance;
  for (const each of order.toReversed()) below = each.place = Math.min(each.place, below - distance);
  return order.sort((a, b) => a.index - b.index).map(({ place }) => place);
}
