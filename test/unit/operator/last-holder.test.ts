import { expect, test } from "vitest";

import { describeLastHolder } from "../../../cli/output/lock-rows.ts";
import { lastHolderOf } from "../../../src/operator/last-holder.ts";
import { entryOf, readingOf } from "./readings.ts";

/** A sign for each node. `-`: no entry · a letter: that owner's expired lock, newer to the right · a capital: one without a fence. */
function told(picture: string) {
  const readings = picture.split("").map((sign, index) => {
    const owner = sign.toLowerCase();
    const times = { firstUs: 1_000_000, endsUs: 9_000_000 + 1_000 * index, fence: sign === owner ? 7 : 0 };
    return readingOf({ expired: sign === "-" ? undefined : entryOf(owner, times) });
  });
  const last = lastHolderOf(readings);
  return last && describeLastHolder(last);
}

const A = "a from 1970-01-01T00:00:01.000Z";
const EXPIRED = "it expired without a release at 1970-01-01T00:00:09.000Z";

test.for([
  ["a", `last held by ${A}, fence 7; ${EXPIRED}`],
  ["Aab", `last held by ${A}, fence 7; ${EXPIRED}`],
  ["AA-", `last held by ${A}; ${EXPIRED}`],
  [
    "b-a",
    `last granted to ${A}, fence 7; only a minority of the nodes names it, so it may have been a failed attempt`,
  ],
  ["---", null],
] as const)("the entries %s read: %s", ([picture, words]) => expect(told(picture)).toBe(words));
