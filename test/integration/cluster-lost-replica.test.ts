/** In a cluster with `waitReplicas`, calls for a primary that lacks its replica sleep, so they cost the others nothing. */
import slotOf from "cluster-key-slot";
import { expect, test } from "vitest";

import { createLocker, type Observer } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { failure } from "../harness/failure.ts";
import { initialize } from "../harness/fleet.ts";

/** More than a locker may have in flight (C8). */
const CALLS = 300;

test("calls for a primary without its replica don't poll, hold up no other, and get their locks when it returns", async () => {
  await using cluster = await startRedisCluster({ masters: 2 });
  const [lacking, healthy] = [await cluster.ownerOf(slotOf("a")), await cluster.ownerOf(slotOf("b"))];
  expect(lacking).not.toBe(healthy);
  const replica = await cluster.replicaOf(lacking!);
  let attempts = NaN;
  const observer: Observer = (event) => {
    if (event.type === "acquire-failed") ({ attempts } = event);
  };
  await using locker = createLocker({ mode: "cluster", nodes: cluster.urls, waitReplicas: 1, observer });
  await initialize(locker, { force: true });
  const lock = (key: string, waitMs = Infinity) => locker.using(key, { waitMs }, () => {});
  await Promise.all([lock("a"), lock("b")]);

  await replica.kill();
  await waitFor(
    async () => {
      await lock("a", 0).catch(() => {});
      return locker.nodes().some(({ detail }) => detail.includes("replica"));
    },
    { what: "the locker misses the replica" },
  );
  let served = 0;
  const waiting = Promise.all(
    Array.from({ length: CALLS }, (_, index) => lock(`{a}${index}`).then(() => served++)),
  );
  waiting.catch(() => {}); // If an expectation fails, closing the locker ends them.

  // Polling would make about 20 attempts. This call makes one at its start, and one after each check-up.
  expect(await failure(lock("a", 2_000))).toMatchObject({ code: "QUORUM_UNREACHABLE" });
  expect(attempts).toBeLessThanOrEqual(1 + 2_000 / 500 + 1);
  await lock("b");
  expect(served).toBe(0);

  await replica.start();
  await waiting;
});
