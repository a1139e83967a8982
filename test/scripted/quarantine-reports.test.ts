/** What errors and events say of a quarantine that has ended. */
import { expect, test } from "vitest";

import type { HoldfastEvent } from "../../src/index.ts";
import { client, reasonOf, world } from "./support/sim-world.ts";

test("a call whose deadline cuts its last attempt short says that the quarantine before it is past", async () => {
  const here = await world("alice", { mode: "single", restartGuard: "strict" }, 1);
  const { simulation } = here;
  const { locker } = client(here, 0);
  const server = simulation.server("n1");
  server.resetConnections();
  server.start("nothing");
  await simulation.pass(500);
  const leftMs = locker.nodes()[0]!.quarantine!.remainingMs;
  const failure = reasonOf(locker.acquire("k", { waitMs: leftMs + 50 }));

  // The call sleeps until the quarantine ends. The server grants its next attempt, but the reply is held up.
  await simulation.pass(leftMs - 50);
  simulation.network.path(server.name, "alice").cut();
  const error = await simulation.run(failure);

  expect(here.traffic.grants("k").length).toBe(1);
  const detail = expect.stringMatching(/^was in quarantine at the last attempt, \d+ ms ago$/);
  expect(error).toMatchObject({ code: "QUORUM_UNREACHABLE", nodes: [{ reason: "quarantined", detail }] });
});

test("a quarantine's end is reported before the first lock, although its timer has yet to run", async () => {
  const seen: string[] = [];
  const observer = (event: HoldfastEvent) => {
    if (event.type === "node") seen.push(event.state);
  };
  const here = await world("alice", { mode: "single", restartGuard: "strict", observer }, 1);
  const { locker } = client(here, 0);
  const { simulation } = here;
  simulation.server("n1").resetConnections();
  simulation.server("n1").start("nothing");
  await simulation.pass(500);
  while (locker.nodes()[0]!.quarantine!.remainingMs > 2) await simulation.pass(1);
  while (locker.nodes()[0]!.state === "quarantined") await simulation.pass(0.01);
  expect(seen.at(-1)).toBe("quarantined");
  expect(await simulation.run(locker.using("k", () => seen.at(-1)))).toBe("admitted");
});
