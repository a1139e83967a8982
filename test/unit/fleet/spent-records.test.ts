/** N11: what is left of locks whose keys nobody uses again. */
import { describe, expect, test } from "vitest";

import { QUIET_CHECK_MS } from "../../../src/fleet/schedule/activity.ts";
import type { Locker } from "../../../src/index.ts";
import type { SimLockerOptions } from "../../../lab/sim/index.ts";
import { MARKER_KEY } from "../../../src/node/key-names.ts";
import { argumentsOf } from "../../../src/node/wire/commands.ts";
import { decodeSnapshot } from "../../../src/node/wire/replies.ts";
import { inspectCall } from "../../../src/node/wire/script-codec.ts";
import { INSPECT_SCRIPT } from "../../../src/node/scripts.ts";
import { client, reasonOf, TTL_MS, type World, world } from "../support/sim-world.ts";

const MINUTE_MS = 60_000;

/** The largest fence that each server has a record of, for these keys. */
function fences({ simulation }: World, keys: readonly string[]): number[] {
  return simulation.servers.map((server) => {
    const reply = server.execute("EVAL", [INSPECT_SCRIPT, ...argumentsOf(inspectCall(keys))]);
    const snapshot = "value" in reply ? decodeSnapshot(reply.value) : undefined;
    if (snapshot === undefined || "kind" in snapshot) return NaN;
    return Math.max(...snapshot.keys.map(({ fence }) => fence));
  });
}

test("drops a released lock's record after a while, and keeps a held lock's record", async () => {
  const here = await world("a", {}, 3);
  const { locker } = client(here, 0);
  const [spent, held] = await here.simulation.run(
    Promise.all([locker.acquire("spent"), locker.acquire("held")]),
  );
  await here.simulation.run(spent.release());
  await here.simulation.pass(TTL_MS);
  expect(fences(here, ["spent"])).toEqual(Array(3).fill(spent.fence));
  await here.simulation.pass(QUIET_CHECK_MS + 10 * TTL_MS);
  expect(fences(here, ["spent"])).toEqual([0, 0, 0]);
  expect(fences(here, ["held"])).toEqual(Array(3).fill(held.fence));
});

test("fences keep increasing after a record is dropped, even if all clocks step back", async () => {
  const here = await world("a b", {}, 3);
  const { simulation } = here;
  const first = await simulation.run(client(here, 0).locker.acquire("k"));
  await simulation.run(first.release());
  await simulation.pass(15 * TTL_MS);
  expect(fences(here, ["k"])).toEqual([0, 0, 0]);
  for (const server of simulation.servers) server.stepClock(-MINUTE_MS);
  const { locker } = client(here, 1);
  expect(await simulation.run(reasonOf(locker.acquire("k", { waitMs: TTL_MS })))).toBeInstanceOf(Error);
  const later = await simulation.run(locker.acquire("k", { waitMs: 2 * MINUTE_MS }));
  expect(later.fence).toBeGreaterThan(first.fence);
});

test("other clients clean up the records that a closed client left behind", async () => {
  const here = await world("a b", {}, 3);
  const { simulation } = here;
  const keys = Array.from({ length: 500 }, (_, each) => `once:${each}`);
  const { locker } = client(here, 0);
  await simulation.run(Promise.all(keys.map((key) => locker.using(key, () => {}))));
  await simulation.run(locker.close());
  expect(Math.min(...fences(here, keys))).toBeGreaterThan(0);
  await simulation.pass(5 * TTL_MS);
  await simulation.run(client(here, 1).locker.using("another", () => {}));
  await simulation.pass(5 * TTL_MS);
  expect(fences(here, keys)).toEqual([0, 0, 0]);
});

test("keeps the records of released locks if fenceTtlMs is set explicitly", async () => {
  const here = await world("a", { fenceTtlMs: 10 * MINUTE_MS }, 3);
  const lease = await here.simulation.run(client(here, 0).locker.acquire("k"));
  await here.simulation.run(lease.release());
  await here.simulation.pass(9 * MINUTE_MS);
  expect(fences(here, ["k"])).toEqual(Array(3).fill(lease.fence));
});

// Simulated clients have records forgotten after three ttls, and not after an hour. The floor may overshoot that by a minute.
test.each([-55_000, 55_000])(
  "a clock step of %i ms doesn't block keys that weren't used meanwhile",
  async (ms) => {
    const here = await world("a b", { mode: "single", ttlMs: MINUTE_MS }, 1);
    const { simulation } = here;
    const [server] = simulation.servers;
    const { locker } = client(here, 0);
    const use = async (name: string) => {
      for (let round = 0; round < 100; round++) {
        await simulation.run(locker.using(`${name}:${round}`, () => {}));
        await simulation.pass(4_000);
      }
    };
    await use("before");
    if (ms > 0) {
      server?.stepClock(ms);
      await use("meanwhile");
    }
    server?.stepClock(-Math.abs(ms));
    const young = client(here, 1).locker;
    expect(await simulation.run(young.using("new", { waitMs: 100 }, () => "locked"))).toBe("locked");
    expect(await simulation.run(young.using("before:0", { waitMs: 100 }, () => "locked"))).toBe("locked");
  },
);

