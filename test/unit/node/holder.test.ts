/** Writing and parsing holder values, including those of other libraries. */
import { expect, test } from "vitest";

import { fenceIn, mayBeOwner, ownerIn } from "../../../src/node/holder-parts.ts";
import { holderOf } from "../../../src/node/holder.ts";

test.each<[string, number, string, string]>([
  ["worker-1", 17, "0198", "worker-1#17.0198"],
  ["a b/c:d", 1_800_000_000_000_000, "0198", "a b/c:d#1800000000000000.0198"],
  ["größe 🔒.1", Number.MAX_SAFE_INTEGER, "0-1", "größe 🔒.1#9007199254740991.0-1"],
])("owner %s, fence %d and id %s encode as %s and parse back", (owner, fence, unique, holder) => {
  expect(holderOf(owner, fence, unique)).toBe(holder);
  expect([ownerIn(holder), fenceIn(holder)]).toEqual([owner, fence]);
});

test.each<[string, number | undefined, string]>([
  ["a#17.1", 17, "a holdfast value"],
  ["a#b#17.1", 17, "it follows the last separator"],
  ["a#17.1#2", undefined, "a fence before the last separator is a part of the owner"],
  ["a#17", undefined, "no unique part follows"],
  ["a#0198-7f.1", undefined, "not a number"],
  ["a#-17.1", undefined, "fences are never negative"],
  ["a#.1", undefined, "no digits"],
  ["a#9007199254740992.1", undefined, "above the largest safe integer"],
  ["a#00000000000000017.1", undefined, "longer than any fence"],
  ["17.1", undefined, "a value of another library"],
  ["", undefined, "an empty string"],
])("the fence in the holder value %j is %s: %s", (holder, fence) => {
  expect(fenceIn(holder)).toBe(fence);
});

test.each<[string, string | undefined, string]>([
  ["a#1", "a", "a holdfast value"],
  ["a#b#1", "a#b", "the last separator ends the owner"],
  ["a#", "a", "the unique part may be missing"],
  ["#1", undefined, "no owner"],
  ["#", undefined, "a separator alone"],
  ["", undefined, "an empty string"],
  ["3f2b9c", undefined, "a random value, as other libraries write"],
])("the owner in the holder value %j is %s: %s", (holder, owner) => {
  expect(ownerIn(holder)).toBe(owner);
});

test.each<[string, boolean, string]>([
  ["worker-1", true, "a word"],
  ["host 7, pid 12", true, "spaces and commas"],
  ["größe 🔒", true, "any script, including surrogate pairs"],
  ["", false, "an empty string"],
  ["a#b", false, "the separator"],
  ["#", false, "the separator alone"],
  ["a\nb", false, "a newline could forge a log line"],
  ["a\u0000", false, "a control character"],
  ["a\u007f", false, "the DEL character"],
  ["a\u0085", false, "a non-ASCII control character"],
  ["a\ud800", false, "a lone high surrogate"],
  ["\udc00a", false, "a lone low surrogate"],
])("%j is a valid owner: %s (%s)", (text, expected) => {
  expect(mayBeOwner(text)).toBe(expected);
});
