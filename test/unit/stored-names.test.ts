/** Only src/upgrade knows what 0.8.0 has stored. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { filesIn, SUITE } from "../../scripts/sources.mjs";
import { TABLE } from "../../src/table/names.ts";
import { markerBeside, readersOf, recordOf } from "../../src/upgrade/stored.ts";

const STORED = [
  "readers#shared",
  markerBeside(TABLE),
  ...[recordOf, readersOf].map((of) => of("k").slice(2)),
];
/** It keeps users from giving a lock such a name. */
const RESERVES_THEM = "src/table/names.ts";

test.each([...SUITE, "src", "lab", "cli"])("%s names no key of 0.8.0", (folder) => {
  const found = [".ts", ".mjs"]
    .flatMap((ending) => filesIn(folder, ending))
    .filter((file) => !file.startsWith("src/upgrade/") && file !== RESERVES_THEM)
    .flatMap((file) => {
      const text = readFileSync(file, "utf8");
      return STORED.filter((name) => text.includes(name)).map((name) => `${file}: ${name}`);
    });
  expect(found).toEqual([]);
});
