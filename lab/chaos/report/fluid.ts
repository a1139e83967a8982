/** Responsive SVG: x is a percentage and other lengths are pixels, so text never scales. Narrow pages hide the class `roomy`. */
import { type Attributes, type Content, type Markup, tag } from "./markup.ts";

/** The minimum drawing widths on a desktop and a phone, in pixels. */
const WIDE = 700;
const NARROW = 290;
const LETTER = 6;

/** `x` goes from 0 to 100. */
export function share(x: number): string {
  return `${Math.round(x * 100) / 100}%`;
}

/** Nests the shapes, since paths cannot use percentages. */
export function markAt(x: number, y: number, attributes: Attributes, ...shapes: readonly Content[]): Markup {
  return tag("svg", { x: share(x), y, ...attributes }, shapes);
}

/** The CSS class of a text that has `room` percent of the width; undefined if it fits on no screen. */
export function roomFor(text: string, room: number): "" | "roomy" | undefined {
  const needed = text.length * LETTER + 8;
  if ((room / 100) * NARROW >= needed) return "";
  return (room / 100) * WIDE >= needed ? "roomy" : undefined;
}

/** A text on an axis, at a place from 0 to 100. */
export interface Label {
  readonly at: number;
  readonly text: string;
}

type Placed<L> = L & { readonly room: "" | "roomy" };

/** Drops the labels that would touch the one before, and gives the others their class. */
export function spaced<L extends Label>(labels: readonly L[]): Placed<L>[] {
  const last = { "": -Infinity, roomy: -Infinity };
  return [...labels]
    .sort((a, b) => a.at - b.at)
    .flatMap((label): Placed<L>[] => {
      const half = (label.text.length * LETTER + 8) / 2;
      const fits = (room: "" | "roomy", width: number): boolean =>
        (label.at / 100) * width - half >= last[room];
      if (!fits("roomy", WIDE)) return [];
      last.roomy = (label.at / 100) * WIDE + half;
      if (!fits("", NARROW)) return [{ ...label, room: "roomy" }];
      last[""] = (label.at / 100) * NARROW + half;
      return [{ ...label, room: "" }];
    });
}
