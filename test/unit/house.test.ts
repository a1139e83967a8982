/** CONTRIBUTING lists every module of src on the layer that lint enforces (scripts/import-directions.mjs). */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

function textOf(file: string): string {
  return readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
}

function roomsOfTheTable(): string[] {
  const layers = textOf("scripts/import-directions.mjs").matchAll(
    /\/\* (\d+) \*\/ \{\s*rooms: \[([^\]]*)\],?\s*\}/g,
  );
  return [...layers].flatMap(([, layer, rooms = ""]) =>
    [...rooms.matchAll(/"([^"]+)"/g)].map(([, room]) => `${layer} ${room}`),
  );
}

function roomsOfThePage(): string[] {
  return [...textOf("CONTRIBUTING.md").matchAll(/^\| (\d+) +\| `([^`]+)` +\|/gm)].map(
    ([, layer, room]) => `${layer} ${room}`,
  );
}

test("every room is on the page, once, on its layer", () => {
  expect(roomsOfTheTable().length).toBeGreaterThan(15);
  expect(roomsOfThePage().toSorted()).toEqual(roomsOfTheTable().toSorted());
});

test("the page goes from the top of the house to the ground", () => {
  const layers = roomsOfThePage().map((row) => Number.parseInt(row, 10));
  expect(layers).toEqual(layers.toSorted((a, b) => b - a));
});
