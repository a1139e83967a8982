/** The constants of the Lua describe what the TypeScript sends and stores. */
import { expect, test } from "vitest";

import * as lua from "../../../../src/node/lua/constants.ts";
import { markerText } from "../../../../src/node/marker-text.ts";
import { TTL_MS } from "../../../../src/options/safety-terms.ts";
import { markerOf } from "../../support/markers.ts";

const REPLID = "f".repeat(40);
const NOW_US = 1_800_000_000_000_000;
const TEXT = markerText(markerOf(`run:${REPLID}`, NOW_US, { floor: 7 }));

test("the Lua opcodes match the request letters", () => {
  expect(String.fromCharCode(...Object.values(lua.OP), lua.ZERO + 2)).toBe("aerls2");
  expect(String.fromCharCode("A".charCodeAt(0) + lua.TO_LOWER_CASE)).toBe("a");
  expect(String.fromCharCode(lua.LOWER_CASE_A)).toBe("a");
});

test("the Lua marker offsets are 1-based and match the marker text", () => {
  const fields = TEXT.split("|");
  expect([fields[Number(lua.MARKER["floor"]) - 1], lua.MARKER["count"]]).toEqual(["7", fields.length]);
  expect(TEXT.slice(lua.REPLID_FROM - 1, lua.REPLID_TO)).toBe(`master_replid:${REPLID}`);
});

test("the Lua lengths and channel name match real values", () => {
  expect(lua.NO_REPLID).toHaveLength(REPLID.length);
  expect(String(NOW_US)).toHaveLength(lua.FENCE_DIGITS);
  expect(lua.NOTICE_CHANNEL).toBe("holdfast:wake:");
});

test("one command gets at most as many values as Lua can unpack", () => {
  expect(lua.UNPACK_MAX).toBeGreaterThan(0);
  expect(lua.UNPACK_MAX).toBeLessThan(8_000);
});

test("N11: SPENT moves its due keys with one ZADD", () => {
  expect(lua.DUE_KEYS_MAX).toBeGreaterThan(0);
  expect(2 * (lua.DUE_KEYS_MAX + 2)).toBeLessThanOrEqual(lua.UNPACK_MAX);
});

test("N11: an unused list stays for a day, like the records in it", () => {
  expect(Number(lua.LIST_TTL_TEXT)).toBe(24 * 60 * 60 * 1_000);
});

test("N11: an entry's count fits into its score, and no list of names reads as the tally", () => {
  expect(lua.ENTRY_NAMES_MAX).toBeGreaterThan(1);
  expect(lua.ENTRY_NAMES_MAX).toBeLessThanOrEqual(1_000);
  expect(lua.LIST_TALLY).toMatch(/^\|[^,.]/);
});

test("D5: a mark that has passed stays for two default TTLs, beyond any request that is still valid", () => {
  expect(lua.MARK_KEPT_US).toBe(2 * TTL_MS * 1_000);
});
