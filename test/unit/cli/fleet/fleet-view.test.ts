/** How the commands sort, search and show locks. */
import { expect, test } from "vitest";

import { hasText, sortLocks } from "../../../../cli/fleet/fleet-view.ts";
import { lockCells } from "../../../../cli/output/lock-rows.ts";
import { lockOf } from "../views.ts";

test("sorts locks deterministically, with unknown values last", () => {
  const lock = (key: string, ageMs: number | undefined, waiting = 0) =>
    lockOf(key, "a", { ageMs, waiters: Array(waiting) });
  const all = [lock("b", undefined), lock("c", 10), lock("a", 99, 3), lock("d", 10)];
  expect(sortLocks(all, "age").map(({ key }) => key)).toEqual(["a", "c", "d", "b"]);
  expect(sortLocks(all, "key").map(({ key }) => key)).toEqual(["a", "b", "c", "d"]);
  expect(sortLocks(all, "waiting").map(({ key }) => key)).toEqual(["a", "b", "c", "d"]);
});

test("the text filter is trimmed, searches what a row shows, and matches ids and fences only whole", () => {
  const holder = "Web-3#1700042.a7864fb6 job #7".replace("#7", "%237");
  const lock = lockOf("invoice:9", holder, { fence: 1_700_042 });
  const shared = { ...lock, holder: "readers#shared", readers: [holder] };
  for (const each of [lock, shared]) {
    for (const text of [" INVOICE:9 ", "web-3", "job #7", "", holder, "1700042"])
      expect(hasText(each, text)).toBe(true);
    for (const text of ["42", "a786", "shared", "/"]) expect(hasText(each, text)).toBe(false);
  }
});

test("a row has the holder's fence, and not the larger one of a failed attempt", () => {
  expect(lockCells(lockOf("k", "a", { fence: 7, largestFence: 8 }))[4]).toBe("7");
});
