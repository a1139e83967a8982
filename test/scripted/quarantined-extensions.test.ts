/** C6: a lock that ends on the old primary while that still has a mandate must not continue on the new one. */
import { expect, test } from "vitest";

import type { Lease, Locker } from "../../src/index.ts";
import { Simulation } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";

const [TTL_MS, LONG_MS] = [1_000, 4_000];

const WAYS: Record<string, (lease: Lease, locker: Locker) => Promise<Lease>> = {
  "an adoption": async (lease, locker) => locker.adopt(await lease.detach(), { ttlMs: LONG_MS }),
  "an extension": (lease) => lease.extend(LONG_MS).then(() => lease),
};

test.each(Object.entries(WAYS))(
  "%s on the new primary gives no lease beside that of a rival on the old one",
  async (way, prolong) => {
    const simulation = new Simulation({ seed: way, nodes: 2 });
    const set = new SimReplicaSet(simulation);
    const [old, next] = [simulation.server("n1"), simulation.server("n2")];
    const knows = [SimReplicaSet.BY_SENTINEL];
    const options = { mode: "single", restartGuard: "strict", ttlMs: TTL_MS, maxTtlMs: LONG_MS } as const;
    const start = (name: string) => simulation.start(name, { ...options, knows }).locker;
    const holder = start("holder");
    await simulation.run(holder.init());
    const lease = await simulation.run(holder.acquire("k"));
    const rival = start("rival");
    // The attempt gives the rival a mandate for the old primary, and it hears of no other.
    await simulation.run(rival.tryAcquire("k"));
    for (const { name } of [next, ...set.sentinels]) simulation.network.cut("rival", name);
    next.demote(old);
    next.promote();
    for (const sentinel of set.sentinels) sentinel.switchTo(next, 1);
    await simulation.pass(TTL_MS / 2);
    expect([holder.nodes()[0]?.state, next.get("k")]).toEqual(["quarantined", old.get("k")]);

    const prolonged = prolong(lease, holder).catch(() => lease);
    const other = await simulation.run(rival.acquire("k", { waitMs: TTL_MS }));
    expect(other.isHeld()).toBe(true);
    expect((await simulation.run(prolonged)).isHeld(), "S1: two holders").toBe(false);
  },
);
