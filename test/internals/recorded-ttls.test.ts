/** What a marker records of the TTLs in use (N3), and what a lock taken over by its value proves (E6). */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker } from "../../src/index.ts";
import Redlock, { Lock } from "../../src/integrations/redlock/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import { parseMarker } from "../../src/node/marker-text.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const [servers, fleets] = [serversFor(cleanUp), fleetsFor(cleanUp)];
const TEN_MINUTES = 600_000;

/** A check-up may rotate the recorded TTL into `earlierTtlMs` at any time. */
async function notedOn(node: ServerNode): Promise<number> {
  const { ttlMs, earlierTtlMs } = parseMarker(await node.cli("GET", MARKER_KEY))!;
  return Math.max(ttlMs, earlierTtlMs);
}

function redlockOn(urls: readonly string[]): Redlock {
  const redlock = new Redlock(urls.map((url) => new Redis(url)));
  cleanUp(() => redlock.quit());
  return redlock;
}

test("after a data loss, a client records a longer TTL than the first client did", async () => {
  const node = (await servers(1)).nodes[0]!;
  const options = { mode: "single", nodes: [node.url], ...PATIENT, restartGuard: "trust" } as const;
  await using short = createLocker({ ...options, ttlMs: 300_000 });
  await using long = createLocker({ ...options, ttlMs: 600_000 });
  await Promise.all([short.ready(), long.ready()]);
  await node.cli("FLUSHALL");
  await short.using("short", () => {});
  expect(await notedOn(node)).toBe(300_000);
  await long.using("long", () => {});
  expect(await notedOn(node)).toBe(600_000);
});

test("on one server, a long lock of holdfast/redlock records only the usual TTL", async () => {
  const { nodes, urls } = await fleets(1);
  await redlockOn(urls).acquire(["payout"], TEN_MINUTES);
  expect(await notedOn(nodes[0]!)).toBe(10_000);
});

test.each([1, 3])(
  "%i servers can vouch for a lock of redlock that was extended by its value",
  async (size) => {
    const { nodes, urls } = await fleets(size);
    await Promise.all(nodes.map((node) => node.cli("SET", "k", "c0ffee", "PX", String(TEN_MINUTES))));
    const lock = await new Lock(redlockOn(urls), ["k"], "c0ffee", [], Date.now() + TEN_MINUTES).extend(
      TEN_MINUTES,
    );
    expect(controlOf(lock.lease).lock.provenFence).toBeGreaterThan(0);
  },
);
