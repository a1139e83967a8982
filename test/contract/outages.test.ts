/** Servers that get SIGKILL while a lock is held, and come back empty. Each test has servers of its own. */
import { expect, onTestFinished, test } from "vitest";

import { createLocker, type LockerOptions, QuorumUnreachableError } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { failure } from "../harness/failure.ts";
import { untilOnAllNodes } from "../harness/fleet.ts";
import { clientsOf, patientOptions, TTL_MS } from "../harness/modes.ts";

async function start(mode: "single" | "quorum", size: number) {
  const servers = await startCluster(size);
  onTestFinished(() => servers.stop());
  const create = (more?: Partial<LockerOptions>) =>
    createLocker({ mode, nodes: servers.urls, ...patientOptions(mode), ...more } as LockerOptions);
  await using operator = create();
  await operator.init();
  return { servers, client: clientsOf(create, onTestFinished) };
}

test("a quorum holder keeps and extends its lease after a server is killed, and a rival is refused", async () => {
  const { servers, client } = await start("quorum", 3);
  const [mine, theirs] = [
    await client({ maxTtlMs: 4 * TTL_MS, quarantineTtlMs: 4 * TTL_MS }),
    await client(),
  ];
  const fence = await mine.using("job", async (lease) => {
    await untilOnAllNodes(servers, "job");
    await servers.nodes[0]!.kill();
    await lease.extend(4 * TTL_MS);
    expect([lease.isHeld(), lease.signal.aborted, await lease.verify()]).toEqual([true, false, "held"]);
    expect((await theirs.inspect("job")).remainingMs).toBeGreaterThan(2 * TTL_MS);
    expect(await theirs.attempt("job")).toMatchObject({ outcome: "held", holder: lease.holder });
    return lease.fence;
  });
  expect((await theirs.tryAcquire("job"))?.fence).toBeGreaterThan(fence);
});

test("tryUsing runs with one of three servers killed, and rejects instead of skipping with two", async () => {
  const { servers, client } = await start("quorum", 3);
  const locker = await client();
  await servers.nodes[0]!.kill();
  expect(await locker.tryUsing("job", () => 1)).toEqual({ ran: true, value: 1 });
  await servers.nodes[1]!.kill();
  expect(await failure(locker.tryUsing("job", () => 2))).toBeInstanceOf(QuorumUnreachableError);
});

test("a server that restarts empty doesn't vote, for a locker that saw the restart or for a new one (C3)", async () => {
  const { servers, client } = await start("quorum", 3);
  const [mine, bystander] = [await client(), await client()];
  const lease = await mine.acquire("job");
  await untilOnAllNodes(servers, "job");
  await servers.nodes[0]!.restartEmpty();
  const newcomer = await client();
  // Now every quorum needs the restarted server.
  await servers.nodes[1]!.kill();
  for (const rival of [bystander, newcomer]) {
    const isQuarantined = async () => {
      const error = await failure(rival.tryAcquire("free"));
      expect(error).toBeInstanceOf(QuorumUnreachableError);
      return error.nodes?.[0]?.reason === "quarantined";
    };
    await waitFor(isQuarantined, { what: "the restarted server is connected, and refuses to vote" });
    expect((await rival.attempt("job")).outcome).not.toBe("acquired");
  }
  expect(lease.isHeld()).toBe(true);
});

test("attempt() returns 'unknown' while a single server is down, and succeeds once it is back", async () => {
  const { servers, client } = await start("single", 1);
  const locker = await client({ restartGuard: "trust" });
  const lease = await locker.acquire("agent");
  await servers.nodes[0]!.kill();
  const away = await locker.attempt("agent");
  expect(away).toMatchObject({ outcome: "unknown" });
  expect(away.outcome === "unknown" && away.error).toBeInstanceOf(QuorumUnreachableError);
  expect(await failure(lease.refresh())).toMatchObject({ code: "QUORUM_UNREACHABLE" });
  await servers.nodes[0]!.restartEmpty();
  await lease.release();
  await waitFor(async () => (await locker.attempt("agent")).outcome === "acquired", {
    what: "it is acquired again",
  });
});
