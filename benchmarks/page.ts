/** The frame of the benchmarks' HTML pages. */
import { type Content, tag } from "../lab/chaos/report/markup.ts";
import { facts, pageOf } from "../lab/chaos/report/page.ts";
import { STYLE } from "../lab/chaos/report/style.ts";

const paragraph = (text: Content) => tag("p", { class: "title" }, text);

export function section(title: string, about: string, ...content: Content[]): Content {
  return tag("section", { class: "scenario" }, tag("h2", {}, title), paragraph(about), content);
}

export function page(
  title: string,
  style: string,
  introduction: Content,
  environment: Record<string, string>,
  sections: Content,
): string {
  const header = tag("header", {}, tag("h1", {}, title), facts(environment), paragraph(introduction));
  return pageOf(title, STYLE + style, header, tag("main", {}, sections));
}
