/** Writing and parsing holder values, including those of other libraries. */
import { expect, test } from "vitest";

import { holderOf, mayBeOwner, noteIn, ownerIn, withoutNote } from "../../../src/table/holder.ts";

test.each<[string, string | undefined, string]>([
  ["worker-1", undefined, "worker-1#a.1"],
  ["a b/c:d", "job 7", "a b/c:d#a.1 job 7"],
  ["größe 🔒.1", "#1 is 5%, or %23", "größe 🔒.1#a.1 %231 is 5%25, or %2523"],
])("owner %s and note %s encode as %s and parse back", (owner, note, holder) => {
  expect(holderOf(owner, "a.1", note)).toBe(holder);
  expect([ownerIn(holder), noteIn(holder), withoutNote(holder)]).toEqual([owner, note, `${owner}#a.1`]);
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
