/** A server at `maxmemory` is reported as one that can't vote, and returns by itself. */
import { expect, test } from "vitest";

import { client, reasonOf, world } from "./support/sim-world.ts";

/** How often a locker checks its servers, and how often once it is quiet. */
const [CHECK_UP_MS, QUIET_CHECK_MS] = [5_000, 285_000];

async function quorum() {
  const events: string[] = [];
  const here = await world(
    "a",
    {
      observer: (event) => {
        if (event.type === "node") events.push(event.state);
      },
    },
    3,
  );
  const [{ simulation }, { locker }] = [here, client(here, 0)];
  const fill = (count: number) => {
    for (const [index, server] of simulation.servers.entries())
      server.refuses = index < count ? "growth" : undefined;
  };
  events.length = 0;
  return { simulation, locker, events, fill, states: () => locker.nodes().map(({ state }) => state) };
}

test("the first full server is excluded at its first refusal, and admitted at its next grant", async () => {
  const { simulation, locker, events, fill, states } = await quorum();
  fill(1);
  await simulation.run(locker.using("k", () => {}));
  expect(states()).toEqual(["excluded", "admitted", "admitted"]);
  expect(locker.nodes()[0]?.detail).toContain("raise maxmemory");
  fill(0);
  await simulation.run(locker.using("k", () => {}));
  expect(events).toEqual(["excluded", "admitted"]);
});

test("a quiet locker notices a full server, and its return, without a call", async () => {
  const { simulation, events, fill } = await quorum();
  await simulation.pass(60_000);
  fill(1);
  await simulation.pass(QUIET_CHECK_MS);
  expect(events).toEqual(["excluded"]);
  fill(0);
  await simulation.pass(CHECK_UP_MS + 10);
  expect(events).toEqual(["excluded", "admitted"]);
});

test("with a full majority, ready() waits for room, and a lease goes on without changing any state", async () => {
  const { simulation, locker, events, fill } = await quorum();
  const lease = await simulation.run(locker.acquire("held", { autoExtend: true }));
  fill(2);
  await simulation.pass(30_000);
  expect(String(await simulation.run(reasonOf(locker.ready({ timeoutMs: 1_000 }))))).toContain(
    "memory is full",
  );
  expect(lease.isHeld()).toBe(true);
  await simulation.run(lease.release());
  expect(events).toEqual(["excluded", "excluded"]);
  fill(0);
  await simulation.run(locker.ready({ timeoutMs: CHECK_UP_MS + 10 }));
});
