/** The manual's figures on TTLs and majorities are those that the library computes. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { guardMs, quarantineMs, validityMs } from "../../src/clock/validity.ts";
import { resolveOptions } from "../../src/options/settings.ts";

const page = ["options", "operations"]
  .map((name) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), "utf8"))
  .join("\n");

/** The cells of all rows below a heading that begin with a number. */
function figuresBelow(heading: string): string[][] {
  const [, section = ""] = new RegExp(`^### ${heading}\\n(.*?)^#`, "ms").exec(page) ?? [];
  return [...section.matchAll(/^\| (\d.*?) *\|$/gm)].map(([, row = ""]) => row.split(/ *\| */));
}

const seconds = (text = ""): number => Number.parseFloat(text) * 1_000;

test("the TTL table in options.md matches the computed values", () => {
  const rows = figuresBelow("Which TTL\\?");
  expect(rows.length).toBeGreaterThan(3);
  for (const [ttl = "", valid, signal, pause, quarantine] of rows) {
    const ttlMs = Number(ttl.replaceAll(",", ""));
    const rules = resolveOptions({ mode: "quorum", nodes: ["redis://a:1"], ttlMs });
    const signalMs = validityMs(ttlMs, rules) - guardMs(ttlMs);
    expect(Math.abs(seconds(valid) - validityMs(ttlMs, rules)), ttl).toBeLessThanOrEqual(5);
    expect(Math.abs(seconds(signal) - signalMs), ttl).toBeLessThanOrEqual(5);
    expect(Math.abs(seconds(pause) - (signalMs - ttlMs / 3)), ttl).toBeLessThanOrEqual(10);
    expect(Math.abs(seconds(quarantine) - quarantineMs(ttlMs, rules)), ttl).toBeLessThanOrEqual(50);
  }
});

test("the server table in operations.md has the right majorities", () => {
  const rows = figuresBelow("How many servers\\?");
  expect(rows.length).toBeGreaterThan(3);
  for (const [servers, majority, mayFail] of rows) {
    const quorum = Math.floor(Number(servers) / 2) + 1;
    expect([Number(majority), Number(mayFail)]).toEqual([quorum, Number(servers) - quorum]);
  }
});

test("the validity diagram shows the values for the default TTL", () => {
  const picture = readFileSync(new URL("../../docs/images/validity.svg", import.meta.url), "utf8");
  const rules = resolveOptions({ mode: "quorum", nodes: ["redis://a:1"] });
  const validMs = validityMs(10_000, rules);
  for (const ms of [validMs, validMs - guardMs(10_000)])
    expect(picture).toContain(`${(ms / 1_000).toFixed(2)} s`);
});
