/** The queue keeps its order, and no reference to removed items. */
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import * as fc from "fast-check";
import { expect, test } from "vitest";

import { Fifo } from "../../../src/clock/fifo.ts";

test("keeps FIFO order for any sequence of pushes and shifts", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: -150, max: 150 }), { maxLength: 60 }), (steps) => {
      const fifo = new Fifo<{ id: number }>();
      const model: number[] = [];
      let id = 0;
      for (const step of steps) {
        for (let each = 0; each < step; each++) {
          fifo.push({ id });
          model.push(id++);
        }
        for (let each = 0; each > step; each--) expect(fifo.shift()?.id).toBe(model.shift());
        expect(fifo.size).toBe(model.length);
      }
    }),
    { seed: 1 },
  );
});

test("removed items can be garbage-collected while others are still queued", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const fifo = new Fifo<object>();
  const refs: WeakRef<object>[] = [];
  for (let each = 0; each < 100; each++) {
    const item = {};
    refs.push(new WeakRef(item));
    fifo.push(item);
  }
  for (let each = 0; each < 99; each++) fifo.shift();
  await setImmediate(); // A WeakRef keeps its target alive until the end of the turn.
  collect();
  expect(refs.filter((ref) => ref.deref() !== undefined)).toHaveLength(1);
});
