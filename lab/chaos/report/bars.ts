/** Responsive bar charts with visible labels. */
import { type Content, type Markup, tag } from "./markup.ts";

export interface Bar {
  readonly name: Content;
  readonly value: number;
  /** The number with its unit. */
  readonly text: string;
  /** More about the number, in a softer colour. */
  readonly note?: string | undefined;
  readonly class?: string | undefined;
}

export interface BarChart {
  readonly title: string;
  /** What is measured, in which unit, and whether less is better. */
  readonly about: string;
  readonly bars: readonly Bar[];
  /** The value of a bar as wide as the chart; the default is the largest. */
  readonly full?: number;
  /** More bars than this are folded away. */
  readonly shown?: number;
}

export function barChart({ title, about, bars, full, shown = Infinity }: BarChart): Markup {
  const widest = full ?? Math.max(...bars.map(({ value }) => Math.abs(value)));
  const rows = bars.map((bar) => rowOf(bar, widest));
  const rest = rows.slice(shown);
  const first = tag("ol", { class: "bars" }, rows.slice(0, shown));
  const others = tag("ol", { class: "bars", start: shown + 1 }, rest);
  const folded = tag("details", {}, tag("summary", {}, `${rest.length} more`), others);
  return tag(
    "figure",
    { class: "chart" },
    caption(title, about),
    first,
    rest.length > 0 ? folded : undefined,
  );
}

function caption(title: string, about: string): Markup {
  return tag("figcaption", {}, tag("strong", {}, title), " ", tag("span", {}, about));
}

function rowOf({ name, value, text, note, class: kind }: Bar, widest: number): Markup {
  const width = Math.min(100, (100 * Math.abs(value)) / (widest || 1));
  return tag(
    "li",
    { class: kind },
    tag("span", { class: "name" }, name),
    tag("span", { class: "value" }, note === undefined ? undefined : tag("small", {}, note), " ", text),
    tag("span", { class: "bar", style: `width: ${width.toFixed(1)}%` }),
  );
}
