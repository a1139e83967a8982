/** G15, G16: what a server's record of its clients says about their locks. */
import { expect, test } from "vitest";

import { isLeaseNoted, recordedTtlMs } from "../../../src/fleet/guard/recorded-ttls.ts";
import type { Marker } from "../../../src/node/lock-node.ts";

const SINCE_US = 1e15;
const NEW = { sinceUs: SINCE_US, options: "" } as Marker;
const DAY_MS = 86_400_000;

const words = (guard: string, nodes = 3, maxTtlMs = 90_000) =>
  `restartGuard=${guard} clockWindowMs=100 quarantineTtlMs=60000 nodes=${nodes} maxTtlMs=${maxTtlMs}`;
const noting = (kind: string, text: string, seenUs = SINCE_US) => ({
  marker: undefined,
  clients: `["guard","unreadable"]\t${SINCE_US}\n["${kind}","${text}"]\t${seenUs}\n[["n1"],"",""]\t{}`,
});

test.each([
  ["guard", words("strict", 2), 90_000],
  ["guard", words("strict", 1), 60_000],
  ["guard", words("strict", 3, DAY_MS), DAY_MS],
  ["guard", words("strict", 3, 2 ** 52), 60_000],
  ["guard", words("trust"), 0],
  ["guess", words("strict"), 0],
  ["held", "ttlMs=7000", 7_000],
  ["held", `ttlMs=${2 * DAY_MS}`, DAY_MS],
])("the %s note %j records %d ms", (kind, text, ttlMs) => {
  expect(recordedTtlMs(noting(kind, text), NEW)).toBe(ttlMs);
});

test("a client counts only if its last lock may have lasted until the incarnation began", () => {
  const seen = (agoUs: number) => recordedTtlMs(noting("guard", words("strict"), SINCE_US - agoUs), NEW);
  expect([seen(101_999_999), seen(102_000_000)]).toEqual([90_000, 0]);
});

test("the client that admitted a server counts without a note", () => {
  expect(recordedTtlMs({ marker: { ...NEW, options: words("strict", 1) } }, NEW)).toBe(60_000);
});

test("a noted lease counts for its ttl", () => {
  const server = noting("held", "ttlMs=7000");
  expect([6_999_999, 7_000_000].map((us) => isLeaseNoted(server, SINCE_US + us))).toEqual([true, false]);
  expect(isLeaseNoted({ marker: undefined }, 0)).toBe(false);
});
