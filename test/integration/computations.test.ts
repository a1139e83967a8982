/** `computeOnce` while the lock servers are unreachable. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { waitFor } from "../harness/index.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();

function client(nodes: readonly string[]): Locker {
  const locker = createLocker({ mode: "quorum", nodes, ...PATIENT });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

test("computeOnce falls back to withoutLock if the servers are down at startup, later or while it waits", async () => {
  const cluster = await fleetsFor(cleanUp)(3);
  const [before, holder, waiter] = [client(cluster.urls), client(cluster.urls), client(cluster.urls)];
  await before.ready();
  const cache = new Map<string, string>();
  let hangs = (_: string): void => {};
  const hanging = new Promise<string>((resolve) => (hangs = resolve));
  const stuck = holder.computeOnce("slow", { read: () => cache.get("slow"), compute: () => hanging });
  await waitFor(async () => (await before.inspect("compute:slow")).holder !== undefined, {
    what: "it calculates",
  });
  let without = 0;
  const valueOf = (locker: Locker, key: string) =>
    locker.computeOnce(key, {
      read: () => cache.get(key),
      compute: () => "under the lock",
      withoutLock: () => {
        without++;
        cache.set(key, `without ${key}`);
        return `without ${key}`;
      },
      waitMs: 60_000,
    });
  const waiting = valueOf(waiter, "slow");
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  const calls = [before, client(cluster.urls)].map((locker, index) =>
    Promise.all(Array.from({ length: 10 }, () => valueOf(locker, `fast ${index}`))),
  );
  expect(new Set((await Promise.all(calls)).flat())).toEqual(new Set(["without fast 0", "without fast 1"]));
  expect(await waiting).toBe("without slow");
  // The callers of one process read what the first has stored.
  expect(without).toBe(3);
  hangs("late");
  expect(await stuck).toBe("late");
  await expect(
    before.computeOnce("fast", { read: () => undefined, compute: () => 1, waitMs: 100 }),
  ).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
});
