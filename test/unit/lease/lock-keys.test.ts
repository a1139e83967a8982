import { expect, test } from "vitest";

import { LockKeys } from "../../../src/lease/lock-keys.ts";

const lockKeysOf = (keys: string[], shared: unknown, keyPrefix: string) =>
  new LockKeys(keys, { shared }, { keyPrefix });

test.each([
  [undefined, undefined],
  [false, undefined],
  [[], undefined],
  [["b"], ["p:b"]],
  [true, ["p:a", "p:b"]],
])("the option shared: %j makes the keys %j shared", (shared, sharedKeys) => {
  expect(lockKeysOf(["a", "b"], shared, "p:")).toEqual({
    keys: ["a", "b"],
    nodeKeys: ["p:a", "p:b"],
    sharedKeys,
  });
});
