/** The mutants of the kernel's TypeScript files, and which of them are listed as making no difference. */
import { readFileSync } from "node:fs";

import { kernelFiles } from "../../scripts/kernel.mjs";
import { type Site, sitesIn } from "./sites.ts";

export interface KernelSite extends Site {
  /** The site between « and », with 60 characters before it and the rest of its line. All spaces are single. */
  readonly marked: string;
  readonly change: string;
}

/** `place` is a part of the site's `marked` text that includes the «. `changed` stands for every change of a number. */
export type Entry = readonly [place: string, change: string, reason: string];

export function kernelSites(): KernelSite[] {
  const files = kernelFiles().filter((file) => file.endsWith(".ts"));
  return files.flatMap((file) => {
    const source = readFileSync(`src/${file}`, "utf8");
    return sitesIn(`src/${file}`, source).map((site) => {
      const before = source.slice(Math.max(0, site.start - 60), site.start);
      const after = source.slice(site.end, source.indexOf("\n", site.end));
      const marked = `${before}«${site.text}»${after}`.replaceAll(/\s+/g, " ");
      return { ...site, marked, change: site.name.slice(site.name.indexOf(" ") + 1) };
    });
  });
}

export function isMatch([place, change]: Entry, site: KernelSite): boolean {
  const isChange = change === "changed" ? site.change.startsWith("to ") : change === site.change;
  return isChange && site.marked.includes(place);
}
