/** Where keys live: the same answer for all clients and for ever, spread evenly, and moved no further than must be. */
import { describe, expect, test } from "vitest";

import { rendezvous } from "../../../src/locker/rendezvous.ts";

const routerOf = (names: readonly string[]) => rendezvous(names.map((name) => ({ name })));

const KEYS = Array.from({ length: 20_000 }, (_, index) => `invoice:${index}`);

function homes(names: readonly string[]): (string | undefined)[] {
  const homeOf = routerOf(names);
  return KEYS.map((key) => homeOf([key])?.name);
}

// Computed once. Another answer would make two versions of the library lock one key on two quorums.
test.each([
  ["invoice:1", "b"],
  ["invoice:2", "d"],
  ["größe", "a"],
  ["k", "c"],
])("the key %s always maps to shard %s of a, b, c, d", (key, home) => {
  expect(routerOf(["a", "b", "c", "d"])([key])?.name).toBe(home);
  expect(routerOf(["c", "a", "d", "b"])([key])?.name).toBe(home);
});

test("a hash tag decides the shard, as in Redis Cluster", () => {
  const homeOf = routerOf(["a", "b", "c", "d", "e", "f", "g"]);
  for (const tag of ["x", "user:7", "ö"]) {
    const home = homeOf([tag]);
    expect(homeOf([`{${tag}}:cart`])).toBe(home);
    expect(homeOf([`order:{${tag}}`])).toBe(home);
  }
  // None: empty, or never closed.
  expect(KEYS.some((key) => homeOf([`{}${key}`]) !== homeOf(["{}"]))).toBe(true);
  expect(KEYS.some((key) => homeOf([`{${key}`]) !== homeOf(["{"]))).toBe(true);
});

test("spreads keys evenly over the shards", () => {
  const names = Array.from({ length: 16 }, (_, index) => `shard-${index}`);
  const counts = new Map<string | undefined, number>();
  for (const home of homes(names)) counts.set(home, (counts.get(home) ?? 0) + 1);
  const share = KEYS.length / names.length;
  // Five standard deviations of a fair draw.
  for (const name of names)
    expect(Math.abs((counts.get(name) ?? 0) - share)).toBeLessThan(5 * Math.sqrt(share));
});

test("adding a shard moves only its fair share of keys, and only to that shard", () => {
  const [few, more] = [homes(["a", "b", "c"]), homes(["a", "b", "c", "d"])];
  const moved = few.flatMap((home, index) => (home === more[index] ? [] : [more[index]]));
  expect(new Set(moved)).toEqual(new Set(["d"]));
  expect(Math.abs(moved.length - KEYS.length / 4)).toBeLessThan(5 * Math.sqrt(KEYS.length / 4));
});

describe("ties", () => {
  const homeOf = (names: readonly string[], ...keys: string[]) =>
    rendezvous(names.map((name) => ({ name })))(keys)?.name;

  test("a hash tie goes to the alphabetically first shard, regardless of list order", () => {
    // These two words have the same FNV-1a hash.
    const names = ["costarring", "liquid"];
    expect([homeOf(names, "k"), homeOf(names.toReversed(), "k")]).toEqual(["costarring", "costarring"]);
  });

  test("several keys map to a shard only if they all hash to it", () => {
    const names = ["a", "b", "c", "d"];
    expect(homeOf(names, "invoice:1", "{invoice:1}:lines")).toBe("b");
    expect(homeOf(names, "invoice:1", "invoice:2")).toBeUndefined();
  });

  test("spreads single-digit keys over more than one of ten shards", () => {
    const names = Array.from("0123456789");
    expect(new Set(names.map((key) => homeOf(names, key))).size).toBeGreaterThan(1);
  });
});
