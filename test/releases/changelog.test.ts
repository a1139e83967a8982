/** Every intended difference must be in the changelog, since users do not read this folder. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { RELEASES } from "./released.ts";
import { REVIEWED } from "./reviewed.ts";

const changelog = readFileSync(new URL("../../CHANGELOG.md", import.meta.url), "utf8");

function untold(differences: readonly { readonly reason: string }[]): readonly object[] {
  return differences.filter(({ reason }) => reason === "" || !changelog.includes(reason));
}

test.each(RELEASES)("the changelog mentions every intended difference from %s", (release) => {
  expect(untold(REVIEWED[release])).toEqual([]);
});

test("the changelog mentions every difference that the last release's own tests show", () => {
  const plan = readFileSync(new URL(`${RELEASES.at(-1)}/own-tests.json`, import.meta.url), "utf8");
  expect(untold((JSON.parse(plan) as { differences: { reason: string }[] }).differences)).toEqual([]);
});

test("the changelog begins with the version of the package, and no released version is called unreleased", () => {
  const manifest = readFileSync(new URL("../../package.json", import.meta.url), "utf8");
  const [first, ...others] = [...changelog.matchAll(/^## (.*)$/gm)].map(([, heading]) => heading);
  expect(first?.replace(" (unreleased)", "")).toBe((JSON.parse(manifest) as { version: string }).version);
  expect(others).toEqual(expect.arrayContaining(RELEASES));
});
