/** Control characters in keys and holders are escaped in messages, reports, log lines and JSON. */
import { expect, test } from "vitest";

import { AcquireTimeoutError, LeaseLostError } from "../../src/errors.ts";
import { printable, printableJson } from "../../src/support/text.ts";
import { logObserver } from "../../src/observe/log.ts";

/** Clears the screen in two ways, starts a line and reverses the text direction. */
const EVIL = "a\u001b[2J\u009b2J\nfree\u202e\u2028\u061c";
const MOVES = /[^\P{Cc}\n]|[\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/u;

test("error messages escape control characters, and have one line per node", () => {
  const node = { node: "n1", verdict: "refused", reason: "held", latencyMs: 1 } as const;
  const nodes = [{ ...node, detail: `held by ${EVIL} for 10 ms more` }];
  const timeout = new AcquireTimeoutError({ keys: [EVIL], nodes, attempts: 1, waitedMs: 5 });
  const lost = new LeaseLostError({ keys: [EVIL], fence: 1 }, "gone", nodes);
  for (const { message } of [timeout, lost]) {
    expect(message).not.toMatch(MOVES);
    expect(message.split("\n")).toHaveLength(3);
    expect(message).toContain(String.raw`held by a\x1b[2J\x9b2J\x0afree\u202e\u2028\u061c for`);
  }
});

test("log lines escape control characters", () => {
  const lines: string[] = [];
  const observer = logObserver({ all: true, write: (line) => lines.push(line) });
  observer({ type: "node", node: "n1", state: "excluded", detail: EVIL });
  expect(lines).toEqual([expect.not.stringMatching(MOVES)]);
  expect(lines[0]).not.toContain("\n");
});

test("JSON for a terminal escapes control characters and parses to the same value", () => {
  const value = { holder: EVIL, list: [1] };
  expect(printableJson(value)).not.toMatch(MOVES);
  expect(JSON.parse(printableJson(value))).toEqual(value);
  expect(printableJson({ list: [1] }, 2)).toBe(JSON.stringify({ list: [1] }, undefined, 2));
});

test("leaves printable text unchanged", () => {
  expect(printable("konto:äöü 鍵 \\x1b 👩‍💻")).toBe("konto:äöü 鍵 \\x1b 👩‍💻");
  expect(printable(printable(EVIL))).toBe(printable(EVIL));
});
