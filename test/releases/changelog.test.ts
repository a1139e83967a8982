import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { VERSIONS } from "../stored/versions.ts";
import { RELEASE } from "./release.ts";

const read = (file: string) => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
const [, next = "", last = ""] = read("CHANGELOG.md").split(/^## /m);

test("every intended difference from the last release has an upgrade step", () => {
  const steps = next.split(/^### /m).find((section) => section.startsWith("Upgrading\n")) ?? "";
  const listed = Object.values(RELEASE.differences).flatMap((each) => Object.entries(each));
  expect(listed.filter(([, words]) => words === "" || !steps.includes(words))).toEqual([]);
});

test("the changelog begins with the package's version, and then the release that these tests run", () => {
  const { version } = JSON.parse(read("package.json")) as { version: string };
  const headings = [next, last].map((section) => section.split("\n", 1)[0]);
  expect([headings[0]?.replace(" (unreleased)", ""), headings[1]]).toEqual([version, RELEASE.version]);
  expect(VERSIONS).toContain(RELEASE.version);
});
