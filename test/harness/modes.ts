/** Runs contract tests in each mode. The tests of one mode run concurrently, so their waits overlap. */
import { afterAll, beforeAll, test } from "vitest";

import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { keyFor, startServers, type TestServers } from "./fleet.ts";

export const MODES = [
  { name: "memory", servers: 0, mode: "memory" },
  { name: "single", servers: 1, mode: "single" },
  { name: "quorum of 3", servers: 3, mode: "quorum" },
  { name: "cluster of 3", servers: 3, mode: "cluster" },
] as const;

/** Per-test fixtures. The servers are shared. */
export interface Own {
  /** A locker that is ready, and is closed after the test. Each stands for a process. */
  readonly client: (more?: Partial<LockerOptions>) => Promise<Locker>;
  readonly key: string;
}

let tests = 0;

/** For `describe.concurrent`. All tests share initialised servers, so a test that stops one (see `nodes`) must be `test.sequential`. */
export function testsOf(
  { name, mode, servers }: (typeof MODES)[number],
  times: { readonly ttlMs: number; readonly nodeTimeoutMs: number },
) {
  let cluster: TestServers;
  const create = (more: Partial<LockerOptions> = {}): Locker => {
    const nodes = mode === "memory" ? {} : { nodes: cluster.urls };
    // A busy machine delays requests.
    const window = mode === "quorum" ? { clockWindowMs: Math.max(100, times.ttlMs / 20) } : {};
    return createLocker({ mode, ...times, ...window, ...nodes, ...more } as LockerOptions);
  };
  beforeAll(async () => {
    cluster = await startServers(mode, servers);
    await using operator = create();
    await operator.init();
  });
  afterAll(() => cluster.stop());
  return test
    .extend("client", ({}, { onCleanup }) => clientsOf(create, onCleanup))
    .extend("key", () => keyFor(mode, `${name}:${tests++}`))
    .extend("nodes", () => cluster.nodes);
}

/** The lockers are closed after the test. */
export function clientsOf(
  create: (more?: Partial<LockerOptions>) => Locker,
  onCleanup: (end: () => Promise<void>) => void,
): Own["client"] {
  const opened: Locker[] = [];
  onCleanup(async () => {
    await Promise.all(opened.map((locker) => locker.close({ withinMs: 0 })));
  });
  return async (more) => {
    const locker = create(more);
    opened.push(locker);
    await locker.ready();
    return locker;
  };
}
