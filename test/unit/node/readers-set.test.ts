/** The set of readers, and its memory of released ones (J3, J4). */
import { expect, test } from "vitest";

import { isHeldBy, Readers } from "../../../src/node/memory/readers.ts";

const NOW_US = 1_800_000_000_000_000;

test("a shared key is held by its readers only", () => {
  const key = { holder: "readers#shared", readers: [{ holder: "ann" }] };
  expect([isHeldBy(key, "ann"), isHeldBy(key, "bob"), isHeldBy({ holder: "ann" }, "bob")]).toEqual([
    true,
    false,
    false,
  ]);
});

test("a reader lasts through the ms of its end, and is either present or released", () => {
  const readers = new Readers(NOW_US);
  const standing = () => [readers.has("ann"), readers.isReleased("ann")];
  readers.keep("ann", 0);
  expect([readers.has("ann", 0), readers.has("ann", 1), ...standing()]).toEqual([true, false, true, false]);
  readers.noteReleased("ann", NOW_US + 1, NOW_US + 1, NOW_US);
  expect(standing()).toEqual([false, true]);
  readers.keep("ann", 5);
  expect(standing()).toEqual([true, false]);
});

test.each(["abc", "cba", "bca"])("readers with one end are listed by name, after joining as %s", (order) => {
  const readers = new Readers(0);
  for (const holder of order) readers.keep(holder, 5);
  expect(readers.living(5).map(({ holder }) => holder)).toEqual(["a", "b", "c"]);
});

test.each([
  [20_000_000, 20_000_000],
  [20_000_001, 10_000_000],
])("J4: a release moves a bound that is %d µs old to an age of %d µs", (beforeUs, afterUs) => {
  const readers = new Readers(NOW_US - beforeUs);
  readers.noteReleased("ann", NOW_US, NOW_US, NOW_US);
  expect(readers.bound).toBe(NOW_US - afterUs);
});

test("J4: beyond 1,000 released readers, the bound replaces the older half", () => {
  const readers = new Readers(NOW_US);
  const release = (index: number) =>
    readers.noteReleased(`r${index}`, NOW_US + index, NOW_US + index, NOW_US);
  for (let index = 1; index <= 1_000; index++) release(index);
  expect(readers.bound).toBe(NOW_US);
  release(1_001);
  expect([readers.bound, readers.isReleased("r500"), readers.isReleased("r502")]).toEqual([
    NOW_US + 501,
    false,
    true,
  ]);
});
