/** Readers and writers on simulated servers that fail: who waits for whom, and for how long. */
import { expect, test } from "vitest";

import { client, TTL_MS, world } from "./support/sim-world.ts";

const READ = { shared: true };

test("a writer's stale queue entry on a node that refused it doesn't block later readers (W3)", async () => {
  const here = await world("dead writer reader late", {}, 3);
  const { simulation } = here;
  const [dead, writer, reader, late] = [0, 1, 2, 3].map((index) => client(here, index)) as [
    ReturnType<typeof client>,
    ReturnType<typeof client>,
    ReturnType<typeof client>,
    ReturnType<typeof client>,
  ];
  // The writer stays subscribed, because it also waits for another key.
  await simulation.run(reader.locker.acquire("other", { autoExtend: true }));
  writer.locker.acquire("other", { waitMs: 100_000 }).catch(() => {});
  const left = await simulation.run(dead.locker.acquire("k"));
  const writing = writer.locker.acquire("k", { waitMs: 10 * TTL_MS });
  await simulation.pass(50);
  simulation.network.cut(dead.process.name, "n3");
  await simulation.run(left.release());
  const written = await simulation.run(writing);
  await simulation.run(written.release());
  await simulation.pass(TTL_MS + 100);
  const reading = await simulation.run(reader.locker.acquire("k", { ...READ, autoExtend: true }));
  simulation.server("n1").pause();
  const next = await simulation.run(late.locker.acquire("k", { ...READ, waitMs: 15 * TTL_MS }));
  expect([reading.isHeld(), next.isHeld()]).toEqual([true, true]);
});

test("readers survive rolling empty restarts even while a writer is waiting (W3)", async () => {
  const here = await world("one two writer", { maxTtlMs: TTL_MS, ttlMs: TTL_MS }, 3);
  const { simulation } = here;
  const [one, two, writer] = [client(here, 0), client(here, 1), client(here, 2)];
  const readers = [await simulation.run(one.locker.acquire("k", { ...READ, autoExtend: true }))];
  await simulation.pass(TTL_MS / 6); // The readers extend their leases at different times.
  readers.push(await simulation.run(two.locker.acquire("k", { ...READ, autoExtend: true })));
  const writing = writer.locker.acquire("k", { waitMs: 100 * TTL_MS });
  await simulation.pass(TTL_MS);
  for (const name of ["n1", "n2", "n3"]) {
    simulation.server(name).kill();
    simulation.server(name).start("nothing");
    await simulation.pass(5 * TTL_MS);
  }
  expect(readers.map((lease) => lease.isHeld())).toEqual([true, true]);
  for (const lease of readers) await simulation.run(lease.release());
  expect((await simulation.run(writing)).isHeld()).toBe(true);
});
