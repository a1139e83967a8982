/** M8 on a real cluster, by the name of a slot's table. ../integration/cluster-resharding.test.ts has what users see. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { slotOf, tableOf } from "../../src/cluster/slots.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { PATIENT } from "../harness/patient.ts";

/** The home of the primary that has the first third of the slots. */
const HOME = 5_189;

const cleanUp = afterEachTest();

test("a primary goes on locking while the slot that stands for it is half moved", async () => {
  const cluster = await startRedisCluster();
  cleanUp(() => cluster.stop());
  const options = { ...PATIENT, mode: "cluster", nodes: cluster.urls } as const;
  await using locker = createLocker(options);
  await locker.init();
  const [from, to] = [(await cluster.ownerOf(HOME))!, (await cluster.ownerOf(HOME + 8_000))!];
  expect(await cluster.ownerOf(slotOf("b"))).toBe(from);
  await to.cli("CLUSTER", "SETSLOT", HOME, "IMPORTING", String(await from.cli("CLUSTER", "MYID")));
  await from.cli("CLUSTER", "SETSLOT", HOME, "MIGRATING", String(await to.cli("CLUSTER", "MYID")));
  expect(await from.cli("MIGRATE", to.host, to.port, tableOf(HOME), 0, 60_000)).toBe("OK");
  await using fresh = createLocker(options);
  for (const each of [locker, fresh]) await each.using("b", () => {});
  await waitFor(() => fresh.nodes().every(({ state }) => state === "admitted"), {
    what: "all primaries vote",
  });
});
