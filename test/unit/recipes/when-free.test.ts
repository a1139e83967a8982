/** `whenFree` waits for a key without acquiring it. */
import { expect, test } from "vitest";

import { client, reasonOf, ROUND_TRIP_MS, timed, TTL_MS, world } from "../../scripted/support/sim-world.ts";
import { Traffic } from "../../scripted/support/traffic.ts";

test("whenFree() resolves promptly for a free key, without locking it", async () => {
  const here = await world("a b");
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const traffic = new Traffic(here.simulation.servers);
  const { value, tookMs } = await timed(here, a.whenFree("job"));
  expect([value, tookMs <= 2 * ROUND_TRIP_MS]).toEqual([true, true]);
  expect(traffic.grants("job")).toEqual([]);
  await here.simulation.run(b.acquire("job", { waitMs: 0 }));
});

test("whenFree() with waitMs 0 reports a held key promptly while another call waits", async () => {
  const here = await world("holder looks");
  const [holder, looks] = here.clients.map(({ locker }) => locker);
  await here.simulation.run(holder!.acquire("job", { autoExtend: true }));
  const first = looks!.whenFree("job", { waitMs: 60_000 });
  for (let each = 0; each < 5; each++) {
    await here.simulation.pass(1_234);
    const { value, tookMs } = await timed(here, looks!.whenFree("job", { waitMs: 0 }));
    expect([value, tookMs <= 3 * ROUND_TRIP_MS]).toEqual([false, true]);
  }
  await here.simulation.run(Promise.all([looks!.close(), reasonOf(first)]));
});

test("a release wakes all whenFree() callers in all processes within a few round trips", async () => {
  const here = await world("holder a b c d e");
  const [holder, ...others] = here.clients.map(({ locker }) => locker);
  const lease = await here.simulation.run(holder!.acquire("job", { autoExtend: true }));
  const ends: number[] = [];
  const waits = others.flatMap((locker) =>
    Array.from({ length: 50 }, async () => {
      expect(await locker.whenFree("job", { waitMs: 60_000 })).toBe(true);
      ends.push(here.now());
    }),
  );
  await here.simulation.pass(5 * TTL_MS);
  const released = here.now();
  await here.simulation.run(Promise.all([lease.release(), ...waits]));
  expect(ends.length).toBe(250);
  expect(Math.max(...ends) - released).toBeLessThan(6 * ROUND_TRIP_MS);
});

test("whenFree() doesn't delay clients that wait to acquire the lock", async () => {
  const here = await world("holder looks wants");
  const [holder, looks, wants] = here.clients.map(({ locker }) => locker);
  const lease = await here.simulation.run(holder!.acquire("job", { autoExtend: true }));
  const wait = looks!.whenFree("job", { waitMs: 60_000 });
  await here.simulation.pass(100);
  const next = wants!.acquire("job", { waitMs: 60_000 });
  await here.simulation.pass(100);
  void lease.release();
  const { value, tookMs } = await timed(here, next);
  expect(tookMs).toBeLessThan(5 * ROUND_TRIP_MS);
  await here.simulation.run(value.release());
  expect(await here.simulation.run(wait)).toBe(true);
});

test("whenFree() waits for readers, and doesn't block new readers", async () => {
  const here = await world("a b looks");
  const [a, b, looks] = here.clients.map(({ locker }) => locker);
  const first = await here.simulation.run(a!.acquire("index", { shared: true, autoExtend: true }));
  const wait = looks!.whenFree("index", { waitMs: 60_000 });
  await here.simulation.pass(1_000);
  const second = await here.simulation.run(b!.acquire("index", { shared: true, waitMs: 0 }));
  await here.simulation.run(first.release());
  expect(await Promise.race([wait, here.simulation.run(Promise.resolve("still held"))])).toBe("still held");
  await here.simulation.run(second.release());
  expect(await here.simulation.run(wait)).toBe(true);
});

test("whenFree() resolves when a crashed holder's lock expires", async () => {
  const here = await world("a b");
  const [a, b] = [client(here, 0), client(here, 1)];
  await here.simulation.run(a.locker.acquire("job"));
  a.crash();
  const { value, tookMs } = await timed(here, b.locker.whenFree("job"));
  expect([value, tookMs < TTL_MS + 20]).toEqual([true, true]);
});

test("whenFree() stops on timeout, abort and close(), and leaves no timer", async () => {
  const here = await world("a b");
  const [a, b] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await here.simulation.run(a.acquire("job", { autoExtend: true }));
  expect(await here.simulation.run(b.whenFree("job", { waitMs: 0 }))).toBe(false);
  const short = await timed(here, b.whenFree("job", { waitMs: 20 }));
  expect([short.value, Math.floor(short.tookMs)]).toEqual([false, 20]); // A timer is late by less than a ms.
  const { value, tookMs } = await timed(here, b.whenFree("job", { waitMs: 1_000 }));
  expect([value, tookMs >= 1_000 && tookMs < 1_010]).toEqual([false, true]);
  const controller = new AbortController();
  const aborted = reasonOf(b.whenFree("job", { signal: controller.signal }));
  await here.simulation.pass(10);
  controller.abort("enough");
  expect(await here.simulation.run(aborted)).toBe("enough");
  const closed = reasonOf(b.whenFree("job", { waitMs: Infinity }));
  await here.simulation.pass(10);
  await here.simulation.run(b.close());
  expect(await here.simulation.run(closed)).toMatchObject({ code: "LOCKER_CLOSED" });
  await expect(b.whenFree("job")).rejects.toThrow("LOCKER_CLOSED");
  await here.simulation.run(Promise.all([lease.release(), a.close()]));
  await here.simulation.pass(2 * TTL_MS);
  expect(here.simulation.clock.pending).toBe(0);
});

test("whenFree() rejects with QUORUM_UNREACHABLE without a quorum", async () => {
  const here = await world("a", {}, 3);
  for (const server of here.simulation.servers) server.kill();
  const wait = client(here, 0).locker.whenFree("job", { waitMs: 2_000 });
  await expect(here.simulation.run(wait)).rejects.toThrow("QUORUM_UNREACHABLE");
});
