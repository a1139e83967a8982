/** What counts as a difference from a release. */
import { expect, test } from "vitest";

import { differences } from "./program/differences.ts";

test.each([
  ["a new promise", { run: 1 }, { run: 1, demo: 2 }],
  ["a new member", { demo: { quiet: true } }, { demo: { quiet: true, fast: true } }],
  ["the first member of an empty object", { demo: {} }, { demo: { quiet: true } }],
  ["an object that stays empty", { demo: {} }, { demo: {} }],
])("%s breaks nothing", (_, released, today) => {
  expect(differences(released, today)).toEqual([]);
});

test.each([
  ["demo is gone: it was {}", { demo: {} }, {}],
  ["demo is gone: it was {}", { demo: {} }, { demos: { quiet: true } }],
  ["demo was {}, and is 1", { demo: {} }, { demo: 1 }],
  ["demo is gone: it was 1", { demo: 1 }, { demo: { quiet: true } }],
  ['demo is gone: it was "{}"', { demo: "{}" }, { demo: { quiet: true } }],
  ["errors is gone: it was []", { errors: [] }, { errors: ["lost"] }],
  ["demo.quiet is gone: it was true", { demo: { quiet: true } }, { demo: {} }],
])("it reports that %s, if %j becomes %j", (line, released, today) => {
  expect(differences(released, today)).toEqual([line]);
});
