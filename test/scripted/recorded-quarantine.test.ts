/** C9: when a client waits for another's longer quarantine, and when it doesn't. */
import { expect, test } from "vitest";

import { Site } from "./support/site.ts";

/** One letter for each server: it is kept, restarted or down. */
test.each([
  ["r", "strict", "quarantined"],
  ["rrr", "strict", "quarantined"],
  ["rrd", "strict", "quarantined"],
  ["rrk", "strict", "quarantined"],
  ["rkk", "strict", "quarantined"],
  ["rkd", "strict", "quarantined"],
  ["rrkkk", "strict", "quarantined"],
  ["rrr", "first-use", "admitted"],
] as const)(
  "with servers %s, the first is for a %s client %s after its own quarantine",
  async (fates, restartGuard, state) => {
    const site = new Site(fates.length, { mode: fates.length === 1 ? "single" : "quorum" });
    await site.open("long", { ttlMs: 60_000, quarantineTtlMs: 60_000 });
    for (const [index, server] of site.servers.entries()) {
      if (fates[index] !== "k") server.kill();
      if (fates[index] === "r") server.start("nothing");
    }
    await site.simulation.pass(3_000);
    const { locker } = site.start("short", { ttlMs: 1_000, quarantineTtlMs: 1_000, restartGuard });
    await site.simulation.pass(3_000);
    expect(locker.nodes()[0]?.state).toBe(state);
  },
);
