/** What a fleet is said to look like, from what its nodes said. */
import { expect, test } from "vitest";

import { clockSkews, isComplete, withWaitersOnce } from "../../../src/operator/fleet-view.ts";
import { hasOwner } from "../../../src/recipes/lock-filter.ts";
import { type LockView, lockView, type Readings } from "../../../src/recipes/lock-view.ts";
import { holderOf } from "../../../src/table/holder.ts";
import { entryOf, readingOf } from "./readings.ts";

const NOW_US = 1_000_000_000_000;
/** Five seconds before that. */
const FENCE = NOW_US - 5_000_000;
const LARGEST = NOW_US - 1_000_000;

/** `-`: free · `!`: free, and it lost its memory · `?`: no answer · a letter: held by that owner · `f`: by another library. */
function nodes(picture: string, clocksMs: readonly number[] = []): Readings {
  return picture.split("").map((sign, index) => {
    if (sign === "?") return undefined;
    const [nowUs, remainingMs] = [NOW_US + (clocksMs[index] ?? 0) * 1_000, 1_000 * (index + 1)];
    const free = { nowUs, mark: LARGEST };
    if ("-!".includes(sign)) return readingOf(free);
    if (sign === "f") return readingOf({ ...free, holder: "foreign", remainingMs });
    const entry = entryOf(sign, { firstUs: FENCE, endsUs: nowUs + 1_000 * remainingMs, fence: FENCE });
    return readingOf({ ...free, holder: entry.holder, remainingMs, entries: [entry] });
  });
}

const healths = (picture: string) =>
  picture.split("").map((sign, index) => ({
    node: `n${index + 1}`,
    state: sign === "!" ? ("quarantined" as const) : ("admitted" as const),
  }));
const view = (picture: string, clocksMs?: readonly number[]) =>
  lockView("k", "", healths(picture), nodes(picture, clocksMs));

test.each([
  ["aaa", "held"],
  ["aa-", "held"],
  ["aa?", "held"],
  ["aab", "held"],
  ["a--", "minority"],
  ["ab-", "minority"],
  ["a-?", "unknown"],
  ["a??", "unknown"],
  ["ab?", "unknown"],
  ["a!-", "unknown"],
  ["ab!", "unknown"],
  ["aa!", "held"],
])("the node readings %s give the lock state %s", (picture, state) => {
  expect(view(picture)).toMatchObject({ state, owner: "a" });
});

test.each(["---", "???", "-??", "!!-"])("the node readings %s show no lock", (picture) => {
  expect(view(picture)).toBeUndefined();
});

test("a lock's remaining time is how long a quorum still holds it", () => {
  expect(view("aaa")?.remainingMs).toBe(2_000);
  expect(view("a-a")?.remainingMs).toBe(1_000);
  expect(view("--a")?.remainingMs).toBe(3_000);
});

test("takes a lock's fence and age from its entries", () => {
  expect(view("aa-")).toMatchObject({ ageMs: 5_000, fence: FENCE, largestFence: LARGEST });
  expect(view("aaa", [90_000, 20, 10])).toMatchObject({ ageMs: 5_020, fence: FENCE });
  expect(view("aaa", [-60_000, -60_000, -60_000])).toMatchObject({ ageMs: 0, fence: FENCE });
  expect(view("fff")).toMatchObject({ ageMs: undefined, fence: undefined, owner: undefined });
});

test("counts a waiter queued on several nodes once, with its longest wait", () => {
  const seen = nodes("aaa").map((reading, server) => {
    const waiters = [{ waiter: "w#1", owner: "w", sinceUs: NOW_US - 1_000 * ([300, 700, 0][server] ?? 0) }];
    return readingOf({ ...reading, waiters });
  });
  expect(lockView("k", "", healths("aaa"), seen)).toMatchObject({
    waiters: [{ waiter: "w#1", owner: "w", waitedMs: 700 }],
  });
});

test("a scan is complete if it missed less than a quorum in every shard", () => {
  const of = (scanned: string) =>
    isComplete(
      scanned
        .split("")
        .map((sign, index) => ({ answered: true, isScanned: sign === "+", shard: index < 3 ? "a" : "b" })),
    );
  expect([of("+++"), of("++-"), of("+--"), of("+++---"), of("++-+-+")]).toEqual([
    true,
    true,
    false,
    false,
    true,
  ]);
});

test("measures clock skew against the median of the known clocks", () => {
  expect(clockSkews([5, undefined, 7, 20])).toEqual([-2, undefined, 0, 13]);
});

test("the owner filter matches the whole name, with * as its only wildcard", () => {
  const is = (owner: string, name: string) => hasOwner(holderOf(name, "x.1"), owner);
  expect([is("a.b", "a.b"), is("a.b", "axb"), is("a*", "abc"), is("a", "abc"), is("*c", "abc")]).toEqual([
    true,
    false,
    true,
    false,
    true,
  ]);
});

test("a client that waits for a semaphore counts once, and once more for another key", () => {
  const waiters = [{ waiter: "w#1", owner: "w", waitedMs: 1 }];
  const keys = ["{api}:permit:1", "{api}:permit:0", "{api}:permit:all", "{db}:permit:0", "api"];
  const locks = withWaitersOnce(keys.map((key) => ({ ...(view("aaa") as LockView), key, waiters })));
  expect(locks.map((lock) => lock.waiters.length)).toEqual([0, 1, 0, 1, 1]);
});
