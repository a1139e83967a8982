/** Text for a screen: every line fits, nothing is lost, and nothing that comes from elsewhere moves the cursor. */
import { stripVTControlCharacters } from "node:util";

import * as fc from "fast-check";
import { expect, test } from "vitest";

import {
  clipLines,
  fits,
  printable,
  truncate,
  table,
  tableLines,
  widthOf,
  wrapText,
} from "../../../../cli/output/layout.ts";

const ESC = "\u001b";
const BOLD = (text: string): string => `${ESC}[1m${text}${ESC}[22m`;

test.for([
  ["", 0],
  ["abc", 3],
  [BOLD("abc"), 3],
  ["鎖", 2],
  ["e\u0301", 1],
  ["🔒", 2],
  ["a\u200bb", 2],
  ["ｆｕｌｌ", 8],
] as const)("the text '%s' is %i columns wide", ([text, width]) => {
  expect(widthOf(text)).toBe(width);
});

test("escapes control characters", () => {
  expect(printable(`a${ESC}[2Jb\nc\td\u0007`)).toBe("a\\x1b[2Jb\\x0ac\\x09d\\x07");
  expect(printable("\u202egnp.exe")).toBe("\\u202egnp.exe");
  expect(printable("c\u2028d\u0085\ufeff")).toBe("c\\u2028d\\x85\\ufeff");
  expect(printable("schlüssel 鎖 🔒")).toBe("schlüssel 鎖 🔒");
});

test("wrapping fits any width and preserves all visible characters in order", () => {
  const text = [
    `account  held by ${BOLD("web-3:812#1795271810280556.a7864fb6-b535-4d10-86fa-a6239376530f")} for 9.7 s more`,
    "  鎖鎖鎖鎖鎖鎖鎖鎖鎖鎖鎖鎖鎖鎖 🔒🔒🔒🔒🔒🔒🔒🔒🔒🔒🔒 e\u0301e\u0301e\u0301",
    "",
    "x".repeat(300),
    "a b c d e f g h i j k l m n o p q r s t u v w x y z",
  ].join("\n");
  const inked = (shown: string): string => stripVTControlCharacters(shown).normalize().replaceAll(/\s/g, "");
  for (let columns = 2; columns <= 130; columns++) {
    const lines = wrapText(text, columns);
    for (const line of lines) expect(widthOf(line), `${columns}: ${line}`).toBeLessThanOrEqual(columns);
    expect(inked(lines.join("")), String(columns)).toBe(inked(text));
  }
  expect(inked(wrapText(text, 1).join(""))).toBe(inked(text));
});

test("wraps between words, and leaves lines that fit unchanged", () => {
  expect(wrapText("one two three", 13)).toEqual(["one two three"]);
  expect(wrapText("one two three", 12)).toEqual(["one two", "three"]);
  expect(wrapText("one two three four five six", 20)).toEqual(["one two three", "    four five six"]);
  expect(fits("one two three\nx", 13)).toBe(true);
  expect(fits("one two three\nx", 12)).toBe(false);
});

test("clips text that is too tall, and says how many lines are hidden", () => {
  expect(clipLines(["a", "b", "c"], 3)).toEqual(["a", "b", "c"]);
  expect(clipLines(["a", "b", "c", "d"], 3)).toEqual(["a", "b", "(2 more lines)"]);
  expect(clipLines(["a", "b"], 1)).toEqual(["(2 more lines)"]);
});

test("aligns table columns despite wide characters and colour codes", () => {
  const lines = table([
    ["key", "who"],
    ["鎖", BOLD("a")],
    ["long-one", "b"],
  ]).split("\n");
  expect(lines.map((line) => line.replaceAll(new RegExp(`${ESC}\\[\\d+m`, "g"), ""))).toEqual([
    "key       who",
    "鎖        a",
    "long-one  b",
  ]);
});

test("a truncated line fits its width, shows an ellipsis and resets its colours", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), fc.nat(30), (given, width) => {
      const text = printable(given);
      for (const [whole, cut] of [
        [text, truncate(text, width)],
        [BOLD(text), truncate(BOLD(text), width)],
      ] as const) {
        expect(widthOf(cut)).toBeLessThanOrEqual(width);
        if (cut !== whole && width > 0) expect(cut).toContain("…");
        expect(cut.split(`${ESC}[22m`)).toHaveLength(cut.split(`${ESC}[1m`).length);
      }
    }),
  );
});

test("a table truncates only the columns that allow it", () => {
  const columns = [{ title: "key", minWidth: 5 }, { title: "fence" }];
  const rows = [["k".repeat(60), "1795617507111216"]];
  const [, row = ""] = tableLines(columns, rows, 40);
  expect([widthOf(row), row]).toEqual([40, `${"k".repeat(21)}…  1795617507111216`]);
  const [, whole = ""] = tableLines(columns, rows);
  expect(whole).toContain("k".repeat(60));
  const [, least = ""] = tableLines(columns, rows, 10);
  expect(least).toBe("kkkk…  1795617507111216");
});
