/** Runs contract tests on real servers in each mode. They advance by events; test/scripted/modes has what depends on time. */
import { afterAll, beforeAll, describe, test } from "vitest";

import { createLocker, type Lease, type Locker, type LockerOptions } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ChaosNode, Servers } from "../../lab/chaos/servers/server-node.ts";
import { keyFor, startServers, untilAllContacted } from "./fleet.ts";

export interface Mode {
  readonly name: string;
  readonly mode: LockerOptions["mode"];
  readonly servers: number;
  /** How many of the servers are killed before the first test. */
  readonly dead?: number;
  /** Replaces `startServers`. */
  readonly start?: (size: number) => Promise<Servers>;
  /** More options for every locker. */
  readonly options?: (urls: readonly string[]) => Partial<LockerOptions>;
}

export const MODES: readonly Mode[] = [
  { name: "memory", servers: 0, mode: "memory" },
  { name: "single", servers: 1, mode: "single" },
  { name: "quorum of 3", servers: 3, mode: "quorum" },
  { name: "cluster of 3", servers: 3, mode: "cluster" },
];

/** Longer than any wait, so an expiry can neither fail a test nor stand in for a release. */
export const TTL_MS = 600_000;
/** A process or a server may stall for less than this without a timeout. */
const STALL_MS = 60_000;

/** Options under which a stall only delays a call. */
export function patientOptions(mode: Mode["mode"]) {
  return {
    ttlMs: TTL_MS,
    quarantineTtlMs: TTL_MS,
    waitMs: 2 * STALL_MS,
    nodeTimeoutMs: STALL_MS,
    connectTimeoutMs: STALL_MS,
    // A server that runs a request late looks like one whose clock is ahead.
    ...(mode === "quorum" && { clockWindowMs: STALL_MS }),
  };
}

/** Defines the same tests for each mode. They run concurrently on shared servers, so one that stops a server (see `nodes`) must opt out. */
export function inEachMode(
  modes: readonly Mode[],
  define: (test: ReturnType<typeof testsOf>, mode: Mode) => void,
): void {
  const running = new Map<Mode, Servers>();
  // Before any test: those in memory mode would keep the event loop from noticing that a server has started.
  beforeAll(async () => {
    const starts = modes.map(async (mode) => {
      const servers = await (mode.start?.(mode.servers) ?? startServers(mode.mode, mode.servers));
      running.set(mode, servers);
      await prepare(mode, servers);
    });
    await Promise.allSettled(starts);
    await Promise.all(starts);
  });
  afterAll(() => Promise.all([...running.values()].map((servers) => servers.stop())));
  describe.concurrent.each(modes)("$name", (mode) =>
    define(
      testsOf(mode, () => running.get(mode)!),
      mode,
    ),
  );
}

function testsOf(mode: Mode, servers: () => Servers) {
  return (
    test
      .extend("client", ({}, { onCleanup }) =>
        clientsOf((more) => lockerOf(mode, servers(), more), onCleanup),
      )
      // Memory mode keeps its locks from one file to the next.
      .extend("key", ({ task }) => keyFor(mode.mode, `${mode.name}:${task.id}:`))
      .extend("nodes", () => servers().nodes)
  );
}

async function prepare(mode: Mode, servers: Servers): Promise<void> {
  if (mode.mode === "cluster") await Promise.all(servers.nodes.map(preventFailover));
  await using operator = lockerOf(mode, servers);
  await operator.init({ force: true });
  await Promise.all(servers.nodes.slice(0, mode.dead ?? 0).map((node) => node.kill()));
}

function lockerOf({ mode, options }: Mode, servers: Servers, more?: Partial<LockerOptions>): Locker {
  const urls = servers.nodes.map(({ url }) => url);
  const nodes = mode === "memory" ? {} : { nodes: urls };
  return createLocker({
    mode,
    ...patientOptions(mode),
    ...nodes,
    ...options?.(urls),
    ...more,
  } as LockerOptions);
}

/** The test cluster replaces a master that stalls for 1 s. */
function preventFailover(node: ChaosNode): Promise<unknown> {
  return node.cli("CONFIG", "SET", "cluster-node-timeout", TTL_MS);
}

/** Makes lockers that are ready, and are closed after the test. Each stands for a process. */
export function clientsOf(
  create: (more?: Partial<LockerOptions>) => Locker,
  onCleanup: (end: () => Promise<void>) => void,
): (more?: Partial<LockerOptions>) => Promise<Locker> {
  const opened: Locker[] = [];
  onCleanup(async () => {
    await Promise.all(opened.map((locker) => locker.close({ withinMs: 0 })));
  });
  return async (more) => {
    const locker = create(more);
    opened.push(locker);
    await locker.ready();
    await untilAllContacted(locker);
    return locker;
  };
}

/** Resolves once this many calls wait for the lease's keys. Only the reply to an extension counts those of other lockers. */
export async function untilWaitedFor(lease: Lease, waiters = 1): Promise<void> {
  const isWaitedFor = () => lease.extend().then(() => lease.waiters >= waiters);
  await waitFor(isWaitedFor, { what: `${waiters} calls wait for ${lease.key}` });
}
