/** A dead server does not make a quiet locker talk to the others. */
import { expect, onTestFinished, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { startCluster, waitFor } from "../harness/index.ts";
import { idleSeconds, QUIET_S, untilAtRest, untilIdleFor } from "../harness/server-facts.ts";

/** No request times out on a busy machine, and the servers remember this TTL until the test ends. */
const PATIENT = { nodeTimeoutMs: 20_000, connectTimeoutMs: 20_000, ttlMs: 600_000 };

test("a quiet locker sends the other servers nothing when a server dies", async () => {
  const cluster = await startCluster(3);
  onTestFinished(() => cluster.stop());
  const states: string[] = [];
  const locker = createLocker({
    ...PATIENT,
    mode: "quorum",
    nodes: cluster.urls,
    observer: (event) => {
      if (event.type === "node") states.push(event.state);
    },
  });
  onTestFinished(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.using("k", () => {});
  await untilIdleFor(QUIET_S, cluster.nodes);

  await cluster.nodes[2]?.kill();
  await waitFor(() => states.includes("unreachable"), { what: "the server is reported" });
  await untilAtRest(cluster.nodes[0]!);
  expect(await idleSeconds(cluster.nodes.slice(0, 2))).toBeGreaterThanOrEqual(QUIET_S);
});
