// Copies programs from examples/ into the "```ts [name]" blocks of docs/, without their header comment or the
// demonstration after "// From here on". With --check, it only reports outdated pages.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));

const BLOCK = /```ts \[([\w/-]+\.ts)\]\n.*?```/gs;

let blocks = 0;
const files = readdirSync(`${root}docs`, { recursive: true, encoding: "utf8" });
for (const page of files.filter((name) => name.endsWith(".md"))) {
  const before = readFileSync(`${root}docs/${page}`, "utf8");
  blocks += before.match(BLOCK)?.length ?? 0;
  const after = before.replaceAll(BLOCK, (_, name) => `\`\`\`ts [${name}]\n${shownOf(name)}\n\`\`\``);
  if (before === after) continue;
  if (!process.argv.includes("--check")) writeFileSync(`${root}docs/${page}`, after);
  else {
    console.error(`docs/${page} differs from examples/: run npm run docs:examples`);
    process.exitCode = 1;
  }
}
if (blocks === 0) {
  console.error("no page in docs/ has a block that begins with ```ts [name], so nothing was compared");
  process.exitCode = 1;
}

/** @param {string} name */
function shownOf(name) {
  const [shown = ""] = readFileSync(`${root}examples/${name}`, "utf8").split("// From here on");
  return shown.replace(/^\/\*\*.*?\*\/\n/s, "").trim();
}
