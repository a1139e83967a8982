/** The commands that pages mention exist, and their links resolve. `npm run lint` checks the paths that they name. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
// Pages name their paths with forward slashes, which Windows accepts too.
import { dirname, extname, join } from "node:path/posix";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

import { SCENARIOS } from "../../lab/chaos/scenarios/index.ts";
import { filesIn } from "../../scripts/sources.mjs";

const root = fileURLToPath(new URL("../..", import.meta.url));
const PAGES = ["", "docs", "spec", "scripts", "test", "test/chaos", "benchmarks"].flatMap((folder) =>
  readdirSync(join(root, folder))
    .filter((name) => name.endsWith(".md"))
    .map((name) => join(folder, name)),
);

function textOf(page: string): string {
  return readFileSync(join(root, page), "utf8");
}

/** GitHub's algorithm. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}

/** Heading anchors and explicit ones. */
function anchorsOf(page: string): string[] {
  const text = textOf(page);
  const headings = [...text.matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) => anchorOf(heading));
  return [...headings, ...[...text.matchAll(/<a id="([^"]*)">/g)].map(([, id = ""]) => id)];
}

test("finds the documentation pages", () => expect(PAGES.length).toBeGreaterThan(15));

test.each(PAGES)("every npm script named in %s exists", (page) => {
  const { scripts } = JSON.parse(textOf("package.json")) as { scripts: Record<string, string> };
  for (const [command, name] of textOf(page).matchAll(/npm run ([a-z][a-z:-]*[a-z])/g))
    expect(Object.keys(scripts), command).toContain(name);
});

test.each(PAGES)("every relative link in %s resolves", (page) => {
  for (const [, target = ""] of textOf(page).matchAll(/\]\(([^)\s]+)\)/g)) {
    if (/^[a-z]+:/.test(target)) continue;
    const [path = "", anchor] = target.split("#");
    const file = path === "" ? page : join(dirname(page), path);
    // The reference is built with the site, which checks these links.
    if (file.startsWith("docs/api/")) continue;
    expect(existsSync(join(root, file)), target).toBe(true);
    if (anchor === undefined) continue;
    expect(anchorsOf(file), target).toContain(anchor);
  }
});

const { files: FILES } = JSON.parse(textOf("package.json")) as { files: string[] };
const LEFT_OUT = FILES.filter((file) => file.startsWith("!")).map((file) => file.slice(1));

/** The manual is also read in the npm package and on the site, which has no source files. */
test.each(PAGES.filter(isInManual))("every relative link in %s stays in the manual", (page) => {
  const targets = [...textOf(page).matchAll(/\]\(([^)\s#]+)/g)].map(([, target = ""]) => target);
  const files = targets.filter((target) => !/^[a-z]+:/.test(target)).map((path) => join(dirname(page), path));
  expect(files.filter((file) => !isInManual(file))).toEqual([]);
});

function isIn(places: readonly string[], file: string): boolean {
  const pattern = join(dirname(file), `*${extname(file)}`);
  return places.some((place) => place === file || place === pattern || file.startsWith(`${place}/`));
}

function isInManual(file: string): boolean {
  const isPacked = isIn([...FILES, "README.md", "LICENSE"], file) && !isIn(LEFT_OUT, file);
  return isPacked && (dirname(file) === "." || isIn(["docs", "spec", "benchmarks"], file));
}

test.each(PAGES.filter((page) => page.includes("/") && isInManual(page)))(
  "the site's navigation links to %s",
  (page) => {
    expect(textOf("site/.vitepress/config.mjs")).toContain(`"/${page.replace(/\.md$/, "")}"`);
  },
);

test("every page that a message or a comment names exists, with its anchor", () => {
  const sources = ["src", "cli", "lab"].flatMap((folder) => filesIn(folder, ".ts", root));
  const named = sources.flatMap(
    (file) => textOf(file).match(/\b(?:docs|spec|benchmarks)\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? [],
  );
  expect(named).toContain("docs/servers.md#sentinel");
  const isDead = (target: string): boolean => {
    const [file = "", anchor] = target.split("#");
    return !existsSync(join(root, file)) || (anchor !== undefined && !anchorsOf(file).includes(anchor));
  };
  expect([...new Set(named)].filter(isDead)).toEqual([]);
});

test("the fault catalogue lists every chaos scenario", () => {
  const [, catalogue = ""] =
    /^## Catalogue of faults\n(.*?)^## /ms.exec(textOf("test/chaos/README.md")) ?? [];
  expect(SCENARIOS.map(({ name }) => name).filter((name) => !catalogue.includes(`\`${name}\``))).toEqual([]);
});
