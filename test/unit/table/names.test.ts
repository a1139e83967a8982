/** No lock may overwrite our own data. Slot names are unique and reversible, and those of one semaphore share a hash tag. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { gateKey, isReserved, slotIn, slotKey } from "../../../src/table/names.ts";

/** Built from fragments of slot names, to provoke collisions. */
const key = fc
  .array(fc.constantFrom("{", "}", "a", "b", ":", ":permit:", "1", ":all"), { minLength: 1, maxLength: 6 })
  .map((parts) => parts.join(""));
const slot = fc.nat(999);

test("a slot key parses back to its semaphore and slot number", async () => {
  await fc.assert(
    fc.property(key, slot, (name, number) => {
      expect(slotIn(slotKey(name, number))).toEqual({ key: name, slot: number });
      expect(slotIn(gateKey(name))).toBeUndefined();
    }),
    { numRuns: 3_000 },
  );
});

test("all slots of a semaphore have the hash tag of its key", () => {
  expect([slotKey("api", 0), slotKey("{eu}:api", 12), slotKey("{api}", 1), gateKey("api")]).toEqual([
    "{api}:permit:0",
    "{eu}:api:permit:12",
    "{{api}}:permit:1",
    "{api}:permit:all",
  ]);
});

test("other keys don't parse as semaphore slots", () => {
  for (const name of ["api", "{api}:permit:", "{api}:permit:01", "api:permit:1", ":permit:1", "{}:permit:1"])
    expect(slotIn(name), name).toBeUndefined();
});

test.each([
  [
    true,
    [
      "holdfast:key:table",
      "holdfast:node",
      "holdfast:node:{a}",
      "holdfast:waiting",
      "a:fence",
      "a:line",
      "a:shared-by",
    ],
  ],
  [false, ["holdfast:orders", "holdfast:nodes", "a:holdfast:node", "fence", "a:line:1"]],
])("reserved: %s, for %j", (expected, names) => {
  for (const name of names) expect(isReserved(name), name).toBe(expected);
});
