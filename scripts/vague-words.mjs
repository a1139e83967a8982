// Counts words that hide an actor or a number in comments, messages and pages. The check also fails below the
// limit, so that every improvement lowers it.
//
//   node scripts/vague-words.mjs [FOLDER LIMIT]

import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

/** Never raise this. */
const LIMIT = 19;

const PHRASES = "nobody|somebody|whoever|so many|so few|so long|a moment|of use|as good as";
/** A phrase may wrap onto the next line of a comment. */
const GAP = String.raw`(?: +|\s*\n\s*(?:\*|//|--|#)?\s*)`;
const VAGUE = new RegExp(String.raw`\b(?:${PHRASES.replaceAll(" ", GAP)})\b`, "gi");

const TEXT = /\.(?:[cm]?[jt]s|lua|md|svg|yml|pml|c|go|java|php|py|rs)$/;
/** Installed and generated files, and the two that have to spell the phrases out. */
const SKIPPED = [
  /(?:^|\/)(?:node_modules|\.git|build|dist|coverage|target)$/,
  /^(?:site\/pages|docs\/api\.md|src\/node\/scripts\.ts)$/,
  /\/vague-words\./,
];

const root = process.argv[2] ?? fileURLToPath(new URL("..", import.meta.url));
const limit = Number(process.argv[3] ?? LIMIT);
const found = filesIn(root).flatMap(occurrencesIn);

if (found.length === limit) console.log(`vague words: ${limit}`);
else {
  const isAbove = found.length > limit;
  const advice = isAbove ? "name the actor or the number" : "lower LIMIT in scripts/vague-words.mjs";
  if (isAbove) console.error(found.join("\n"));
  console.error(`vague words: found ${found.length}, and the limit is ${limit}: ${advice}`);
  process.exitCode = 1;
}

/**
 * @param {string} folder
 * @returns {string[]} paths relative to the root
 */
function filesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    const name = relative(root, path).replaceAll("\\", "/");
    if (SKIPPED.some((pattern) => pattern.test(name))) return [];
    if (entry.isDirectory()) return filesIn(path);
    return TEXT.test(name) ? [name] : [];
  });
}

/** @param {string} file */
function occurrencesIn(file) {
  const text = readFileSync(join(root, file), "utf8");
  return [...text.matchAll(VAGUE)].map((match) => {
    const line = text.slice(0, match.index).split("\n").length;
    return `${file}:${line}: ${match[0].replaceAll(/\W+/g, " ")}`;
  });
}
