/** Every rule and promise is defined once, at its own anchor, and every cited number exists. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** A definition is an anchor followed by the rule's number. */
const DEFINITION = /^<a id="([^"]*)"><\/a>\*\*([A-Z]\d+)\.\*\*/gm;
const PAGE = "spec/algorithm.md";
const OTHER_PAGES = ["spec/scheduling.md", "spec/keys.md"];

const FOLDERS = ["src", "lab", "cli", "test", "docs", "scripts", "spec", "benchmarks", "demo", "examples"];
const TEXT = /\.(?:ts|mjs|pml|md|svg)$/;

interface Definition {
  readonly anchor: string;
  readonly number: string;
}

function definitions(text = [PAGE, ...OTHER_PAGES].map(textOf).join("\n")): Definition[] {
  return [...text.matchAll(DEFINITION)].map(([, anchor = "", number = ""]) => ({ anchor, number }));
}

/** Strips SVG tags and base64, parts of which look like rule numbers. */
function textOf(file: string): string {
  const text = readFileSync(join(root, file), "utf8").replaceAll(/[A-Za-z\d+/]{200,}/g, " ");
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
  // The new core's rules have numbers of their own.
  const ofThisCore = inFolders.filter((file) => !/^(?:spec|test)[/\\]next[/\\]/.test(file));
  return [...ofThisCore, ...readdirSync(root).filter((name) => name.endsWith(".md"))];
}

test("every rule number is defined once, with a matching anchor", () => {
  const all = definitions();
  expect(all.length).toBeGreaterThan(60);
  expect(
    all.map(({ number }) => number).filter((number, i, numbers) => numbers.indexOf(number) !== i),
  ).toEqual([]);
  for (const { anchor, number } of all) expect(anchor).toBe(number.toLowerCase());
});

test("the letters S, L and T number the promises, and no rules", () => {
  const sections = [PAGE, ...OTHER_PAGES].flatMap((page) => textOf(page).split(/^## /m));
  for (const section of sections)
    for (const { number } of definitions(section))
      expect(/^[SLT]/.test(number), number).toBe(/^.*promises/i.test(section));
});

test("every cited rule number is defined", () => {
  const defined = new Set(definitions().map(({ number }) => number));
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
  expect(citationsIn("rules N1–N3, and N9", "N")).toEqual(["N1", "N2", "N3", "N9"]);
});
