/** Runs each case of `npm run bench:growth` at a small size, without asserting timings. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "vitest";

import { CASES } from "../../benchmarks/growth/measure.ts";
import { SIZES } from "../../benchmarks/growth/sizes/cases.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { afterEachTest } from "../harness/clean-up.ts";

const cleanUp = afterEachTest();

test("bench:growth has figures for both libraries in every case, and holdfast has no failed or lost locks", () => {
  const { folder, remove } = makeScratch("growth");
  cleanUp(remove);
  const json = join(folder, "growth.json");
  const program = "build/benchmarks/growth/main.js";
  execFileSync(
    process.execPath,
    [program, "--at", "100", "--watch", "0.3", "--work", "100", "--usual", "--json", json],
    {
      stdio: "pipe",
    },
  );
  const { found, bySize } = JSON.parse(readFileSync(json, "utf8")) as Record<
    "found" | "bySize",
    { title: string; library: string; figures: (number | null)[] }[]
  >;
  expect(found.map(({ title }) => title)).toEqual(CASES.flatMap(({ title }) => [title, title]));
  const ours = found.filter(({ library }) => library === "holdfast");
  expect(ours.map(({ figures }) => figures[2])).toEqual(CASES.map(() => 0));
  expect(ours.flatMap(({ figures }) => figures)).not.toContain(null);
  const sized = bySize.filter(({ library }) => library === "holdfast");
  expect(sized.map(({ title, figures }) => [title, figures.at(-1)])).toEqual(
    SIZES.map(({ title }) => [title, 0]),
  );
});
