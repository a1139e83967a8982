/** The manual's figures on TTLs, failovers and majorities are those that the library computes. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { guardMs } from "../../src/clock/validity.ts";
import { BEAT_FRACTION } from "../../src/lease/renewal.ts";
import { resolveOptions } from "../../src/options/settings.ts";
import { handOverMs, validityMs } from "../../src/rules.ts";

const page = ["options", "operations", "servers"]
  .map((name) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), "utf8"))
  .join("\n");

/** The cells of all rows below a heading that begin with a number. */
function figuresBelow(heading: string): string[][] {
  const [, section = ""] = new RegExp(`^### ${heading}\\n(.*?)^#`, "ms").exec(page) ?? [];
  return [...section.matchAll(/^\| (\d.*?) *\|$/gm)].map(([, row = ""]) => row.split(/ *\| */));
}

const seconds = (text = ""): number => Number.parseFloat(text) * 1_000;
const integer = (text = ""): number => Number(text.replaceAll(",", ""));

const nodes = ["redis://a:1"];
const SINGLE = resolveOptions({ mode: "single", nodes });

/** From the start of a round: the end of its validity, the signal, and the next round. */
function timesOf(mode: "single" | "quorum", ttlMs: number, quarantineTtlMs: number) {
  const validMs = validityMs(ttlMs, resolveOptions({ mode, nodes, ttlMs, quarantineTtlMs }));
  const reliedMs = Math.min(ttlMs, quarantineTtlMs);
  return { validMs, signalMs: validMs - guardMs(reliedMs), beatMs: BEAT_FRACTION * reliedMs };
}

/** How much longer the quarantine of a new primary is, for a row about these servers. */
const extraMs = (servers: string): number =>
  handOverMs(servers.includes("address") ? SINGLE.addressMoveMs : 0, SINGLE);

test("the TTL table in options.md matches the computed values", () => {
  const rows = figuresBelow("Which TTL\\?");
  expect(rows.length).toBeGreaterThan(3);
  for (const [ttl = "", quarantine, valid, signal, pause] of rows) {
    const [ttlMs, quarantineTtlMs] = [integer(ttl), integer(quarantine)];
    const { validMs, signalMs, beatMs } = timesOf("quorum", ttlMs, quarantineTtlMs);
    expect(Math.abs(seconds(valid) - validMs), ttl).toBeLessThanOrEqual(5);
    expect(Math.abs(seconds(signal) - signalMs), ttl).toBeLessThanOrEqual(5);
    expect(Math.abs(seconds(pause) - (signalMs - beatMs)), ttl).toBeLessThanOrEqual(10);
  }
});

test("servers.md has the pauses after a failover (M2)", () => {
  const rows = [...page.matchAll(/^\| (\[.*?) +\| `\w+` +\| ([\d.]+ s)/gm)];
  expect(rows).toHaveLength(3);
  for (const [, servers = "", pause] of rows)
    expect(Math.abs(seconds(pause) - SINGLE.quarantineTtlMs - extraMs(servers))).toBeLessThanOrEqual(50);
});

test("servers.md has the least whole seconds that carry a lease through each failover (M3)", () => {
  const rows = [...page.matchAll(/^\| (.*?) +\| A .*\| (\d+ s) +\| ([\d,]+) +\|$/gm)];
  expect(rows.length).toBeGreaterThan(3);
  for (const [row, servers = "", outage, least] of rows) {
    const isCarried = (ms: number) => {
      const { validMs, signalMs, beatMs } = timesOf("single", ms, ms);
      const backMs = beatMs + seconds(outage);
      return backMs <= signalMs && backMs + extraMs(servers) <= validMs;
    };
    expect([isCarried(integer(least) - 1_000), isCarried(integer(least))], row).toEqual([false, true]);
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
  const { validMs, signalMs } = timesOf("quorum", SINGLE.ttlMs, SINGLE.quarantineTtlMs);
  for (const ms of [validMs, signalMs]) expect(picture).toContain(`${(ms / 1_000).toFixed(2)} s`);
});
