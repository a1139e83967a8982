/** Flame graphs: width is time, and callees are below their callers. */
import { barChart } from "../../lab/chaos/report/bars.ts";
import { type Content, type Markup, tag } from "../../lab/chaos/report/markup.ts";
import { sideways } from "../../lab/chaos/report/page.ts";
import { page, section } from "../page.ts";
import { type Flame, WAITING } from "./profile.ts";

export interface Run {
  readonly title: string;
  readonly shares: ReadonlyMap<string, number>;
  readonly flames: Flame;
  readonly locksPerSecond: number;
  readonly serverUs: number;
}

const TITLE = "Where the time of a lock goes";
const INTRODUCTION =
  "In the flame graphs, width is time and callees are below their callers. Blue: holdfast. Red: garbage collection. Grey: Node and ioredis. Hover over a box for its full name.";
const [WIDTH, ROW] = [1_200, 17];
/** Narrower frames are omitted, with their callees. */
const WIDTH_MIN = 1.5;
const LETTER = 6.2;

/** Highlights the library's own frames. */
const OWN_STYLE = `
svg .f { stroke: var(--paper); stroke-width: .5; fill: var(--soft); opacity: .55; }
svg .ours { fill: var(--hold); opacity: .8; } svg .gc { fill: var(--bad); opacity: .6; }
svg text.t { font-size: 10px; pointer-events: none; stroke: none; fill: var(--ink); }
`;

/** Further parts are collapsed. */
const PARTS = 12;

export function flamePage(runs: readonly Run[], environment: Readonly<Record<string, string>>): string {
  const sections = runs.map((run) => {
    const rate = `${Math.round(run.locksPerSecond).toLocaleString("en")} locks a second`;
    return section(run.title, rate, sharesChart(run), sideways(flameGraph(run.flames)));
  });
  return page(TITLE, OWN_STYLE, INTRODUCTION, environment, sections);
}

function sharesChart({ shares }: Run): Markup {
  const bars = [...shares]
    .filter(([part]) => part !== WAITING)
    .map(([part, us]) => ({
      name: part,
      value: us,
      text: `${us.toFixed(1)} µs`,
      class: part.startsWith("src/") ? "latency" : undefined,
    }))
    .toSorted((a, b) => b.value - a.value);
  const about = "of the client, in microseconds; lower is better";
  return barChart({ title: "Processor time for one lock, by part", about, bars, shown: PARTS });
}

function flameGraph(root: Flame): Markup {
  const boxes: Content[] = [];
  let deepest = 0;
  const draw = (flame: Flame, left: number, depth: number): void => {
    const width = (WIDTH * flame.us) / root.us;
    if (width < WIDTH_MIN) return;
    deepest = Math.max(deepest, depth);
    boxes.push(boxOf(flame, (100 * flame.us) / root.us, left, width, depth));
    let from = left;
    for (const callee of flame.callees) {
      draw(callee, from, depth + 1);
      from += (WIDTH * callee.us) / root.us;
    }
  };
  draw(root, 0, 0);
  const viewBox = `0 0 ${WIDTH} ${(deepest + 1) * ROW}`;
  return tag("svg", { viewBox, role: "img", class: "plots", "aria-label": "flame graph" }, boxes);
}

function boxOf({ name, part }: Flame, percent: number, left: number, width: number, depth: number): Content {
  const label = `${name} · ${part} · ${percent.toFixed(1)} %`;
  const shown = name.slice(0, Math.floor(width / LETTER));
  const kind = part.startsWith("src/") ? "f ours" : part === "garbage collection" ? "f gc" : "f";
  return tag(
    "g",
    {},
    tag("title", {}, label),
    tag("rect", { x: left, y: depth * ROW, width, height: ROW - 1, class: kind }),
    shown.length > 2 ? tag("text", { x: left + 3, y: depth * ROW + 12, class: "t" }, shown) : undefined,
  );
}
