// Checks that the files and folders which pages and diagrams name exist. Like a link check, it's part of `npm run lint` and no
// test: a moved file outdates a page, but breaks no behaviour.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import process from "node:process";

import { filesIn, SHIPPED } from "./sources.mjs";

/** From the top of the repository. An end in capitals is a placeholder. */
const PATH = /`((?:src|lab|cli|test|docs|scripts|demo|benchmarks|examples|spec)\/[\w./-]+)(?<![A-Z])`/g;
/** The end of a source file's path, such as `lease/lease.ts` or `7-take.lua`. */
const SOURCE_IN_PAGE = /`((?:[\w-]+\/)*[\w-]+(?:\.test)?\.(?:ts|lua))`/g;
const SOURCE_IN_DIAGRAM = /((?:[\w-]+\/)*[\w-]+\.(?:ts|lua))\b/g;

const pages = [
  ...readdirSync(".").filter((name) => name.endsWith(".md")),
  ...["src", "docs", "scripts", "test", "benchmarks", "spec"].flatMap((folder) => filesIn(folder, ".md")),
].filter((page) => !page.startsWith("docs/api/"));
const sources = [...SHIPPED, "test", "demo", "examples", "benchmarks", "spec"].flatMap((folder) =>
  filesIn(folder, ""),
);

/** @param {string} end */
const isSource = (end) => sources.some((file) => `/${file}`.endsWith(`/${end}`));

/**
 * @param {string} page
 * @param {RegExp} pattern
 * @param {(path: string) => boolean} exists
 */
function deadPaths(page, pattern, exists) {
  return [...readFileSync(page, "utf8").matchAll(pattern)]
    .map(([, path = ""]) => path)
    .filter((path) => !exists(path))
    .map((path) => `${page} names ${path}, which does not exist`);
}

const dead = new Set([
  ...pages.flatMap((page) => [
    ...deadPaths(page, PATH, existsSync),
    ...deadPaths(page, SOURCE_IN_PAGE, isSource),
  ]),
  ...filesIn("docs", ".svg").flatMap((diagram) => deadPaths(diagram, SOURCE_IN_DIAGRAM, isSource)),
]);
if (pages.length === 0) dead.add("no page was found");
for (const line of dead) console.error(line);
if (dead.size > 0) process.exitCode = 1;
