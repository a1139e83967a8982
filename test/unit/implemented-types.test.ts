/** Fakes and wrappers written for the first release still compile and run. */
import { expect, test } from "vitest";

import {
  AcquireTimeoutError,
  createLocker,
  type Locks,
  type NodeInspection,
  type WorkspaceLocks,
} from "../../src/index.ts";

test("a user's class that implements Locks by delegation still compiles and runs", async () => {
  await using locker = createLocker({ mode: "memory" });
  class Counted implements Locks {
    calls = 0;
    readonly #inner: Locks;
    constructor(inner: Locks) {
      this.#inner = inner;
    }
    acquire: Locks["acquire"] = (...args) => this.#count().acquire(...args);
    tryAcquire: Locks["tryAcquire"] = (...args) => this.#count().tryAcquire(...args);
    attempt: Locks["attempt"] = (...args) => this.#count().attempt(...args);
    using: Locks["using"] = (...args: unknown[]) => (this.#count().using as CallableFunction)(...args);
    inspect: Locks["inspect"] = (...args) => this.#count().inspect(...args);
    lock: Locks["lock"] = (...args) => this.#count().lock(...args);
    locks: Locks["locks"] = () => this.#count().locks();
    semaphore: Locks["semaphore"] = (...args) => this.#count().semaphore(...args);
    lead: Locks["lead"] = (...args) => this.#count().lead(...args);
    leader: Locks["leader"] = (...args) => this.#count().leader(...args);
    watchLeader: Locks["watchLeader"] = (...args) => this.#count().watchLeader(...args);
    workspace = (name: string): Locks => new Counted(this.#count().workspace(name));
    #count(): Locks {
      this.calls++;
      return this.#inner;
    }
  }
  const counted = new Counted(locker);
  expect(await counted.workspace("tenant").using("k", ({ key }) => key)).toBe("tenant:k");
  expect(counted.calls).toBe(1);
});

test("a wrapper of WorkspaceLocks compiles without tryUsing, or with one of its own", async () => {
  await using locker = createLocker({ mode: "memory" });
  type Calls = Omit<WorkspaceLocks, "tryUsing" | "workspace">;
  const wrap = (calls: Calls): WorkspaceLocks => ({ ...calls, workspace: () => wrap(calls) });
  interface Own extends WorkspaceLocks {
    tryUsing(key: string): boolean;
  }
  const own: Own = { ...wrap(locker), tryUsing: (key) => key === "k" };
  expect(own.tryUsing("k")).toBe(true);
});

test("fakes of AcquireTimeoutError and NodeInspection from the first release still compile", () => {
  const error = new AcquireTimeoutError({ keys: ["k"], nodes: [], attempts: 3, waitedMs: 100 });
  expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", keys: ["k"], attempts: 3, ahead: 0 });
  const node: NodeInspection = {
    node: "n1",
    state: "admitted",
    detail: "",
    answered: true,
    holder: undefined,
    remainingMs: 0,
    largestFence: 0,
  };
  expect(node.largestFence).toBe(0);
});
