/** The TTLs that docs/servers.md#failover gives for a failover are those of the code (E4). */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { SENTINEL_OUTAGE_MS, ttlThatOutlasts } from "../../../src/lease/outlasting.ts";
import { handOverMs } from "../../../src/redis/mandate/mandate.ts";
import { resolveOptions } from "../../../src/options/settings.ts";

const page = readFileSync(new URL("../../../docs/servers.md", import.meta.url), "utf8").replaceAll(
  / +/g,
  " ",
);
const settings = resolveOptions({ mode: "single", nodes: ["redis://a:1"], restartGuard: "strict" });
const { planned, crash } = SENTINEL_OUTAGE_MS;

test.each([
  ["Behind Sentinel | A planned failover", "sentinel", planned],
  ["`down-after-milliseconds` 5,000", "sentinel", 5_000 + crash],
  ["`down-after-milliseconds` 30,000 (the default)", "sentinel", 30_000 + crash],
  ["or a move of the slot", "cluster", planned],
  ["`cluster-node-timeout` 15,000 (the default)", "cluster", 15_000 + crash],
  ["an outage of 2 s", "address", 2_000],
  ["an outage of 10 s", "address", 10_000],
] as const)("the manual gives the TTL that outlasts: %s", (row, source, outageMs) => {
  const ttlMs = ttlThatOutlasts({ outageMs, handOverMs: handOverMs(source, settings) }, settings);
  expect(page).toContain(`${row} | ${ttlMs.toLocaleString("en-US")} |`);
});
