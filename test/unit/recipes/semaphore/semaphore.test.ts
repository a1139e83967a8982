/** Semaphores across processes, on a virtual clock: round trips and waiting times. */
import { expect, test } from "vitest";

import type { Permit } from "../../../../src/index.ts";
import { type Client, Simulation } from "../../../../lab/sim/index.ts";
import { controlOf } from "../../../../src/lease/lease-control.ts";
import { extent } from "../../../harness/extent.ts";
import { client, ROUND_TRIP_MS, timed, TTL_MS, world } from "../../../scripted/support/sim-world.ts";
import { Traffic } from "../../../scripted/support/traffic.ts";

const names = (count: number) => Array.from({ length: count }, (_, index) => `c${index}`).join(" ");
const semaphoreOf = ({ locker }: Client, permits: number) => locker.semaphore("api", { permits });

test("every uncontended permit takes one round trip", async () => {
  const here = await world("a", {}, 3);
  const semaphore = semaphoreOf(client(here, 0), 5);
  for (let turn = 0; turn < 3; turn++) {
    const { value, tookMs } = await timed(here, semaphore.acquire());
    expect(tookMs).toBeCloseTo(ROUND_TRIP_MS, 6);
    await here.simulation.run(value.release());
  }
  // Concurrent local calls each request a different slot.
  const { value, tookMs } = await timed(here, Promise.all([0, 1, 2, 3, 4].map(() => semaphore.acquire())));
  expect(tookMs).toBeCloseTo(ROUND_TRIP_MS, 6);
  expect(new Set(value.map(({ slot }) => slot)).size).toBe(5);
});

test("after hitting a taken slot, a process finds a free slot with one read and tries it first next time", async () => {
  const here = await world("a b", {}, 3);
  await here.simulation.run(Promise.all([0, 1, 2, 3].map(() => semaphoreOf(client(here, 0), 5).acquire())));
  const semaphore = semaphoreOf(client(here, 1), 5);
  const first = await timed(here, semaphore.tryAcquire());
  // One extra round trip loads the read script.
  expect(first.tookMs).toBeLessThan(4 * ROUND_TRIP_MS + 0.001);
  await here.simulation.run(Promise.resolve(first.value?.release()));
  const second = await timed(here, semaphore.tryAcquire());
  expect(second.value?.slot).toBe(first.value?.slot);
  expect(second.tookMs).toBeCloseTo(ROUND_TRIP_MS, 6);
});

test("a waiting process gets any released permit within two round trips", { tags: ["slow"] }, async () => {
  const here = await world("a b", {}, 3);
  for (const index of [0, 1, 2]) {
    const leases = await here.simulation.run(
      Promise.all([0, 1, 2].map(() => semaphoreOf(client(here, 0), 3).acquire({ autoExtend: true }))),
    );
    const waiting = semaphoreOf(client(here, 1), 3).acquire({ waitMs: 10 * TTL_MS });
    await here.simulation.pass(3 * TTL_MS);
    void leases[index]?.release();
    const { value, tookMs } = await timed(here, waiting);
    expect(tookMs).toBeLessThanOrEqual(2 * ROUND_TRIP_MS + 0.001);
    expect(value.slot).toBe(leases[index]?.slot);
    await here.simulation.run(Promise.all([value, ...leases].map((lease) => lease.release())));
  }
});

test("a crashed process's permit becomes free when its lock expires", async () => {
  const here = await world("a b", {}, 3);
  await here.simulation.run(
    Promise.all([0, 1].map(() => semaphoreOf(client(here, 0), 2).acquire({ autoExtend: true }))),
  );
  client(here, 0).crash();
  const { tookMs } = await timed(here, semaphoreOf(client(here, 1), 2).acquire({ waitMs: 2 * TTL_MS }));
  expect(tookMs).toBeLessThan(TTL_MS + 100);
});

const CONTENDERS = extent(40, 100);

test("many processes share 5 permits fairly, with never more than 5 holders", { tags: "slow" }, async () => {
  const here = await world(names(CONTENDERS), {}, 3);
  const held = new Set<Permit>();
  const waits: number[] = [];
  let most = 0;
  const work = here.clients.map(async (each) => {
    for (let turn = 0; turn < 3; turn++) {
      const began = here.now();
      const lease = await semaphoreOf(each, 5).acquire({ waitMs: 20_000 });
      waits.push(here.now() - began);
      held.add(lease);
      most = Math.max(most, held.size);
      await each.process.sleep(10);
      held.delete(lease);
      await lease.release();
    }
  });
  const { tookMs } = await timed(here, Promise.all(work));
  expect(most).toBe(5);
  // Three turns of 10 ms each, for 5 at once.
  const leastMs = (3 * 10 * CONTENDERS) / 5;
  expect(tookMs).toBeLessThan(1.5 * leastMs);
  // In order, a call waits for one turn of each of the others, which is a third of that.
  expect(Math.max(...waits)).toBeLessThan(leastMs / 2);
});

