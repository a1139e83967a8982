/** What a fleet is said to look like, from what its nodes said. */
import { expect, test } from "vitest";

import { matchesFilter } from "../../../src/listing/lock-filter.ts";
import { type KeyReading, type LockView, lockView } from "../../../src/listing/lock-view.ts";
import { clockSkews, isComplete, withWaitersOnce } from "../../../src/operator/fleet-view.ts";

const NOW_US = 1_000_000_000_000;
/** Five seconds before that. */
const FENCE = NOW_US - 5_000_000;
const LARGEST = NOW_US - 1_000_000;
const HOLDERS: Readonly<Record<string, string>> = { f: "foreign", o: "old#a7864fb6" };

/** `-`: free · `!`: free, and it lost its memory · `?`: no answer · a letter: held by that owner. */
function nodes(picture: string, clocksMs: readonly number[] = []): (KeyReading | undefined)[] {
  return picture.split("").map((sign, index) => {
    if (sign === "?") return undefined;
    const holder = "-!".includes(sign) ? undefined : (HOLDERS[sign] ?? `${sign}#${FENCE}.1`);
    const nowUs = NOW_US + (clocksMs[index] ?? 0) * 1_000;
    return { nowUs, holder, remainingMs: 1_000 * (index + 1), fence: LARGEST, waiters: [] };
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

test("takes a lock's fence from its value, and derives its age from the fence", () => {
  expect(view("aa-")).toMatchObject({ ageMs: 5_000, fence: FENCE, largestFence: LARGEST });
  expect(view("aaa", [90_000, 20, 10])).toMatchObject({ ageMs: 5_020, fence: FENCE });
  expect(view("aaa", [-60_000, -60_000, -60_000])).toMatchObject({ ageMs: undefined, fence: FENCE });
  expect(view("fff")).toMatchObject({ ageMs: undefined, fence: undefined, owner: undefined });
  expect(view("ooo")).toMatchObject({ ageMs: undefined, fence: undefined, owner: "old" });
});

test("counts a waiter queued on several nodes once, with its longest wait", () => {
  const queue = (waitedMs: number) => [{ waiter: "w#1", owner: "w", waitedMs }];
  const [a, b, c] = nodes("aaa") as KeyReading[];
  const seen = [
    { ...(a as KeyReading), waiters: queue(300) },
    { ...(b as KeyReading), waiters: queue(700) },
    c,
  ];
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
  const lock = view("aaa") as LockView;
  const is = (owner: string, name: string) => matchesFilter({ ...lock, owner: name }, { owner });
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
