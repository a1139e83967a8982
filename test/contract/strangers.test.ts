/**
 * Without `reentrant`, tasks exclude each other even in the async context of another body, where queues, event
 * emitters and batch loaders may run them.
 */
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";

import { describe, expect } from "vitest";

import { sleep } from "../../src/lab/chaos/machine/wait-for.ts";
import { MODES, testsOf } from "../harness/modes.ts";

type Task = () => Promise<void>;

/** Runs the tasks that come later in the async context of the first, and hands that out to start them. */
const WAYS: Readonly<Record<string, () => (task: Task) => Promise<void>>> = {
  "a task queue": () => {
    const waiting: (() => Promise<void>)[] = [];
    let isBusy = false;
    const next = async (): Promise<void> => {
      for (let run = waiting.shift(); run !== undefined; run = waiting.shift()) void run();
      await Promise.resolve();
      isBusy = false;
    };
    return (task) =>
      new Promise((resolve, reject) => {
        waiting.push(() => task().then(resolve, reject));
        if (isBusy) return;
        isBusy = true;
        setTimeout(() => void next(), 20);
      });
  },
  "an event emitter": () => {
    const emitter = new EventEmitter();
    let emits: NodeJS.Timeout | undefined;
    return (task) =>
      new Promise((resolve, reject) => {
        emitter.once("tick", () => void task().then(resolve, reject));
        emits ??= setTimeout(() => emitter.emit("tick"), 20);
      });
  },
  "a batch loader": () => {
    let batch: Task[] | undefined;
    return (task) =>
      new Promise((resolve, reject) => {
        const own: Task = () => task().then(resolve, reject);
        if (batch !== undefined) return void batch.push(own);
        const all = (batch = [own]);
        setTimeout(() => all.forEach((each) => void each()), 20);
      });
  },
  "an AsyncResource": () => {
    let first: AsyncResource | undefined;
    return (task) => {
      first ??= new AsyncResource("pool");
      return first.runInAsyncScope(() => sleep(20).then(task));
    };
  },
  "an AsyncLocalStorage snapshot": () => {
    let first: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
    return (task) => (first ??= AsyncLocalStorage.snapshot())(() => sleep(20).then(task));
  },
};

describe.concurrent.each(MODES)("$name", (setting) => {
  const test = testsOf(setting, { ttlMs: 10_000, nodeTimeoutMs: 1_000 });

  describe.each(Object.entries(WAYS))("async context inherited through %s", (_, way) => {
    test("unrelated tasks that inherit the holder's async context still exclude each other", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const later = way();
      const presence = new Presence();
      const stranger: Task = () => locker.using(key, () => presence.stay(60));
      const nested: Task = () => locker.using(`${key}:other`, stranger);
      await locker
        .using(key, async () => {
          const started = later(() => Promise.resolve());
          const others = [later(stranger), later(nested), later(stranger)];
          await started;
          await presence.stay(120);
          return { others };
        })
        .then(({ others }) => Promise.all(others));
      expect(presence.visits).toBe(4);
      expect(presence.most).toBe(1);
    });

    test("an unrelated task that inherits the holder's async context waits for overlapping keys", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const later = way();
      const presence = new Presence();
      let other: Promise<void> = Promise.resolve();
      await locker.using([key, `${key}:more`], async () => {
        const started = later(() => Promise.resolve());
        other = later(() => locker.using([key, `${key}:unheld`], () => presence.stay(10)));
        await started;
        await presence.stay(120);
      });
      await other;
      expect([presence.visits, presence.most]).toEqual([2, 1]);
    });
  });
});

/** How many are inside at once. */
class Presence {
  most = 0;
  visits = 0;
  #inside = 0;

  async stay(ms: number): Promise<void> {
    this.visits++;
    this.most = Math.max(this.most, ++this.#inside);
    await sleep(ms);
    this.#inside--;
  }
}
