/** Key names never collide, and the keys of one lock share a cluster slot. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { sealsOf, fenceKey, MARKER_KEY, WAITING_KEY } from "../../../src/node/key-names.ts";
import { lockOfFence, queueKey } from "../../../src/node/key-scan.ts";
import { isReserved, ownKeysOf } from "../../../src/node/reserved-names.ts";
import { extent } from "../../harness/extent.ts";

/** The part of a key that Redis Cluster hashes. */
function hashed(key: string): string {
  return /^[^{]*\{([^}]+)\}/.exec(key)?.[1] ?? key;
}

/** Built from fragments of the library's own names, to provoke collisions. */
const name = fc
  .array(fc.constantFrom("{", "}", ":", "a", "fence", "line", "holdfast:", "key:", "node", "waiting"), {
    minLength: 1,
    maxLength: 7,
  })
  .map((parts) => parts.join(""));

const lock = fc.oneof(
  name,
  name.map((inner) => `{${inner}}`),
  name.map((inner) => `holdfast:key:{${inner}}`),
  name.map((inner) => `{${inner}}:fence`),
);

test("the keys of two locks never collide with each other or with internal keys", async () => {
  const property = fc.property(lock, lock, (one, other) => {
    fc.pre(one !== other && !isReserved(one) && !isReserved(other));
    const names = [one, other].flatMap((key) => [key, fenceKey(key), queueKey(key)]);
    expect(new Set([...names, MARKER_KEY, WAITING_KEY]).size).toBe(8);
  });
  await fc.assert(property, { numRuns: extent(2_000, 20_000) });
});

test("a fence key maps back to its lock key", async () => {
  const property = fc.property(lock, (key) => {
    fc.pre(!isReserved(key));
    expect(lockOfFence(fenceKey(key))).toBe(key);
    expect(queueKey(key)).toBe(fenceKey(key).replace(/fence$/, "line"));
  });
  await fc.assert(property, { numRuns: extent(2_000, 20_000) });
});

test.each(["", ":fence", "{}:fence", "other:fence", "x", "{x}:line", "{holdfast:node}:fence"])(
  "'%s' is not a fence key",
  (name) => {
    expect(lockOfFence(name)).toBeUndefined();
  },
);

test.each(["x", "{x}"])("the fence key of %s differs from those of similar keys", (key) => {
  const others = ["x", "{x}", "{{x}}", "{x}:x", "x{x}"].filter((other) => other !== key);
  expect(others.map(fenceKey)).not.toContain(fenceKey(key));
});

test("a lock, its fence and its queue share a cluster slot", async () => {
  const property = fc.property(lock, (key) => {
    // Skips keys with a stray `}`, whose fence cannot share their slot.
    fc.pre(!isReserved(key) && (hashed(key) !== key || !key.includes("}")));
    expect([fenceKey(key), queueKey(key)].map(hashed)).toEqual([hashed(key), hashed(key)]);
  });
  await fc.assert(property, { numRuns: extent(2_000, 20_000) });
});

test.each([MARKER_KEY, WAITING_KEY, "holdfast:key:{x}", "{x}:fence", "x:line", ":fence"])(
  "the key %s is reserved",
  (key) => {
    expect(isReserved(key)).toBe(true);
  },
);

test.each(["holdfast:nodes", "holdfast:orders", "fence", "{x}", "line:x", "holdfast"])(
  "the key %s is not reserved",
  (key) => {
    expect(isReserved(key)).toBe(false);
  },
);

test("D5: only a hash slot has a seal, which is in that slot and which no lock may have", () => {
  const keys = sealsOf(ownKeysOf("7").marker);
  expect([keys.map(hashed), keys.map(isReserved)]).toEqual([["7"], [true]]);
  expect(sealsOf(MARKER_KEY)).toEqual([]);
});
