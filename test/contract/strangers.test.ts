/**
 * Without `reentrant`, tasks exclude each other even in the async context of another body, where queues, event
 * emitters and batch loaders may run them.
 */
import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";

import { describe, expect } from "vitest";

import type { Lease } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { inEachMode, MODES } from "../harness/modes.ts";
import { Presence } from "../harness/presence.ts";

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
        setImmediate(() => void next());
      });
  },
  "an event emitter": () => {
    const emitter = new EventEmitter();
    let emits: NodeJS.Immediate | undefined;
    return (task) =>
      new Promise((resolve, reject) => {
        emitter.once("tick", () => void task().then(resolve, reject));
        emits ??= setImmediate(() => emitter.emit("tick"));
      });
  },
  "a batch loader": () => {
    let batch: Task[] | undefined;
    return (task) =>
      new Promise((resolve, reject) => {
        const own: Task = () => task().then(resolve, reject);
        if (batch !== undefined) return void batch.push(own);
        const all = (batch = [own]);
        setImmediate(() => all.forEach((each) => void each()));
      });
  },
  "an AsyncResource": () => {
    let first: AsyncResource | undefined;
    return (task) => {
      first ??= new AsyncResource("pool");
      return first.runInAsyncScope(() => nextTurn().then(task));
    };
  },
  "an AsyncLocalStorage snapshot": () => {
    let first: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
    return (task) => (first ??= AsyncLocalStorage.snapshot())(() => nextTurn().then(task));
  },
};

inEachMode(MODES, (test) => {
  describe.each(Object.entries(WAYS))("async context inherited through %s", (_, way) => {
    test("unrelated tasks that inherit the holder's async context still exclude each other", async ({
      client,
      key,
    }) => {
      const locker = await client();
      const later = way();
      const presence = new Presence();
      const stranger: Task = () =>
        locker.using(key, (own) => presence.during(() => own.verify().then(() => {})));
      const nested: Task = () => locker.using(`${key}:other`, stranger);
      await locker
        .using(key, async (lease) => {
          const started = later(() => Promise.resolve());
          const others = [later(stranger), later(nested), later(stranger)];
          await Promise.all([started, stayUntilWaitedFor(lease, others.length, presence)]);
          return { result: others };
        })
        .then(({ result }) => Promise.all(result));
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
      await locker.using([key, `${key}:more`], async (lease) => {
        const started = later(() => Promise.resolve());
        other = later(() => locker.using([key, `${key}:unheld`], () => presence.during(async () => {})));
        await Promise.all([started, stayUntilWaitedFor(lease, 1, presence)]);
      });
      await other;
      expect([presence.visits, presence.most]).toEqual([2, 1]);
    });
  });
});

/** Also ends if one of the tasks gets in. */
function stayUntilWaitedFor(lease: Lease, tasks: number, presence: Presence): Promise<void> {
  const haveAllAsked = () => lease.waiters === tasks || presence.most > 1;
  return presence.during(() => waitFor(haveAllAsked, { what: "the tasks wait" }));
}
