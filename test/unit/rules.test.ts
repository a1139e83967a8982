/** Every rule is defined once, and every cited number exists. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** A definition is a paragraph that begins with the rule's number in bold. */
const DEFINITION = /^\*\*([A-Z]\d+)\./gm;
const PAGE = "spec/algorithm.md";

const FOLDERS = ["src", "lab", "cli", "test", "docs", "scripts", "spec", "benchmarks", "demo", "examples"];
const TEXT = /\.(?:ts|mjs|pml|md|svg)$/;

function definitions(): string[] {
  return [...textOf(PAGE).matchAll(DEFINITION)].map(([, number = ""]) => number);
}

/** Strips SVG tags and paths, and base64, parts of which look like rule numbers. */
function textOf(file: string): string {
  const text = readFileSync(join(root, file), "utf8").replaceAll(
    /[A-Za-z\d+/]{200,}|(?:path\(|\bd=)"M\d+ /g,
    " ",
  );
  return file.endsWith(".svg") ? text.replaceAll(/<[^>]*>/g, " ") : text;
}

/** A range cites every rule in it. */
function citationsIn(text: string, letters: string): string[] {
  const cited = new RegExp(String.raw`\b([${letters}])([1-9]\d*)(?:[–-]\1(\d+))?\b`, "g");
  return [...text.matchAll(cited)].flatMap(([, letter = "", first = "", last = first]) =>
    Array.from({ length: Number(last) - Number(first) + 1 }, (_, i) => `${letter}${Number(first) + i}`),
  );
}

function textFiles(): string[] {
  const inFolders = FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && TEXT.test(entry.name))
      .map((entry) => join(entry.parentPath, entry.name).slice(root.length)),
  );
  return [...inFolders, ...readdirSync(root).filter((name) => name.endsWith(".md"))];
}

test("the rules of each letter are numbered from 1, without a gap or a repeat", () => {
  const all = definitions();
  expect(all.length).toBeGreaterThan(30);
  for (const [letter, numbers] of Map.groupBy(all, (number) => number.charAt(0)))
    expect(numbers).toEqual(numbers.map((_, at) => `${letter}${at + 1}`));
});

test("every cited rule number is defined", () => {
  const defined = new Set(definitions());
  const letters = [...new Set([...defined].map((number) => number.charAt(0)))].join("");
  const files = textFiles();
  expect(files.length).toBeGreaterThan(200);
  const unknown = files.flatMap((file) =>
    citationsIn(textOf(file), letters)
      .filter((number) => !defined.has(number))
      .map((number) => `${file}: ${number}`),
  );
  expect(unknown).toEqual([]);
});

test("a range of rule numbers cites every rule in it", () => {
  expect(citationsIn("rules T1–T3, and T9", "T")).toEqual(["T1", "T2", "T3", "T9"]);
});
