/** The list of `npm run mutants:kernel` fits the sources, and the command tells found mutants from survivors. */
import { spawnSync } from "node:child_process";

import { expect, test } from "vitest";

import { isMatch, kernelSites } from "../mutants/kernel-sites.ts";
import { NO_DIFFERENCE } from "../mutants/no-difference.ts";

function mutate(args: string) {
  const program = ["build/test/mutants/kernel.js", ...args.split(" ")];
  const { status, stdout } = spawnSync(process.execPath, program, { encoding: "utf8" });
  return { status, summary: stdout.trim().split("\n").at(-1) };
}

test("each listed equivalent mutant matches exactly one place in the source", () => {
  const sites = kernelSites();
  for (const [file, entries] of Object.entries(NO_DIFFERENCE)) {
    for (const entry of entries) {
      const matches = sites.filter((site) => site.file === file && isMatch(entry, site));
      expect.soft(new Set(matches.map(({ start }) => start)).size, `${file}: ${entry[0]}`).toBe(1);
    }
  }
});

test("a module's tests kill its sampled mutants, and another module's tests don't", () => {
  const sample = "--only protocol/verify.ts --sample 10";
  expect(mutate(`${sample} --tests protocol/verify`)).toEqual({
    status: 0,
    summary: expect.stringContaining("10 found"),
  });
  expect(mutate(`${sample} --tests clock/validity`)).toEqual({
    status: 1,
    summary: expect.stringContaining("10 survived"),
  });
});
