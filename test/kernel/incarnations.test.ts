/** T1, C12 and C14: when a head goes on, and what the next one says of the past. */
import { expect, test } from "vitest";

import { resolveOptions } from "../../src/options/settings.ts";
import { isRight, nextHead } from "../../src/single/incarnations.ts";
import { lineageOf } from "../../src/single/reading.ts";
import { digestOf, type Head, parseHead } from "../../src/table/calls.ts";
import { FIRST, headOf, RUN, SECOND } from "./site.ts";

const STATISTICS = "cmdstat_info:calls=1";
const FEARS = { redlockClients: true };
const RENEWED = { master_replid: SECOND };
const CACHE = { maxmemory: "1", maxmemory_policy: "allkeys-lru" };

const infoOf = (fields = {}) =>
  new Map(
    Object.entries({
      run_id: RUN,
      master_replid: FIRST,
      evicted_keys: "0",
      maxmemory_policy: "noeviction",
      ...fields,
    }),
  );
const stored = {
  ...(parseHead(headOf()) as Head),
  evicted: "0",
  lineage: digestOf(lineageOf(infoOf(), STATISTICS)),
};

test.each([
  ["right", {}, {}, {}],
  ["right", {}, { evicted_keys: "1" }, { redlockClients: false }],
  ["goes on", {}, RENEWED, {}],
  ["eviction", {}, { evicted_keys: "1" }, FEARS],
  ["data-loss", {}, { ...RENEWED, evicted_keys: "1" }, FEARS],
  ["data-loss", { isRolledBack: true }, {}, {}],
  ["data-loss", {}, { ...RENEWED, run_id: SECOND }, {}],
  ["failover", {}, { ...RENEWED, master_replid2: FIRST }, {}],
  ["new", { hasSeenUse: false }, { ...RENEWED, master_replid2: FIRST }, {}],
  ["eviction", { stored: undefined }, { ...CACHE, evicted_keys: "1" }, {}],
  ["data-loss", { stored: undefined }, CACHE, {}],
  ["data-loss", { stored: undefined }, { evicted_keys: "1" }, {}],
])("%s: a table with %j, on a server with %j, for a client with %j", (verdict, table, fields, options) => {
  const settings = resolveOptions({ mode: "single", nodes: ["redis://a"], ...options });
  const [seen, info] = [{ stored, isRolledBack: false, hasSeenUse: true, ...table }, infoOf(fields)];
  const { name, past, process } = nextHead(seen, info, STATISTICS, settings, "unique");
  const next = name === stored.name ? "goes on" : past;
  expect([isRight(seen, info, settings) ? "right" : next, process]).toEqual([
    verdict,
    `master_replid:${info.get("master_replid")}`,
  ]);
});
