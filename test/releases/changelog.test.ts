/** Every intended difference must be in the changelog, since users do not read this folder. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { RELEASES } from "./released.ts";
import { REVIEWED } from "./reviewed.ts";

test.each(RELEASES)("the changelog mentions every intended difference from %s", (release) => {
  const changelog = readFileSync(new URL("../../CHANGELOG.md", import.meta.url), "utf8");
  const untold = REVIEWED[release].filter(({ reason }) => reason === "" || !changelog.includes(reason));
  expect(untold).toEqual([]);
});
