/** The legend of timelines. It explains only what they show. */
import { type Content, type Markup, tag } from "./markup.ts";

const box = (style: string, height = 16) =>
  tag("rect", { x: 2, y: 10 - height / 2, width: 28, height, class: style });
const line = (style: string) => tag("line", { x1: 2, x2: 30, y1: 10, y2: 10, class: style });
const path = (d: string, style?: string) => tag("path", { d, class: style });
const upright = (style: string) => tag("g", { class: style }, tag("line", { x1: 16, x2: 16, y1: 0, y2: 20 }));
const flag = () =>
  tag(
    "g",
    { class: "flag" },
    tag("rect", { x: 8, y: 4, width: 14, height: 11, rx: 2 }),
    tag("text", { x: 15, y: 13 }, "1"),
  );

/** By the class that a timeline gives the shape. */
const SHAPES: readonly (readonly [style: string, meaning: string, shape: (style: string) => Markup])[] = [
  ["hold", "holds the lock", (style) => box(style, 10)],
  ["valid", "the lock is valid", box],
  ["late-work", "goes on after its lock has expired", (style) => box(style, 10)],
  ["wait", "waits for the lock, and gets it", line],
  ["wait refused", "asks for the lock, and does not get it", line],
  [
    "loss",
    "its signal aborts; a number is the validity left",
    (style) => tag("g", { class: style }, path("M16 15l-4 -8h8z")),
  ],
  ["write", "a write is stored", (style) => path("M16 7v6", style)],
  ["write refused", "a write is refused for its old fence", (style) => path("M13 7l6 6m0 -6l-6 6", style)],
  ["away", "the process is paused or dead", box],
  ["overlap", "two holders at once, or another failure", box],
  ["majority", "a majority of the servers has the lock", (style) => box(style, 5)],
  ["minority", "only a minority has it", (style) => box(style, 5)],
  ["up", "the server works", line],
  ["cut", "a long idle time is left out", box],
  ["flag", "a fault or repair, by its number", flag],
  ["healed", "healed: every fault is repaired", upright],
  ["check", "your check ran here, at the end, and failed", upright],
];

export function legendOf(timelines: readonly Markup[]): Markup {
  const isShown = (style: string) => timelines.some(({ text }) => text.includes(`class="${style}"`));
  const conditions = CONDITIONS.map(
    ([name, meaning]) =>
      [`is-${name.replace(" ", "-")}`, `${name}: ${meaning}`, (style: string) => box(style, 14)] as const,
  );
  const items = [...SHAPES, ...conditions].filter(([style]) => isShown(style));
  return tag(
    "ul",
    { class: "legend" },
    items.map(([style, meaning, shape]) => item(meaning, shape(style))),
  );
}

const CONDITIONS: readonly (readonly [name: string, meaning: string, tile: number, hatching: string])[] = [
  ["down", "the server is dead", 5, "M0 0l5 5M5 0l-5 5"],
  ["hung", "the server does not reply", 4, "M0 2h4"],
  ["empty", "the server has lost its data", 6, "M3 2a1 1 0 1 0 0.01 0"],
  ["quarantined", "grants nothing until the locks it may have lost expire", 6, "M0 6l6 -6"],
  ["cut off", "a client or its replicas cannot reach the server", 4, "M2 0v4"],
  ["slow", "behind a slow network", 8, "M4 0v8"],
  ["clock off", "its clock is wrong", 6, "M0 0l6 6"],
  ["demoted", "the server is a replica", 8, "M0 4h8"],
  ["full", "no memory, or a policy that evicts", 3, "M0 1.5h3M1.5 0v3"],
  ["locked", "rejects clients", 6, "M0 3l3 -3l3 3l-3 3z"],
];

function item(text: string, ...shapes: readonly Content[]): Markup {
  return tag(
    "li",
    {},
    tag("svg", { viewBox: "0 0 32 20", width: 32, height: 20, "aria-hidden": "true" }, shapes),
    text,
  );
}

/** Hatchings tell conditions apart without colours; all timelines of the page share them. */
export function patterns(): Markup {
  const hatchings = CONDITIONS.map(([name, , size, d]) =>
    pattern(`hatch-${name.replace(" ", "-")}`, size, d),
  );
  const defs = tag("defs", {}, hatchings, pattern("hatch-away", 5, "M0 5l5 -5"));
  return tag("svg", { width: 0, height: 0, class: "defs", "aria-hidden": "true" }, defs);
}

function pattern(id: string, size: number, d: string): Markup {
  return tag(
    "pattern",
    { id, width: size, height: size, patternUnits: "userSpaceOnUse" },
    tag("path", { d, class: id }),
  );
}