test("serves a process's calls for permits in order, each with its own options", async () => {
  const here = await world("a", {}, 3);
  const semaphore = semaphoreOf(client(here, 0), 2);
  const held = await here.simulation.run(Promise.all([semaphore.acquire(), semaphore.acquire()]));
  const owners = ["anna", "ben", "anna", "ben", "cleo", "cleo"];
  const served: string[] = [];
  const calls = owners.map(async (owner, index) => {
    const lease = await semaphore.acquire({ owner, waitMs: 20_000 });
    served.push(`${index} ${lease.owner}`);
    await client(here, 0).process.sleep(5);
    await lease.release();
  });
  await here.simulation.pass(10);
  held.forEach((lease) => void lease.release());
  await here.simulation.run(Promise.all(calls));
  expect(served).toEqual(owners.map((owner, index) => `${index} ${owner}`));
});

test("after its last waiter times out, a process stops requesting permits and holds no slot", async () => {
  const here = await world("a b", {}, 3);
  await here.simulation.run(Promise.all([0, 1, 2].map(() => semaphoreOf(client(here, 0), 3).acquire())));
  const { locker } = client(here, 1);
  const waiting = locker.semaphore("api", { permits: 3 }).acquire({ waitMs: 50 });
  await expect(here.simulation.run(waiting)).rejects.toThrow(/"api" could not be acquired within 5\d ms/);
  await here.simulation.pass(100);
  const traffic = new Traffic(here.simulation.servers);
  await here.simulation.pass(3 * TTL_MS);
  expect(traffic.of("b").filter(({ words }) => words.some((word) => word.includes(":permit:")))).toEqual([]);
  expect(locker.leases()).toEqual([]);
});

test.each(["another process", "this process"])(
  "if %s frees several permits at once, a waiting call keeps one and releases the rest",
  async (whose) => {
    const here = await world("a b c", {}, 3);
    const [holder, waiter] = [client(here, 0), client(here, whose === "this process" ? 0 : 1)];
    const held = await here.simulation.run(
      Promise.all([0, 1, 2].map(() => semaphoreOf(holder, 3).acquire({ autoExtend: true }))),
    );
    const waiting = semaphoreOf(waiter, 3).acquire({ waitMs: 20_000, autoExtend: true });
    await here.simulation.pass(100);
    held.forEach((lease) => void lease.release());
    const lease = await here.simulation.run(waiting);
    await here.simulation.pass(5);
    expect(waiter.locker.leases()).toEqual([lease]);
    const others = [0, 1].map(() => semaphoreOf(client(here, 2), 3).tryAcquire());
    expect(
      (await here.simulation.run(Promise.all(others))).filter((each) => each !== undefined),
    ).toHaveLength(2);
  },
);

test("keeps all slots of a semaphore on one shard, and rejects a key that would split them", async () => {
  const simulation = new Simulation({ seed: "shards", nodes: 4 });
  const { locker } = simulation.start("a", { ttlMs: TTL_MS, shards: { x: ["n1", "n2"], y: ["n3", "n4"] } });
  await simulation.run(locker.init());
  for (const key of ["a", "b", "c", "{d}:e"]) {
    const semaphore = locker.semaphore(key, { permits: 10 });
    const leases = await simulation.run(Promise.all(Array.from({ length: 10 }, () => semaphore.acquire())));
    expect(new Set(leases.map((lease) => locker.shardOf(lease.key))).size).toBe(1);
  }
  expect(() => locker.semaphore("}", { permits: 50 })).toThrow(/live on one shard/);
});

test.each<[string, (job: number) => { note?: string; ttlMs?: number }]>([
  ["note", (job) => ({ note: `job ${job}` })],
  ["ttl", (job) => ({ ttlMs: TTL_MS - job })],
])(
  "waiting calls with a %s each get a permit on their own terms, in order, at no extra cost",
  async (_, optionsOf) => {
    const run = async (options: typeof optionsOf) => {
      const here = await world("a", {}, 3);
      const semaphore = semaphoreOf(client(here, 0), 10);
      const traffic = new Traffic(here.simulation.servers);
      const started: string[] = [];
      const job = (id: number) =>
        semaphore.using(options(id), async (permit) => {
          const { note, ttlMs = TTL_MS } = options(id);
          expect([permit.holder.endsWith(note ?? ""), controlOf(permit).lock.ttlMs]).toEqual([true, ttlMs]);
          started.push(`${id}`);
          await new Promise<void>((resolve) => here.simulation.clock.at(here.now() + 5, resolve));
        });
      const { tookMs } = await timed(here, Promise.all(Array.from({ length: 60 }, (_, id) => job(id))));
      const words = traffic.all.flatMap((request) => request.words);
      return { tookMs, started, requests: words.filter((word) => word.includes(":permit:")).length };
    };
    expect(await run(optionsOf)).toEqual(await run(() => ({})));
  },
);
