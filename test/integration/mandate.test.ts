/** The mandate on real servers: every client package through a Sentinel failover, the MANDATE script, and a missing replica. */
import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedisSentinel } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startNode } from "../../lab/chaos/servers/cluster.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import {
  decodeMandate,
  mandateCall,
  mandateKey,
  type MandateRecord,
  mandateText,
  parseMandate,
  recordMandate,
} from "../../src/redis/mandate/record.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { markerText } from "../../src/node/marker-text.ts";
import { MANDATE_SCRIPT } from "../../src/node/scripts.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { markerOf } from "../unit/support/markers.ts";

const cleanUp = afterEachTest();

test("every client library follows a Sentinel failover and locks on the new primary (P2)", async () => {
  const set = await startReplicaSet(2, {}, true);
  cleanUp(() => set.stop());
  const [, replica] = set.nodes;
  if (set.sentinels === undefined || replica === undefined) throw new Error("the set is incomplete");
  const { name, sentinels } = set.sentinels.options;
  const inputs: NodeInput[] = [
    { name, sentinels: sentinels.slice(0, 1) },
    `redis+sentinel://${sentinels.map(({ host, port }) => `${host}:${port}`).join()}/${name}`,
    new Redis({ name, sentinels, lazyConnect: true }),
    iovalkey(new Valkey({ name, sentinels, lazyConnect: true })),
    nodeRedisSentinel({ name, sentinelRootNodes: sentinels }, createClient),
  ];
  const options = { mode: "single", restartGuard: "strict", ttlMs: 2_000, waitMs: Infinity } as const;
  const lockers = inputs.map((node) => createLocker({ ...options, nodes: [node] }));
  cleanUp(() => Promise.all(lockers.map((locker) => locker.close({ withinMs: 0 }))));
  const fences: number[] = [];
  const lockInTurn = async (): Promise<void> => {
    for (const locker of lockers) {
      await using lease = await locker.acquire("k");
      fences.push(lease.fence);
    }
  };
  await lockInTurn();
  await set.failOverTo(replica);
  const address = `${replica.host}:${replica.port}`;
  await waitFor(() => lockers.every((locker) => locker.nodes()[0]?.address === address), {
    what: "all have followed",
  });
  await lockInTurn();
  expect(fences).toEqual([...new Set(fences)].toSorted((a, b) => a - b));
});

test("the MANDATE Lua script gives the same results as its TypeScript model (P5)", async () => {
  const node = await startNode({});
  cleanUp(() => node.dispose());
  const HOUR_MS = 3_600_000;
  const past = { incarnation: "a", epoch: 1, sinceUs: 1, isFirst: true };
  const future = { ...past, sinceUs: Number.MAX_SAFE_INTEGER, isFirst: false };
  const olds: (MandateRecord | undefined)[] = [undefined, past, future];
  for (const old of olds)
    for (const [incarnation, epoch] of [
      ["a", 1],
      ["a", 2],
      ["b", 1],
    ] as const)
      for (const [clockWindowMs, errorMs, present] of [
        [0, 0, "a"],
        [0, 0, "b"],
        [0, 0, "c"],
        [0, 2 * HOUR_MS],
        [HOUR_MS, 0],
        [HOUR_MS, 2 * HOUR_MS],
        [HOUR_MS, -2 * HOUR_MS],
      ] as const) {
        const before = old === undefined ? "foreign" : mandateText(old);
        await node.cli("SET", mandateKey("name"), before);
        if (present === undefined) await node.cli("DEL", "holdfast:node");
        else
          await node.cli("SET", "holdfast:node", markerText(markerOf("run:id", 0, { incarnation: present })));
        const request = {
          incarnation,
          epoch,
          tauUs: (Date.now() + errorMs) * 1_000,
          clockWindowMs,
        };
        const reply = await node.cli("EVAL", MANDATE_SCRIPT, ...argumentsOf(mandateCall("name", request)));
        const [seconds] = (await node.cli("TIME")) as string[];
        const record = parseMandate(reply);
        const nowUs =
          record !== undefined && record.sinceUs > 1 ? record.sinceUs : Number(seconds) * 1_000_000;
        expect(nowUs).toBeLessThan((Number(seconds) + 1) * 1_000_000);
        expect(decodeMandate(reply)).toEqual(recordMandate(old, request, nowUs));
        expect(await node.cli("GET", mandateKey("name"))).toBe(
          record === undefined ? before : mandateText(keptRecord(old, record, present)),
        );
      }
});

test("errors and nodes() report a missing replica, and locking resumes when it returns (G10)", async () => {
  const set = await startReplicaSet(2, {}, false);
  cleanUp(() => set.stop());
  const [primary, replica] = set.nodes;
  const locker = createLocker({
    mode: "single",
    nodes: [primary?.url ?? ""],
    waitReplicas: 1,
    waitMs: Infinity,
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await (await locker.acquire("k")).release();
  await replica?.kill();
  const waiting = locker.acquire("k");
  await waitFor(() => locker.nodes()[0]?.state === "excluded", { what: "the server is excluded" });
  expect(locker.nodes()[0]?.detail).toMatch(/replica is missing/);
  expect((await failure(locker.tryAcquire("other"))).message).toMatch(/replica is missing/);
  await replica?.start();
  await (await waiting).release();
});

/** What the node stores. A late request for an earlier incarnation leaves the record of the `present` one, which the marker names. */
function keptRecord(
  old: MandateRecord | undefined,
  reply: MandateRecord,
  present: string | undefined,
): MandateRecord {
  return old === undefined || old.incarnation !== present || reply.incarnation === present ? reply : old;
}