test.each([10 * TTL_MS, 30 * MINUTE_MS])(
  "a server of a quorum votes as soon as its clock, which was %i ms ahead, is corrected",
  async (ms) => {
    const here = await world("a", {}, 3);
    const { simulation } = here;
    const { locker } = client(here, 0);
    for (let round = 0; round < 60; round++) {
      if (round === 10) simulation.server("n3").stepClock(ms);
      await simulation.run(locker.using(`key:${round}`, () => {}));
      await simulation.pass(1_000);
    }
    simulation.server("n3").setClockRight();
    simulation.server("n1").kill();
    expect(await simulation.run(locker.using("new", { waitMs: 100 }, () => "locked"))).toBe("locked");
  },
);

describe("on a server with room for about 40 records", () => {
  /** Simulated clients keep records for three usual ttls, which is longer than these tests. */
  const OPTIONS = { mode: "single", ttlMs: 10 * MINUTE_MS } as const;
  const BRIEFLY = { ttlMs: 500, autoExtend: false };
  const KEYS = Array.from({ length: 120 }, (_, each) => `order:${each}`);
  const kept = (here: World) => KEYS.filter((key) => fences(here, [key])[0] !== 0);
  const ENDS = {
    released: (locker: Locker, key: string) => locker.using(key, () => {}),
    expired: (locker: Locker, key: string) => locker.acquire(key, BRIEFLY),
    "shared and released": (locker: Locker, key: string) => locker.using(key, { shared: true }, () => {}),
    "shared and expired": (locker: Locker, key: string) => locker.acquire(key, { ...BRIEFLY, shared: true }),
  };

  async function small(options: SimLockerOptions = {}): Promise<World> {
    const here = await world("a b", { ...OPTIONS, ...options }, 1);
    here.simulation.server("n1").maxMemory = 100_000;
    await here.simulation.pass(6_000);
    return here;
  }

  const burst = (here: World, use: (locker: Locker, key: string) => Promise<unknown> = ENDS.released) =>
    here.simulation.run(Promise.all(KEYS.map((key) => use(client(here, 0).locker, key))));

  test.each(Object.entries(ENDS))("only the newest of the locks stay that were %s", async (_, use) => {
    const here = await small();
    for (const key of KEYS) {
      await here.simulation.run<unknown>(use(client(here, 0).locker, key));
      await here.simulation.pass(200);
    }
    expect(kept(here).length).toBeLessThan(50);
    expect(kept(here).slice(-25)).toEqual(KEYS.slice(-25));
  });

  test("the floor rises far less often than a busy locker sweeps", async () => {
    const here = await small();
    const server = here.simulation.server("n1");
    const markers = new Set<string>();
    for (let each = 0; each < 1_000; each++) {
      await here.simulation.run(ENDS.released(client(here, 0).locker, `busy:${each}`));
      await here.simulation.pass(5);
      markers.add(JSON.stringify(server.execute("MGET", [MARKER_KEY])));
    }
    expect(markers.size).toBeGreaterThan(2);
    expect(markers.size).toBeLessThan(60);
  });

  test("a name counts by its bytes", async () => {
    const here = await small();
    const long = (key: string) => key + "鍵".repeat(300);
    await burst(here, (locker, key) => ENDS.released(locker, long(key)));
    await here.simulation.pass(30_000);
    expect(KEYS.filter((key) => fences(here, [long(key)])[0] !== 0).length).toBeLessThan(10);
  });

  test("a burst is swept although its locker makes no further call", async () => {
    const here = await small();
    await burst(here, (locker, key) => locker.acquire(key, { ...BRIEFLY, ttlMs: 2_000 }));
    await here.simulation.pass(30_000);
    expect(kept(here).length).toBeLessThan(50);
  });

  test("a user's fenceTtlMs keeps every record, even beside a locker without it", async () => {
    const here = await small({ fenceTtlMs: 20 * MINUTE_MS });
    await burst(here);
    await here.simulation.pass(MINUTE_MS);
    await here.simulation.run(here.simulation.start("other", OPTIONS).locker.using("k", () => {}));
    await here.simulation.pass(MINUTE_MS);
    expect(kept(here)).toEqual(KEYS);
  });

  test("held locks stay, and go soon after their release although their ttl was long", async () => {
    const here = await small();
    const [{ simulation }, { locker }] = [here, client(here, 0)];
    const leases = await simulation.run(Promise.all(KEYS.map((key) => locker.acquire(key))));
    await simulation.pass(15_000);
    expect(kept(here)).toEqual(KEYS);
    await simulation.run(Promise.all(leases.map((lease) => lease.release())));
    await simulation.pass(40_000);
    expect(kept(here).length).toBeLessThan(50);
  });

  test("S1, S2: a lock that is forgotten while the clock is ahead has no second holder after the correction", async () => {
    const here = await small();
    const { simulation } = here;
    await simulation.pass(20 * MINUTE_MS); // G8 would take a young server's jump for a data loss.
    const first = await simulation.run(client(here, 1).locker.acquire("k", { ...BRIEFLY, ttlMs: MINUTE_MS }));
    simulation.server("n1").stepClock(2 * MINUTE_MS);
    await simulation.run(client(here, 0).locker.using("learns the time", () => {}));
    await burst(here);
    await simulation.pass(20_000);
    expect(fences(here, ["k"])).toEqual([0]);
    simulation.server("n1").setClockRight();
    expect(first.isHeld()).toBe(true);
    const second = await simulation.run(client(here, 0).locker.acquire("k", { waitMs: 5 * MINUTE_MS }));
    expect(first.isHeld()).toBe(false);
    expect(second.fence).toBeGreaterThan(first.fence);
  });
});
