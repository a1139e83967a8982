/** Stories about the end of a lease: what its holder is told, and what stays on the server. */
import { expect } from "vitest";

import type { AcquireOptions, Lease } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { semaphoreOf } from "../../../lab/sim/semaphores.ts";
import { type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

const ROLE: Role = { ...SINGLE, quarantineTtlMs: 3_000, nodeTimeoutMs: 900 };

/** All but the first end the lease while the server still has its lock. */
const LIMITS = {
  "its ttl": {},
  "a ttl of 100 ms": { ttlMs: 100 },
  maxHoldMs: { maxHoldMs: 300 },
  lockDelayMs: { lockDelayMs: 500 },
} satisfies Record<string, AcquireOptions>;
const LIMIT_NAMES = Object.keys(LIMITS) as (keyof typeof LIMITS)[];

/** The call's result, or its error's code. */
function outcomeOf(stage: Stage, call: () => unknown): Promise<unknown> {
  return stage.run(Promise.try(call).catch(({ code }: { code: string }) => code));
}

/** The server answers at once, but the process reads that just after the lease has ended, before any timer runs. */
async function readLate(
  stage: Stage,
  { process }: Client,
  lease: Lease,
  call: () => Promise<unknown>,
): Promise<unknown> {
  const outcome = call().catch(({ code }: { code: string }) => code);
  await stage.pass(0.05);
  process.stop(lease.remainingMs() + 1);
  return stage.run(outcome);
}

/** The key is held until `at`, and free `slackMs` later. */
async function expectEnd(stage: Stage, rival: Client, at: number, slackMs: number): Promise<void> {
  await stage.pass(at - 5 - stage.world.clock.now());
  await stage.expectHeld(rival);
  await stage.pass(slackMs);
  await stage.take(rival);
}

testStories({
  ...sweep("a busy holder checks a lease that has ended by %", LIMIT_NAMES, async (stage, limit) => {
    const [holder] = await stage.pair(ROLE);
    const checks: Record<string, [(lease: Lease) => unknown, unknown]> = {
      isHeld: [(lease) => lease.isHeld(), false],
      remainingMs: [(lease) => lease.remainingMs(), 0],
      assertHeld: [(lease) => lease.assertHeld(), "LEASE_LOST"],
      extend: [(lease) => lease.extend(), "LEASE_LOST"],
      refresh: [(lease) => lease.refresh(), "LEASE_LOST"],
      verify: [(lease) => lease.verify(), "lost"],
      detach: [(lease) => lease.detach(), "LEASE_LOST"],
      release: [async (lease) => (await lease.release()).outcome, "expired"],
    };
    for (const [key, [check, expected]] of Object.entries(checks)) {
      const lease = await stage.take(holder, { ...LIMITS[limit], key });
      holder.process.stop(lease.remainingMs() + 1);
      expect(await outcomeOf(stage, () => check(lease)), key).toBe(expected);
      await stage.pass(holder.process.localNow - stage.world.clock.now());
    }
  }),

  ...sweep("replies are read after the lease has ended by %", LIMIT_NAMES, async (stage, limit) => {
    const [holder] = await stage.pair(ROLE);
    for (const [key, expected] of [
      ["extend", "LEASE_LOST"],
      ["refresh", "LEASE_LOST"],
      ["verify", "lost"],
    ] as const) {
      const lease = await stage.take(holder, { ...LIMITS[limit], key });
      await stage.pass(50);
      expect(await readLate(stage, holder, lease, () => lease[key]()), key).toBe(expected);
      expect(lease.isHeld(), key).toBe(false);
    }
  }),

  ...sweep("the body of using blocks until its lease has ended by %", LIMIT_NAMES, async (stage, limit) => {
    const [{ locker, process }] = await stage.pair(ROLE);
    const body = (lease: Lease) => process.stop(lease.remainingMs() + 1);
    expect(await outcomeOf(stage, () => locker.using("k", LIMITS[limit], body))).toBe("LEASE_LOST");
  }),

  async "a process pauses between the grant and the body of using"(stage) {
    await stage.init(ROLE);
    const holder: Client = await stage.start({
      ...ROLE,
      observer: ({ type }) => {
        if (type === "acquired") holder.process.stop(1_000);
      },
    });
    const bodies: boolean[] = [];
    await stage.run(holder.locker.using("k", (lease) => void bodies.push(lease.isHeld())));
    expect(bodies).not.toContain(false);
  },

  async "a release is confirmed after the validity"(stage) {
    const [holder] = await stage.pair(ROLE);
    const lease = await stage.take(holder);
    const leftMs = lease.remainingMs();
    const report = lease.release();
    await stage.pass(0.05);
    holder.process.stop(leftMs + 1);
    expect(await stage.run(report)).toMatchObject({ outcome: "uncertain" });
  },

  // C1
  async "a grant arrives with less than minValidityMs left"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    const path = stage.world.network.path("n2", holder.process.name);
    path.delayMs = 200;
    expect(await stage.run(stage.bid(holder, { minValidityMs: 800 }))).toBeUndefined();
    await stage.pass(10);
    await stage.take(rival);
  },

  async "nothing extends a lease, and its signal comes one guard before its end"(stage) {
    const [holder] = await stage.pair(ROLE);
    for (const [ttlMs, guardMs] of [
      [100, 25],
      [600, 50],
      [3_000, 150],
    ] as const) {
      const lease = await stage.take(holder, { key: `for ${ttlMs}`, ttlMs });
      let leftMs: number | undefined;
      lease.signal.addEventListener("abort", () => (leftMs = lease.remainingMs()));
      await stage.pass(ttlMs);
      // A timer is rounded up to a whole ms.
      expect(leftMs).toBeGreaterThan(guardMs - 1);
      expect(leftMs).toBeLessThan(guardMs + 0.5);
    }
  },

  // The server has granted the extension, but the holder was told to stop.
  ...sweep("an extension is confirmed after %", ["the signal", "close"], async (stage, event) => {
    const [holder] = await stage.pair(ROLE);
    const lease = await stage.take(holder);
    const { signal } = lease;
    await stage.pass(lease.remainingMs() - 60);
    const arrive = stage.delay("n2", holder);
    void lease.extend().catch(stage.tolerate);
    await stage.pass(5);
    if (event === "close") void holder.locker.close();
    await stage.pass(1_000, () => signal.aborted);
    const leftMs = lease.remainingMs();
    arrive();
    await stage.pass(leftMs + 1);
    expect([signal.aborted, lease.isHeld()]).toEqual([true, false]);
  }),

  // Beyond driftFactor, only the servers' times show it.
  ...sweep("a holder's clock is 15 percent slow, in % mode", ["single", "quorum"], async (stage, mode) => {
    const role = { ...(mode === "single" && SINGLE), ttlMs: 5_000 };
    const [holder, rival] = await stage.pair({ ...role, clockRate: 0.85 }, role);
    for (let second = 0; second < 6; second++)
      await stage.pass(1_000).then(() => stage.tryOnce(holder, { key: "other" }));
    const lease = await stage.take(holder);
    stage.isolate(holder);
    await stage.besiege(rival, lease, 5_000);
  }),

  // Each is within the noise of the clocks.
  ...sweep("a holder's machine is suspended again and again for % ms", [1.5, 9], async (stage, ms) => {
    const [holder, rival] = await stage.pair(SINGLE);
    const lease = await stage.take(holder);
    stage.isolate(holder);
    for (let sum = 0; sum < 300; sum += ms) {
      holder.process.suspend(ms);
      await stage.watch(ms + 0.1);
    }
    await stage.besiege(rival, lease, 1_000);
  }),

  // No ttl reaches far beyond the limit.
  ...sweep("a holder dies just before a maxHoldMs of %", [700, 3_300], async (stage, maxHoldMs) => {
    const [holder, rival] = await stage.pair({ ...ROLE, nodeTimeoutMs: 50 });
    const limit = stage.world.clock.now() + maxHoldMs;
    await stage.take(holder, { ttlMs: 3_000, maxHoldMs, autoExtend: true });
    await stage.pass(maxHoldMs - 50);
    holder.crash();
    await expectEnd(stage, rival, limit, 600);
  }),

  ...sweep(
    "a holder with lockDelayMs loses its lease, and %",
    ["releases it", "dies"],
    async (stage, fate) => {
      const [holder, rival] = await stage.pair(ROLE);
      const lease = await stage.take(holder, { lockDelayMs: 500 });
      const end = stage.world.clock.now() + lease.remainingMs();
      await stage.pass(lease.remainingMs() + 1);
      if (fate === "dies") holder.crash();
      else await stage.run(lease.release());
      await expectEnd(stage, rival, end + 500, 300);
    },
  ),

  ...sweep(
    "a holder with holdAtLeastMs gets its lease late, releases it and %",
    ["lives", "dies"],
    async (stage, fate) => {
      const [holder, rival] = await stage.pair(ROLE);
      const bid = stage.bid(holder, { holdAtLeastMs: 2_000 });
      await stage.pass(0.05);
      holder.process.stop(400);
      const lease = await stage.run(bid);
      const receivedAt = stage.world.clock.now();
      await stage.run(lease!.release());
      if (fate === "dies") holder.crash();
      await expectEnd(stage, rival, receivedAt + 2_000, 300);
    },
  ),

  async "work under holdAtLeastMs isn't done: a lock is freed, and a permit stays"(stage) {
    const [holder, rival] = await stage.pair(ROLE);
    const kept = { holdAtLeastMs: 2_000 };
    await stage.run((await stage.take(holder, kept)).release({ done: false }));
    await stage.take(rival);
    const lost = await stage.take(holder, { ...kept, key: "lost" });
    await stage.pass(lost.remainingMs() + 1);
    await stage.run(lost.release());
    await stage.take(rival, { key: "lost" });
    const permit = await stage.run(semaphoreOf(holder.locker, "s", 1).acquire(kept));
    await stage.run(permit!.release({ done: false }));
    await stage.pass(1_900);
    expect(await stage.run(semaphoreOf(rival.locker, "s", 1).attempt())).toMatchObject({ outcome: "held" });
  },
});
