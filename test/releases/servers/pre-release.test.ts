import { expect, onTestFinished, test } from "vitest";

import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../../src/index.ts";

/** The build of commit 22a097e, before 0.1.0. It kept the marker as a hash and had no records, so its clients cannot run alongside today's. */
test("locks with larger fences on servers that still have data from a pre-0.1.0 build", async () => {
  const servers = await startCluster(3);
  onTestFinished(() => servers.stop());
  const fence = 1_497_764_875_650_720;
  for (const node of servers.nodes) {
    await node.cli("HSET", "holdfast:node", "inc", "a", "until", 0, "floor", fence, "maxttl", 10_000);
    await node.cli("SET", "{job}:fence", fence, "PX", 86_400_000);
    // The lock of a killed process, which expires with its ttl.
    await node.cli("SET", "job", `old:1#${fence}.x`, "PX", 1_000);
  }
  const options = { mode: "quorum", nodes: servers.urls, ttlMs: 2_000, nodeTimeoutMs: 1_500 } as const;
  const locker = createLocker({ ...options, waitMs: 60_000 });
  onTestFinished(() => locker.close({ withinMs: 0 }));
  expect(await locker.using("job", (lease) => lease.fence)).toBeGreaterThan(fence);
});
