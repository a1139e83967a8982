/** A call for all permits stays exclusive while a deployment changes the number of permits. */
import { expect, test } from "vitest";

import type { Semaphore } from "../../../../src/index.ts";
import { client, world } from "../../../scripted/support/sim-world.ts";

test.each([
  [3, 5],
  [1, 20],
  [20, 21],
  [5, 64],
])("all: true with %d permits excludes a process configured with %d", async (few, many) => {
  const here = await world("writer reader", {}, 3);
  const [writer, reader] = [few, many].map((permits, index) =>
    client(here, index).locker.semaphore("index", { permits }),
  ) as [Semaphore, Semaphore];
  const alone = await here.simulation.run(writer.acquire({ all: true }));
  expect(await here.simulation.run(reader.tryAcquire())).toBeUndefined();
  await here.simulation.run(alone.release());
  // And the other way round: the writer waits for a permit that it does not count.
  const held = await here.simulation.run(
    Promise.all(Array.from({ length: few + 1 }, () => reader.acquire({ autoExtend: true }))),
  );
  const beyond = held.find(({ slot }) => slot >= few);
  expect(beyond).toBeDefined();
  await here.simulation.run(
    Promise.all(held.filter((lease) => lease !== beyond).map((lease) => lease.release())),
  );
  expect(await here.simulation.run(writer.tryAcquire({ all: true }))).toBeUndefined();
  const waiting = writer.acquire({ all: true, waitMs: 5_000 });
  await here.simulation.pass(100);
  expect(beyond?.isHeld()).toBe(true);
  if (beyond !== undefined) await here.simulation.run(beyond.release());
  expect((await here.simulation.run(waiting)).isHeld()).toBe(true);
});
