/** D5: the steps for a lock whose slot is being moved. spec/exhaustive/resharding.test.ts shows why they are enough. */
import { expect, test } from "vitest";

import { type MovingSlot, runSteps, type Step, stepsOf } from "../../../src/fleet/guard/key-by-key.ts";
import { READERS } from "../../../src/node/format/readers.ts";

const TIMES = { lingerMs: 20, fenceTtlMs: 300 };
const LOCK = { keys: ["own", "read"], shared: ["read"], holder: "v" };

test("an extension goes from the key that must live longest to the lock", () => {
  expect(stepsOf({ ...LOCK, op: "extend", tauUs: 0, ttlMs: 1_000 }, TIMES)).toEqual([
    ["{own}:fence", "extend record", "v", 1_000, 1_300],
    ["own", "extend lock", "v", 1_000, 1_020],
    ["{read}:shared-by", "extend reader", "v", 1_000, 1_300],
    ["{read}:fence", "extend record", READERS, 1_000, 1_300],
    ["read", "extend lock", READERS, 1_000, 1_020],
  ]);
});

test("a release deletes a lock only after a look at its fence, and leaves the other readers theirs", () => {
  expect(stepsOf({ ...LOCK, op: "release", proposal: 7, wakes: true }, TIMES)).toEqual([
    ["{own}:fence", "check fence", "v", 7],
    ["own", "release lock", "v"],
    ["{read}:shared-by", "release reader", "v", 7],
  ]);
});

test.each([
  [true, 5, { ends: true, here: 1, there: 1 }, ["end 5", "here", "there", "target"]],
  [true, undefined, { ends: false, here: 1, there: 1 }, ["here", "there", "target"]],
  [false, 0, { ends: false, here: 1, there: 1 }, ["end 0"]],
  [false, 5, { ends: true, here: 0, there: 1 }, ["end 5", "here"]],
  [false, 5, { ends: true, here: 1, there: 0 }, ["end 5", "here", "there", "target"]],
])(
  "the steps succeed: %s, if they must end the slot %s and get %j",
  async (isDone, ends, replies, expected) => {
    const asked: string[] = [];
    const server: MovingSlot = {
      endIncarnation: async (slot) => (asked.push(`end ${slot}`), replies.ends),
      async atOwner([key]) {
        asked.push(key);
        if (key === "here") return { reply: replies.here };
        return { atTarget: async () => (asked.push("target"), replies.there) };
      },
    };
    const steps = ["here", "there"].map((key): Step => [key, "extend lock", "v"]);
    expect([await runSteps(steps, server, ends), asked]).toEqual([isDone, expected]);
  },
);
