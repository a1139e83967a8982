import { expect, test } from "vitest";

import { rendezvous } from "../../../src/locker/rendezvous.ts";

const homeOf = (names: readonly string[], ...keys: string[]) =>
  rendezvous(names.map((name) => ({ name })))(keys)?.name;

test("a tie goes to the first name, in whatever order the shards are given", () => {
  // These two words have the same FNV-1a hash.
  const names = ["costarring", "liquid"];
  expect([homeOf(names, "k"), homeOf(names.toReversed(), "k")]).toEqual(["costarring", "costarring"]);
});

test("several keys have a home only if they all have the same", () => {
  const names = ["a", "b", "c", "d"];
  expect(homeOf(names, "invoice:1", "{invoice:1}:lines")).toBe("b");
  expect(homeOf(names, "invoice:1", "invoice:2")).toBeUndefined();
});

test("keys are spread over ten shards, too", () => {
  const names = Array.from("0123456789");
  expect(new Set(names.map((key) => homeOf(names, key))).size).toBeGreaterThan(1);
});
