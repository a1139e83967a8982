/** One request extends many leases, and the failure of one does not affect the others. */
import { expect, test } from "vitest";

import type { HoldfastEvent, Lease, LeaseLostError } from "../../src/index.ts";
import { client, endLock, reasonOf, timed, TTL_MS, type World, world } from "./support/sim-world.ts";

const LEASES = 50;
/** For nodes that answer after 300 ms. */
const FAR_TTL_MS = 4_000;

async function manyOf(here: World): Promise<Lease[]> {
  const { locker } = client(here, 0);
  const keys = Array.from({ length: LEASES }, (_, index) => `k${index}`);
  return here.simulation.run(Promise.all(keys.map((key) => locker.acquire(key, { autoExtend: true }))));
}

function causeOf({ signal }: Lease): string | undefined {
  return (signal.reason as LeaseLostError | undefined)?.lossCause;
}

/** Gathers the key of each extension. */
function extensionsInto(keys: string[]) {
  return {
    observer: (event: HoldfastEvent) => void keys.push(...(event.type === "extended" ? event.keys : [])),
  };
}

/** Stops while the replies to the first extensions are in flight. */
async function untilExtending({ simulation, traffic }: World): Promise<void> {
  await simulation.pass(10);
  traffic.clear();
  while (traffic.about("k0").length === 0) await simulation.pass(0.05);
}

function lostOf(leases: readonly Lease[]): string[] {
  return leases.filter((lease) => !lease.isHeld()).map(({ key }) => key);
}

test.each([1, 3])(
  "batches the extensions of many leases into one request to each of %i nodes",
  async (nodes) => {
    const extended: string[] = [];
    const here = await world("a", extensionsInto(extended), nodes);
    const leases = await manyOf(here);
    here.traffic.clear();
    await here.simulation.pass(3 * TTL_MS);
    expect(lostOf(leases)).toEqual([]);
    const calls = here.traffic.all.filter(({ words }) =>
      leases.some(({ holder }) => words.join().includes(holder)),
    ).length;
    expect(
      Math.min(...leases.map(({ key }) => extended.filter((each) => each === key).length)),
    ).toBeGreaterThanOrEqual(8);
    // Nine batches, rather than nine calls per lease.
    expect(calls).toBeGreaterThanOrEqual(nodes * 8);
    expect(calls).toBeLessThan(nodes * 12);
  },
);

test("a batched extension restores a lock that one node lost, and no lease is lost", async () => {
  const here = await world("a", {}, 3);
  const leases = await manyOf(here);
  const [server] = here.simulation.servers;
  server?.evict("k7");
  const gone = () => leases.filter(({ key, holder }) => server?.get(key) !== holder).length;
  expect(gone()).toBe(1);
  await here.simulation.pass(2 * TTL_MS);
  expect(gone()).toBe(0);
  expect(lostOf(leases)).toEqual([]);
});

test("a lock that is gone ends only its own lease in an extension batch", async () => {
  const here = await world("a", {}, 1);
  const leases = await manyOf(here);
  endLock(here.simulation.server("n1"), "k7");
  await here.simulation.pass(TTL_MS);
  const lost = lostOf(leases);
  expect(lost).toHaveLength(1);
  expect(leases.flatMap((lease) => causeOf(lease) ?? [])).toEqual(["gone"]);
  await here.simulation.pass(2 * TTL_MS);
  expect(lostOf(leases)).toEqual(lost);
});

test("all auto-extended leases expire when the quorum is lost", async () => {
  const here = await world("a", {}, 3);
  const leases = await manyOf(here);
  await here.simulation.pass(TTL_MS);
  for (const server of here.simulation.servers.slice(0, 2)) server.pause();
  await here.simulation.pass(TTL_MS);
  expect(lostOf(leases)).toHaveLength(LEASES);
});

test("a holder learns about waiters for its key from its next batched extension", async () => {
  const here = await world("a b", {}, 3);
  const leases = await manyOf(here);
  const waiting = client(here, 1).locker.acquire("k7", { waitMs: 20 * TTL_MS });
  await here.simulation.pass(TTL_MS / 2);
  expect(leases.filter(({ waiters }) => waiters > 0).map(({ key }) => key)).toEqual(["k7"]);
  await here.simulation.run(Promise.resolve(leases[7]?.release()));
  expect((await here.simulation.run(waiting)).fence).toBeGreaterThan(leases[7]?.fence ?? Infinity);
});

test("a release waits for a batched extension in flight, and leaves no lock", async () => {
  const extended: string[] = [];
  const here = await world("a", extensionsInto(extended), 3);
  const leases = await manyOf(here);
  await untilExtending(here);
  expect(extended).toEqual([]);
  const { value } = await timed(here, Promise.all(leases.map((lease) => lease.release())));
  expect(value.map(({ outcome }) => outcome)).toEqual(leases.map(() => "released"));
  await here.simulation.pass(10);
  for (const server of here.simulation.servers)
    expect(leases.filter(({ key }) => server.get(key) !== undefined)).toEqual([]);
  expect(await here.simulation.run(reasonOf(client(here, 0).locker.close()))).toBeUndefined();
});

test("extension replies that are read after the leases expired don't revive them", async () => {
  const here = await world("a", {}, 3);
  const leases = await manyOf(here);
  await untilExtending(here);
  // Longer than what is left of the old validities, shorter than the new ones would be.
  client(here, 0).process.stop(0.8 * TTL_MS);
  await here.simulation.pass(0.8 * TTL_MS + 10);
  expect(lostOf(leases)).toHaveLength(LEASES);
  expect(leases.map(causeOf)).toEqual(leases.map(() => "expired"));
});

test("one lock that is gone doesn't endanger the other leases in its batch, even at high latency", async () => {
  const here = await world("a", { nodeTimeoutMs: 600, clockWindowMs: 400, ttlMs: FAR_TTL_MS }, 1);
  const leases = await manyOf(here);
  here.simulation.network.weather = { delayMsMin: 150, delayMsMax: 150, stormChance: 0, stormMs: 0 };
  endLock(here.simulation.server("n1"), "k7");
  await here.simulation.pass(5 * FAR_TTL_MS);
  expect(lostOf(leases)).toHaveLength(1);
});

test("an abort listener that extends leases in the middle of a batch doesn't disturb the other leases", async () => {
  const here = await world("a", {}, 1);
  const { locker, process } = client(here, 0);
  const short = await here.simulation.run(locker.acquire("short", { ttlMs: TTL_MS / 2, autoExtend: true }));
  const leases = await manyOf(here);
  const extended: Promise<void>[] = [];
  short.signal.addEventListener("abort", () => {
    for (const lease of leases.slice(0, 20)) extended.push(lease.extend());
  });
  // When the process resumes, the short lease has expired and all are due.
  process.stop(0.6 * TTL_MS);
  await here.simulation.pass(4 * TTL_MS);
  expect(short.isHeld()).toBe(false);
  expect(extended).toHaveLength(20);
  await here.simulation.run(Promise.all(extended));
  expect(lostOf(leases)).toEqual([]);
});
