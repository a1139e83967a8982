/** What one writes in a hash slot must not look like a lost key to the other. */
import { expect, test } from "vitest";

import { startRedisCluster } from "../../../lab/chaos/servers/redis-cluster.ts";
import type { HoldfastEvent, Locker } from "../../../src/index.ts";
import { initialize } from "../../harness/fleet.ts";
import { PATIENT } from "../../harness/patient.ts";
import type { Build } from "../release.ts";
import { BUILDS, ORDERS } from "./fleet.ts";

const [KEY, KEPT] = ["{slot}:job", "{slot}:kept"];

test.concurrent.each(ORDERS)(
  "the %s and the %s build use one slot in turn, and cause no quarantine",
  async (first, second) => {
    await using stack = new AsyncDisposableStack();
    const { nodes, urls } = stack.adopt(await startRedisCluster({ masters: 1, replicas: 0 }), (each) =>
      each.stop(),
    );
    // Only a server that has counted a RESTORE takes a difference for a loss. One that fails counts too.
    await nodes[0]?.cli("RESTORE", "moved", 0, "no payload").catch(() => {});
    expect(await nodes[0]?.cli("INFO", "commandstats")).toContain("cmdstat_restore");
    const events: HoldfastEvent[] = [];
    const start = (build: Build) =>
      stack.use(
        BUILDS[build].createLocker({
          mode: "cluster",
          nodes: urls,
          ...PATIENT,
          observer: (event) => events.push(event),
        }),
      );
    // A quarantine would last for ten minutes.
    const limited = () => ({ signal: AbortSignal.timeout(60_000) });
    const one = start(first);
    await initialize(one, { force: true });
    const other = start(second);
    await initialize(other, { force: true });
    events.length = 0;
    const [released, today] = first === "today" ? [other, one] : [one, other];

    const kept = await one.acquire(KEPT, limited());
    const fences: number[] = [];
    const write = (locker: Locker) =>
      locker.using(KEY, limited(), async (lease) => {
        fences.push(lease.fence);
        await lease.extend();
      });
    for (const locker of [one, other, one, other, other, one]) {
      await write(locker);
      await kept.extend();
    }
    const readers = [];
    for (const locker of [released, today, released, today])
      readers.push(await locker.acquire(KEY, { ...limited(), shared: true }));
    for (const reader of readers) await reader.extend();
    for (const reader of readers) await reader.release();
    const adopted = await today.adopt(await kept.detach(), limited());
    await write(one);
    expect(await adopted.release()).toMatchObject({ outcome: "released" });
    await released.using(KEPT, limited(), () => {});
    // A new client reads the slot without any memory of it.
    for (const build of [first, second]) await write(start(build));

    expect(fences).toEqual([...new Set(fences)].toSorted((a, b) => a - b));
    expect(events).not.toContainEqual(expect.objectContaining({ state: "quarantined" }));
  },
);
