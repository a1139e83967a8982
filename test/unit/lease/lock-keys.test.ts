import { expect, test } from "vitest";

import { assertCovers, LockKeys } from "../../../src/lease/lock-keys.ts";
import { LockerConfiguration } from "../../../src/locker/configuration.ts";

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

test("a lease allows re-entry only for its own keys, and only as a reader for shared keys", () => {
  const held = lockKeysOf(["write", "read"], ["read"], "");
  const enter = (key: string, shared: boolean) => () =>
    assertCovers(
      { lock: held, asked: held },
      { asked: lockKeysOf([key], shared, "") },
      { reentrant: true },
      {},
    );
  for (const covered of [enter("write", false), enter("write", true), enter("read", true)])
    expect(covered).not.toThrow();
  for (const uncovered of [enter("read", false), enter("other", true)])
    expect(uncovered).toThrow("not cover");
});

test.each([
  [{ within: {}, reentrant: false }, {}, true],
  [{ reentrant: true }, { reentrant: false }, true],
  [{}, { reentrant: true }, true],
  [{ reentrant: false }, { reentrant: true }, false],
  [{}, { reentrant: false }, false],
])("a call with %j on a locker with %j may re-enter: %s", (call, locker, mayEnter) => {
  const keys = lockKeysOf(["k"], false, "");
  const enter = expect(() => assertCovers({ lock: keys, asked: keys }, { asked: keys }, call, locker));
  (mayEnter ? enter.not : enter).toThrow("unasked");
});

test("a call may re-enter a lease of its own locker, and no lease of another locker", () => {
  const settingsOf = (node: string) => ({
    keyPrefix: "",
    configuration: new LockerConfiguration({ mode: "single", nodes: [node] }),
  });
  const [own, other] = [settingsOf("redis://a"), settingsOf("redis://b")];
  const held = new LockKeys(["k"], {}, own);
  const enter = (settings: typeof own) => () =>
    assertCovers(
      { lock: held, asked: held },
      { asked: new LockKeys(["k"], {}, settings) },
      { reentrant: true },
      {},
    );
  expect(enter(own)).not.toThrow();
  expect(enter(other)).toThrow("another locker's lease");
});
