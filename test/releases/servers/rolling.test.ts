/** A rolling upgrade under load, and its rollback, with a database that checks every fence. */
import { setTimeout as sleep } from "node:timers/promises";

import { expect, test } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import { type ServerNode, startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../../lab/chaos/servers/redis-cluster.ts";
import type { Lease, Locker, LockerOptions } from "../../../src/index.ts";
import { initialize } from "../../harness/fleet.ts";
import { follow, startPassiveSentinel } from "../../harness/replicas.ts";
import type { Build } from "../release.ts";
import { BUILDS } from "./fleet.ts";

const KEYS = ["order:1", "order:2"];
/** The builds of two processes, step by step. */
const STEPS: readonly (readonly Build[])[] = [
  ["released", "released"],
  ["today", "released"],
  ["today", "today"],
  ["released", "today"],
];
const WRITES_PER_STEP = 20;

type Site = Exclude<LockerOptions, { mode: "memory" }>;

const SITES: Record<string, (stack: AsyncDisposableStack) => Promise<Site>> = {
  "one server": async (stack) => ({ mode: "single", nodes: stack.use(await startCluster(1)).urls }),
  "a quorum": async (stack) => ({ mode: "quorum", nodes: stack.use(await startCluster(3)).urls }),
  async Sentinel(stack) {
    const [primary, replica] = stack.use(await startCluster(2)).nodes as [ServerNode, ServerNode];
    await follow(replica, primary);
    const { port } = stack.adopt(await startPassiveSentinel(primary, replica), (each) => each.stop());
    return { mode: "single", nodes: [`redis+sentinel://127.0.0.1:${port}/locks`] };
  },
  async "a cluster"(stack) {
    const { urls } = stack.adopt(await startRedisCluster({ masters: 3, replicas: 0 }), (each) => each.stop());
    return { mode: "cluster", nodes: urls };
  },
};

class Database {
  readonly wrong: string[] = [];
  readonly #last = new Map<string, { readonly lease: Lease; readonly build: Build }>();

  write(key: string, lease: Lease, build: Build): void {
    const last = this.#last.get(key);
    if (last?.lease.isHeld() === true) this.wrong.push(`${build} holds ${key} beside ${last.build}`);
    if (last !== undefined && lease.fence <= last.lease.fence)
      this.wrong.push(`${build} has ${lease.fence} after the ${last.lease.fence} of ${last.build}`);
    this.#last.set(key, { lease, build });
  }
}

class Worker {
  readonly build: Build;
  readonly locker: Locker;
  /** By key. */
  writes = KEYS.map(() => 0);
  #loops: Promise<void>[] = [];
  #isOn = true;

  constructor(build: Build, site: Site) {
    this.build = build;
    this.locker = BUILDS[build].createLocker({
      ...site,
      ttlMs: 5_000,
      quarantineTtlMs: 5_000,
      nodeTimeoutMs: 2_000,
    });
  }

  work(database: Database): this {
    this.#loops = KEYS.map(async (key, at) => {
      const write = async (lease: Lease) => {
        if (lease.isHeld()) database.write(key, lease, this.build);
        await sleep(1);
      };
      // On a busy machine, a call may fail.
      while (this.#isOn) {
        const count = () => (this.writes[at] = Number(this.writes[at]) + 1);
        await this.locker.using(key, { waitMs: 2_000 }, write).then(count, () => {});
        await sleep(5);
      }
    });
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOn = false;
    await Promise.all(this.#loops);
    await this.locker.close();
  }
}

test.concurrent.each(Object.entries(SITES))(
  "both builds get their turns, and fences rise, on %s",
  async (_, start) => {
    await using stack = new AsyncDisposableStack();
    const [site, database] = [await start(stack), new Database()];
    await initialize(stack.use(new Worker("released", site)).locker, { force: true });
    const workers: Worker[] = [];
    for (const builds of STEPS) {
      for (const [at, build] of builds.entries()) {
        if (workers[at]?.build === build) continue;
        await workers[at]?.[Symbol.asyncDispose]();
        workers[at] = stack.use(new Worker(build, site).work(database));
      }
      // The counts begin once the new process has left its quarantine.
      for (const least of [1, WRITES_PER_STEP]) {
        for (const worker of workers) worker.writes.fill(0);
        await waitFor(() => workers.every(({ writes }) => Math.min(...writes) >= least), {
          what: `${builds.join(" and ")} write`,
        });
      }
    }
    expect(database.wrong).toEqual([]);
  },
);
