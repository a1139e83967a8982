/** T1: what the error of a call says of a quarantine that it last heard of long before it gave up. */
import { expect, test } from "vitest";

import { client, reasonOf, world } from "../unit/support/sim-world.ts";

test("T1: a call whose deadline cuts its last attempt short says that the quarantine before it is past", async () => {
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

  expect(here.votes.get("acquire granted")).toBe(1);
  const detail = expect.stringMatching(/^was in quarantine at the last attempt, \d+ ms ago$/);
  expect(error).toMatchObject({ code: "QUORUM_UNREACHABLE", nodes: [{ reason: "quarantined", detail }] });
});
