/** No call reports a success that expired while the process waited or was paused. */
import { expect, test } from "vitest";

import { client, reasonOf, TTL_MS, type World, world } from "../../scripted/support/sim-world.ts";

/** The answers come in time for the node timeout, and too late for the lease. */
const OPTIONS = { maxTtlMs: 20_000, nodeTimeoutMs: 400 };
/** The signal aborts 100 ms before the end. */
const BEFORE_MS = 150;
const AFTER_MS = 50;

/** Calls shortly before the end of the lease, and lets the answers through after it. */
async function acrossTheEnd<T>(here: World, leftMs: number, call: () => Promise<T>): Promise<T> {
  const { simulation } = here;
  await simulation.pass(leftMs - BEFORE_MS);
  for (const { name } of simulation.servers) simulation.network.path(name, "a").cut();
  const answer = call();
  await simulation.pass(BEFORE_MS + AFTER_MS);
  simulation.network.healAll();
  return simulation.run(answer);
}

const ENDS = [
  ["its TTL", {}],
  ["its TTL with lockDelayMs", { lockDelayMs: 5_000 }],
  ["maxHoldMs", { maxHoldMs: TTL_MS / 2, minValidityMs: TTL_MS / 2 }],
] as const;

test.each(ENDS)(
  "verify() reports 'lost' if the lease ends by %s before the reply arrives",
  async (_, options) => {
    const here = await world("a", OPTIONS, 3);
    const lease = await here.simulation.run(
      client(here, 0).locker.acquire("k", { autoExtend: false, ...options }),
    );
    expect(await acrossTheEnd(here, lease.remainingMs(), () => lease.verify())).toBe("lost");
    expect(lease.isHeld()).toBe(false);
  },
);

test.each(ENDS)("extend() rejects if the lease ends by %s before the reply arrives", async (_, options) => {
  const here = await world("a", OPTIONS, 3);
  const lease = await here.simulation.run(
    client(here, 0).locker.acquire("k", { autoExtend: false, ...options }),
  );
  const extended = await acrossTheEnd(here, lease.remainingMs(), () => reasonOf(lease.extend()));
  expect(extended).toMatchObject({ code: "LEASE_LOST" });
});

test("extend() doesn't reject if the lease is released meanwhile", async () => {
  const here = await world("a", OPTIONS, 3);
  const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: false }));
  const extended = lease.extend();
  await here.simulation.run(lease.release());
  await here.simulation.run(extended);
  expect(lease.isHeld()).toBe(false);
});

test.each(ENDS)("release() reports 'expired' if the lease has already ended by %s", async (_, options) => {
  const here = await world("a", OPTIONS, 3);
  const { locker, process } = client(here, 0);
  const lease = await here.simulation.run(locker.acquire("k", { autoExtend: false, ...options }));
  process.stop(lease.remainingMs()); // No timer runs before the release.
  expect(await here.simulation.run(lease.release())).toMatchObject({ outcome: "expired" });
});

test("release() reports 'uncertain' if the confirmation arrives after the lease ends", async () => {
  const here = await world("a", OPTIONS, 3);
  const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: false }));
  const report = await acrossTheEnd(here, lease.remainingMs(), () => lease.release());
  expect(report).toMatchObject({ outcome: "uncertain" });
});

test("using() starts no body on an expired lease, and rejects if the body blocked past the expiry", async () => {
  const here = await world("a", OPTIONS, 3);
  const { locker, process } = client(here, 0);
  const began: string[] = [];
  const works = ["first", "second"].map((name) =>
    reasonOf(
      locker.using(name, () => {
        began.push(name);
        process.stop(2 * TTL_MS);
      }),
    ),
  );
  // Both locks are granted at once, and the first body blocks the event loop.
  expect(await here.simulation.run(Promise.all(works))).toMatchObject([
    { code: "LEASE_LOST", lossCause: "expired" },
    { code: "LEASE_LOST", lossCause: "expired" },
  ]);
  expect(began).toHaveLength(1);
});

test("leases() and verify() don't report a lock that expired during a process pause", async () => {
  const here = await world("a b", OPTIONS, 3);
  const [{ locker, process }, b] = [client(here, 0), client(here, 1)];
  const lease = await here.simulation.run(locker.acquire("k", { autoExtend: false }));
  const { keys, holder } = lease;
  expect(await here.simulation.run(b.locker.verify({ keys, holder }))).toBe("held");
  const verified = b.locker.verify({ keys, holder });
  b.process.stop(2 * TTL_MS); // The answers wait at its sockets.
  expect(await here.simulation.run(verified)).not.toBe("held");
  expect(locker.leases()).toEqual([]);
  const next = await here.simulation.run(locker.acquire("k", { autoExtend: false }));
  expect(locker.leases()).toEqual([next]);
  process.stop(2 * TTL_MS);
  expect(locker.leases()).toEqual([]);
});
