import { expect, test } from "vitest";

import { Gate } from "../../../src/quorum/gate.ts";

/** A gate that renewals have filled, and the names of those that have passed it since. */
function full() {
  const [gate, passed] = [new Gate(), [] as string[]];
  while (!gate.isFull) expect(gate.enter("renewal")).toBeUndefined();
  const enter = async (kind: "lock" | "renewal") => passed.push((await gate.enter(kind), kind));
  return { gate, passed, enter };
}

test("renewals that fill the gate let 16 new locks pass at a time", async () => {
  const { gate, passed, enter } = full();
  void enter("renewal");
  for (let count = 0; count < 18; count++) void enter("lock");
  await Promise.resolve();
  expect(passed.splice(0)).toEqual(Array(16).fill("lock"));
  gate.leave("lock");
  await Promise.resolve();
  expect(passed.splice(0)).toEqual(["lock"]);
  for (let count = 0; count < 17; count++) gate.leave("renewal");
  await Promise.resolve();
  expect(passed.splice(0)).toEqual(["renewal"]);
  gate.leave("renewal");
  await Promise.resolve();
  expect(passed).toEqual(["lock"]);
});

test("a lease that has ended while it waited leaves its turn to the next", () => {
  const { gate, passed } = full();
  gate.whenOpen(() => passed.push("ended"));
  for (const name of ["first", "second"])
    gate.whenOpen(() => passed.push(`${name} ${gate.enter("renewal") === undefined}`));
  expect(passed).toEqual([]);
  gate.leave("renewal");
  expect(passed).toEqual(["ended", "first true"]);
});
