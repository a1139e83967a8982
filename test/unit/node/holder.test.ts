/** Writing and parsing holder values, including those of other libraries. */
import { describe, expect, test } from "vitest";

import { fenceIn, mayBeOwner, ownerIn } from "../../../src/node/holder-parts.ts";
import { digitsOf, holderOf } from "../../../src/node/holder.ts";

test.each<[string, number, string, string]>([
  ["worker-1", 17, "0198", "worker-1#17.0198"],
  ["a b/c:d", 1_800_000_000_000_000, "0198", "a b/c:d#1800000000000000.0198"],
  ["größe 🔒.1", Number.MAX_SAFE_INTEGER, "0-1", "größe 🔒.1#9007199254740991.0-1"],
])("owner %s, fence %d and %s make %s, from which both are read again", (owner, fence, unique, holder) => {
  expect(holderOf(owner, fence, unique)).toBe(holder);
  expect([ownerIn(holder), fenceIn(holder)]).toEqual([owner, fence]);
});

test.each<[string, number | undefined, string]>([
  ["a#17.1", 17, "a value of this library"],
  ["a#b#17.1", 17, "after the last separator"],
  ["a#17.1#2", undefined, "a fence before the last separator is a part of the owner"],
  ["a#17", undefined, "a value of an older version"],
  ["a#0198-7f.1", undefined, "no number"],
  ["a#-17.1", undefined, "no fence is negative"],
  ["a#.1", undefined, "no digits"],
  ["a#9007199254740992.1", undefined, "larger than a number can tell from its neighbours"],
  ["a#00000000000000017.1", undefined, "longer than any fence"],
  ["17.1", undefined, "a value of another library"],
  ["", undefined, "nothing"],
])("the fence in %j is %s: %s", (holder, fence) => {
  expect(fenceIn(holder)).toBe(fence);
});

test.each<[string, string | undefined, string]>([
  ["a#1", "a", "a value of this library"],
  ["a#b#1", "a#b", "the last separator ends the owner"],
  ["a#", "a", "nothing unique: no value that is made here, but an owner"],
  ["#1", undefined, "no owner"],
  ["#", undefined, "a separator alone"],
  ["", undefined, "nothing"],
  ["3f2b9c", undefined, "a random value, as other libraries write"],
])("the owner in %j is %s: %s", (holder, owner) => {
  expect(ownerIn(holder)).toBe(owner);
});

test.each<[string, boolean, string]>([
  ["worker-1", true, "a word"],
  ["host 7, pid 12", true, "blanks and commas"],
  ["größe 🔒", true, "any alphabet, characters of two units included"],
  ["", false, "nothing"],
  ["a#b", false, "the separator"],
  ["#", false, "the separator alone"],
  ["a\nb", false, "a line's end, which would forge a line of a log"],
  ["a\u0000", false, "a control character"],
  ["a\u007f", false, "the last one of ASCII"],
  ["a\u0085", false, "one beyond ASCII"],
  ["a\ud800", false, "half a character, which no UTF-8 can carry"],
  ["\udc00a", false, "the other half"],
])("%j may be an owner: %s, %s", (text, expected) => {
  expect(mayBeOwner(text)).toBe(expected);
});

describe("fence digits", () => {
  test.each([5, 1e15 - 1, 1e15, 1e15 + 0.125, 2 ** 53, 1e21])(
    "%d has the digits that String gives it",
    (us) => {
      expect(digitsOf(us)).toBe(String(us));
    },
  );
});
