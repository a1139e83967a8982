/** The legend of all timelines. */
import { type Content, type Markup, tag } from "./markup.ts";

export function legend(): Markup {
  const box = (style: string, height = 16) =>
    tag("rect", { x: 2, y: 10 - height / 2, width: 28, height, class: style });
  const line = (style: string) => tag("line", { x1: 2, x2: 30, y1: 10, y2: 10, class: style });
  const path = (d: string, style?: string) => tag("path", { d, class: style });
  const flag = [
    tag("rect", { x: 8, y: 4, width: 14, height: 11, rx: 2 }),
    tag("text", { x: 15, y: 13 }, "1"),
  ];
  const items = [
    item("a client works under the lock", box("hold", 10)),
    item("the lock is valid", box("valid")),
    item("waits, and gets it", line("wait")),
    item("waits in vain", line("wait refused")),
    item(
      "a loss signal, with the validity that was left",
      tag("g", { class: "loss" }, path("M16 15l-4 -8h8z")),
    ),
    item("a write is stored", path("M16 7v6", "write")),
    item("a write is refused for its fence", path("M13 7l6 6m0 -6l-6 6", "write refused")),
    item("a client is stopped, blocked or dead", box("away")),
    item("two holders at once, or another failure", box("overlap")),
    item("a majority of the nodes has the lock", box("majority", 5)),
    item("only a minority has it", box("minority", 5)),
    item("a long idle time is left out", box("cut")),
    item("a fault, by its number", tag("g", { class: "flag" }, flag)),
    CONDITIONS.map(([name, meaning]) => item(`${name}: ${meaning}`, box(`is-${name.replace(" ", "-")}`, 14))),
  ];
  return tag(
    "section",
    { class: "legend" },
    tag("h2", {}, "How to read the timelines"),
    tag("ul", {}, items),
    patterns(),
  );
}

const CONDITIONS: readonly (readonly [name: string, meaning: string, tile: number, hatching: string])[] = [
  ["down", "the server has no process", 5, "M0 0l5 5M5 0l-5 5"],
  ["hung", "it answers nothing", 4, "M0 2h4"],
  ["empty", "it has lost its data, and is not admitted yet", 6, "M3 2a1 1 0 1 0 0.01 0"],
  ["quarantined", "admitted, but cannot vote until its lost locks expire", 6, "M0 6l6 -6"],
  ["cut off", "behind a broken network, for one client at least", 4, "M2 0v4"],
  ["slow", "behind a slow network", 8, "M4 0v8"],
  ["clock off", "its clock is wrong", 6, "M0 0l6 6"],
  ["demoted", "a replica", 8, "M0 4h8"],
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
function patterns(): Markup {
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
