/** A short `holdfast bench` run with real processes and servers. Its advice is tested separately, with fixed figures. */
import { expect, test } from "vitest";

import { measureLoad } from "../../lab/chaos/load/measure.ts";
import { runCli } from "../harness/cli.ts";

test("bench alternates between single and quorum mode, and runs nothing once aborted", async () => {
  const told: string[] = [];
  const load = { processes: 3, sectionMs: 5, keys: 2, distanceMs: 1 };
  const { runs } = await measureLoad(load, {
    signal: new AbortController().signal,
    tell: (mode, run, of) => told.push(`${mode} ${run}/${of}`),
    roundMs: 300,
  });
  expect(told).toEqual(["single 1/6", "quorum 2/6", "single 3/6", "quorum 4/6", "single 5/6", "quorum 6/6"]);
  for (const { lockMs, waitsMs, failures } of runs) {
    expect(waitsMs.length).toBeGreaterThan(0);
    expect(failures).toBe(0);
    // The proxy delays the replies to both acquire and release.
    expect(lockMs).toBeGreaterThan(1);
  }
  const late = await measureLoad(load, { signal: AbortSignal.abort(), tell: () => {} });
  expect(late.runs).toEqual([]);
});

test.each([
  [["--processes", "none"], "--processes must be a whole number"],
  [["--json"], "or describe your load, such as --processes 4"],
  [["--keys", "2", "--at", "1"], "--at has no effect on a load"],
  [["--section", "1s", "--nodes", "redis://a"], "--nodes has no effect on a load"],
])("bench rejects the arguments %j", async (args, words) => {
  const { code, err } = await runCli(["bench", ...args]);
  expect([code, err]).toEqual([2, expect.stringContaining(words)]);
});
