/** C12: a backup or a first replica changes the replication ID, and the client reads the server again. */
import { expect } from "vitest";

import { pairs, range, Scene, story } from "./scene.ts";

story(
  "an extension at any moment of that succeeds, also with nodeTimeoutMs",
  pairs([1, 3], range(16, 0.25)),
  async ([count, ms]) => {
    const scene = new Scene(count, { mode: count === 1 ? "single" : "quorum", nodeTimeoutMs: 1_000 });
    const alice = await scene.open("alice");
    const lease = await scene.take(alice);
    await scene.pass(500);
    for (const server of scene.servers) server.renewReplicationId();
    const other = alice.locker.using("other", () => {});
    await scene.pass(ms);
    await scene.run(Promise.all([lease.extend(), other]).then(() => lease.extend()));
    expect(lease.isHeld()).toBe(true);
  },
);
