/** `doctor` and the manual name the same times for a lease to outlive a failover. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { ttlThatOutlasts } from "../../../src/operator/doctor/outlasting.ts";
import { resolveOptions } from "../../../src/options/settings.ts";
import { handOverMs } from "../../../src/rules.ts";

test("each row of the manual's table has the least ttl that outlasts its outage (M3)", () => {
  const settings = resolveOptions({ mode: "single", nodes: ["redis://a"] });
  const [, section = ""] =
    /### Leases during a failover\n([^]*?)\n#/.exec(readFileSync("docs/servers.md", "utf8")) ?? [];
  const rows = [...section.matchAll(/^\| ([^|]+)\|[^|]+\| (\d+) s +\| ([\d,]+) +\|$/gm)];
  expect(rows.length).toBeGreaterThan(3);
  for (const [row, servers = "", outageS, ttl = ""] of rows) {
    const moveMs = servers.includes("address") ? settings.addressMoveMs : 0;
    const interruption = { outageMs: 1_000 * Number(outageS), handOverMs: handOverMs(moveMs, settings) };
    expect(ttlThatOutlasts(interruption, settings), row).toBe(Number(ttl.replaceAll(",", "")));
  }
});
