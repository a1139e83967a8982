/** The common parts of all pages: self-contained, and readable in light and dark. */
import { type Content, Markup, tag } from "./markup.ts";

export function pageOf(title: string, style: string, ...body: readonly Content[]): string {
  const head = tag(
    "head",
    {},
    tag("meta", { charset: "utf-8" }),
    tag("meta", { name: "viewport", content: "width=device-width, initial-scale=1" }),
    tag("meta", { name: "color-scheme", content: "light dark" }),
    tag("title", {}, title),
    tag("style", {}, new Markup(style)),
  );
  return `<!doctype html>\n${tag("html", { lang: "en" }, head, tag("body", {}, body)).text}\n`;
}

export function facts(values: Readonly<Record<string, string>>): Markup {
  const entries = Object.entries(values);
  return tag(
    "dl",
    {},
    entries.map(([name, value]) => tag("div", {}, tag("dt", {}, name), tag("dd", {}, value))),
  );
}

/** Wide content scrolls horizontally, also by keyboard. */
export function sideways(content: Markup): Markup {
  return tag("div", { class: "scroll", tabindex: 0 }, content);
}

/** On a narrow page, each row becomes a paragraph of labelled figures. */
export function wideTable(headings: readonly Content[], rows: readonly Markup[]): Markup {
  const head = headings.map((name) => tag("th", { scope: "col" }, name));
  return tag("table", { class: "figures" }, tag("thead", {}, tag("tr", {}, head)), tag("tbody", {}, rows));
}

export function figureCell(name: string, ...content: readonly Content[]): Markup {
  const isNothing = content.every(
    (part) => part === undefined || part === "" || part === "–" || part === "0 / 0",
  );
  return tag("td", { "data-name": name, class: isNothing ? "nothing" : undefined }, content);
}

export function anchorOf(name: string): string {
  return `s-${name.replace(/[^\w-]/g, "-")}`;
}
