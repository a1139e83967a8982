/** A master with two replicas, where a lock waits for one of them. One is promoted; the other follows the old master for a while. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { replicationOf } from "../../lab/chaos/servers/replica-set.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { runScript } from "../harness/program.ts";
import { replicates } from "../harness/sentinel.ts";
import { PATIENT } from "../harness/patient.ts";
import { follow } from "../harness/replicas.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

/** A master and its two replicas, which have its data. */
async function masterWithTwo() {
  const { nodes } = await servers(3);
  const [master, first, second] = nodes;
  if (master === undefined || first === undefined || second === undefined)
    throw new Error("three were asked for");
  for (const replica of [first, second]) await follow(replica, master);
  // A locker counts only those that the master lists as online, which may be after a replica reports its link as up.
  await waitFor(async () => (await replicationOf(master)).match(/state=online/g)?.length === 2, {
    what: "both are online",
  });
  return { master, first, second };
}

test("under trust, when one of two replicas is promoted, the old master grants no new lock but still extends existing ones", async () => {
  const { master, first } = await masterWithTwo();
  const locker = createLocker({
    mode: "single",
    nodes: [master.url],
    ...PATIENT,
    restartGuard: "trust",
    waitReplicas: 1,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  const lease = await locker.acquire("account");
  await first.cli("REPLICAOF", "NO", "ONE");
  await waitFor(() => replicates(master, "connected_slaves:1"), { what: "the master has lost it" });
  expect(await failure(locker.tryAcquire("another", { waitMs: 1 }))).toMatchObject({
    code: "QUORUM_UNREACHABLE",
  });
  await lease.extend();
});

test("under trust, warns if waitReplicas is lower than the number of replicas", async () => {
  const { master } = await masterWithTwo();
  // The warning appears once per process, so this needs a new one.
  const program = `
    import { once } from "node:events";
    import { createLocker } from "holdfast";
    const locker = createLocker({ mode: "single", nodes: ["${master.url}"], restartGuard: "trust", waitReplicas: 1 });
    const warned = once(process, "warning");
    await (await locker.acquire("account")).release();
    const [{ code, message }] = await warned;
    await locker.close();
    console.log(code, message);`;
  expect(await runScript(program)).toMatch(/^HOLDFAST_REPLICAS waitReplicas is 1/);
});
