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

  // The call sleeps until the quarantine ends. No reply to its next attempt arrives.
  await simulation.pass(leftMs - 50);
  simulation.network.path(server.name, "alice").cut();
  const error = await simulation.run(failure);

  const detail = expect.stringMatching(/^was in quarantine at the last attempt/);
  expect(error).toMatchObject({ code: "QUORUM_UNREACHABLE", nodes: [{ reason: "quarantined", detail }] });
});

test("a quarantine's end is reported before the first lock", async () => {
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
  expect(seen.at(-1)).toBe("quarantined");
  expect(await simulation.run(locker.using("k", { waitMs: 60_000 }, () => seen.at(-1)))).toBe("admitted");
});
