/** The suite, lab/ and cli/ must work with a core that stores other keys. dependency-cruiser checks their imports. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { filesIn, SUITE } from "../../scripts/sources.mjs";
import { READERS } from "../../src/node/format/readers.ts";
import * as names from "../../src/node/key-names.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";

/** The channel of notices is no secret: users have it in their ACL rules. */
const STORED = [
  READERS,
  LISTS_KEY,
  names.MARKER_KEY,
  names.WAITING_KEY,
  ...[names.FENCE_SUFFIX, names.QUEUE_SUFFIX, names.READERS_SUFFIX].map((suffix) => `}${suffix}`),
  ...[names.sealsOf, names.ledgersOf].flatMap((of) => of("")),
  names.LIST_SUFFIX,
];

test.each([...SUITE, "lab", "cli"])("%s names no stored key", (folder) => {
  const found = [".ts", ".mjs"]
    .flatMap((ending) => filesIn(folder, ending))
    .flatMap((file) => {
      const text = readFileSync(file, "utf8");
      return STORED.filter((name) => text.includes(name)).map((name) => `${file}: ${name}`);
    });
  expect(found).toEqual([]);
});
