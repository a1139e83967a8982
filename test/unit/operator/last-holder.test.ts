import { expect, test } from "vitest";

import { describeLastHolder } from "../../../cli/output/lock-rows.ts";
import { READERS } from "../../../src/node/format/readers.ts";
import { lastHolderOf } from "../../../src/operator/last-holder.ts";

/** A sign for each node. `-`: no record · a letter: that owner's released lock, newer to the right · a capital: its expired lock · `r`: readers. */
function told(picture: string) {
  const readings = picture.split("").map((sign, index) => {
    const owner = sign.toLowerCase();
    const holder = owner === "r" ? READERS : `${owner}#1000000.x job 7`;
    const lock = { holder, untilMs: 9_000 + index, isStored: sign !== owner };
    return { holder: undefined, lastLock: sign === "-" ? undefined : lock };
  });
  const last = lastHolderOf(readings);
  return last && describeLastHolder(last);
}

const A = "a (job 7) from 1970-01-01T00:00:01.000Z, fence 1000000";

test.for([
  ["a", `last held by ${A}`],
  ["aab", `last held by ${A}`],
  ["aaA", `last held by ${A}`],
  ["AA-", `last held by ${A}; it expired without a release at 1970-01-01T00:00:09.000Z`],
  [
    "b-a",
    `last granted to ${A}; only a minority of the nodes names it, so it may have been a failed attempt`,
  ],
  ["rrr", "last held by readers"],
  ["---", null],
] as const)("the records %s read: %s", ([picture, words]) => expect(told(picture)).toBe(words));
