/** test/mutants/unsafe.ts says of every seeded bug in the kernel whether it can break S1 to S3. */
import { existsSync } from "node:fs";

import { expect, test } from "vitest";

import { ASSERTED, HARMLESS, kernelBugs, OUT_OF_REACH, UNSAFE } from "../mutants/unsafe.ts";

const outOfReach = Object.values(OUT_OF_REACH).flatMap((bugs) => Object.entries(bugs));

test("every seeded kernel bug is classified exactly once", () => {
  const listed = [
    ...UNSAFE,
    ...Object.keys(ASSERTED),
    ...outOfReach.map(([name]) => name),
    ...Object.values(HARMLESS).flat(),
  ];
  const names = kernelBugs().map(({ name }) => name);
  expect(listed.toSorted()).toEqual(names.toSorted());
});

test("each unsafe bug that the simulation cannot reach names a test", () => {
  for (const [, file] of outOfReach) expect(existsSync(`test/${file}.test.ts`), file).toBe(true);
});
