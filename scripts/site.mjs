// `npm run docs` builds the site into build/site, and `-- --serve` previews it. The generator has its own
// package in site/, so that work on the code doesn't install it.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { npm } from "./npm.mjs";
import { filesIn } from "./sources.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const SITE = `${root}site/`;
/** The generator takes pages from its own folder only. */
const PAGES = `${SITE}pages/`;

if (!existsSync(`${SITE}node_modules/vitepress`)) run("ci", "--no-audit", "--no-fund");
rmSync(PAGES, { recursive: true, force: true });
mkdirSync(PAGES);
cpSync(`${root}README.md`, `${PAGES}index.md`);
for (const each of ["docs", "benchmarks/results.md", "CHANGELOG.md", "SECURITY.md"])
  cpSync(root + each, PAGES + each, { recursive: true });
// The specification's pages ship too, but not the models beside them.
for (const name of readdirSync(`${root}spec`))
  if (name.endsWith(".md") && name !== "README.md") cpSync(`${root}spec/${name}`, `${PAGES}spec/${name}`);
// The README is the site's home page. The API reference has READMEs of its own.
for (const page of filesIn("site/pages", ".md").filter((path) => !path.includes("/api/")))
  writeFileSync(root + page, readFileSync(root + page, "utf8").replaceAll("](../README.md", "](../index.md"));
// Linked downloads: adapters, dashboard and alerts.
const isDownload = (/** @type {string} */ path) => !path.endsWith(".md");
cpSync(`${root}docs`, `${PAGES}public/docs`, { recursive: true, filter: isDownload });
// Otherwise VitePress reports links to these file types as dead.
process.env["VITE_EXTRA_EXTENSIONS"] = "go,java,php,py";
run("exec", "vitepress", "build");
if (process.argv.includes("--serve")) run("exec", "vitepress", "preview");

/** @param {string[]} args of npm */
function run(...args) {
  const { status } = npm(args, { cwd: SITE, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
