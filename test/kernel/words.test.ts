/** The text that a socket gets. */
import { expect, test } from "vitest";

import { commandText, Words, wordsOf } from "../../src/table/words.ts";

test("a command's parts follow each other, and lengths count bytes", () => {
  const long = "x".repeat(256);
  const parts = [new Words(["a", "", long]), new Words([]), new Words(["é\r\n", "b"])];
  const text = `*5\r\n$1\r\na\r\n$0\r\n\r\n$256\r\n${long}\r\n$4\r\né\r\n\r\n$1\r\nb\r\n`;
  expect([commandText(parts), commandText(parts), wordsOf(parts)]).toEqual([
    text,
    text,
    ["a", "", long, "é\r\n", "b"],
  ]);
});
