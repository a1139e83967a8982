/** A call outlasts a quarantine, and an explicit wait is obeyed. The production code on a virtual clock. */
import { describe, expect, test } from "vitest";

import type { Locker } from "../../../src/index.ts";
import type { SimLockerOptions } from "../../../lab/sim/index.ts";
import { client, reasonOf, timed, world } from "../../scripted/support/sim-world.ts";

/** The default wait, and the quarantine. */
const [WAIT_MS, QUARANTINE_MS] = [12_600, 10_100];
/** Just within the default wait. */
const OUTAGE_MS = 9_000;

/** A strict client whose server is down for `OUTAGE_MS`, and returns empty. */
async function outage(options: SimLockerOptions = {}) {
  const here = await world("a", { mode: "single", restartGuard: "strict", ttlMs: 10_000, ...options }, 1);
  const { simulation } = here;
  const server = simulation.server("n1");
  server.resetConnections(); // A kill alone may go unnoticed.
  server.kill();
  simulation.clock.at(simulation.clock.now() + OUTAGE_MS, () => server.start("nothing"));
  return { here, simulation, server, locker: client(here, 0).locker };
}

type Wait = { waitMs?: number };
const work = () => {};

describe.each<[string, (locker: Locker, wait: Wait) => Promise<unknown>]>([
  ["using", (locker, wait) => locker.using("k", wait, work)],
  [
    "calls in the local queue",
    (locker, wait) => Promise.all([1, 2, 3].map(() => locker.using("k", wait, work))),
  ],
  ["a semaphore", (locker, wait) => locker.semaphore("s", { permits: 3 }).acquire(wait)],
  [
    "several permits",
    (locker, wait) => locker.semaphore("s", { permits: 3 }).acquire({ ...wait, permits: 2 }),
  ],
  ["whenFree", (locker, wait) => locker.whenFree("k", wait)],
])("%s", (_, call) => {
  test("waits out a quarantine that ends after the default wait", async () => {
    const { here, locker } = await outage();
    const { tookMs } = await timed(here, call(locker, {}));
    expect(tookMs).toBeGreaterThan(OUTAGE_MS + QUARANTINE_MS);
    expect(tookMs).toBeLessThan(OUTAGE_MS + QUARANTINE_MS + 2_000);
  });

  test.each([
    [{ waitMs: WAIT_MS }, {}],
    [{}, { waitMs: WAIT_MS }],
  ])("obeys the waitMs of the call (%j) or the locker (%j)", async (wait, options) => {
    const { here, locker } = await outage(options);
    const { value, tookMs } = await timed(here, reasonOf(call(locker, wait)));
    expect(value).toMatchObject({ code: "QUORUM_UNREACHABLE" });
    expect(tookMs).toBeCloseTo(WAIT_MS, -2);
    expect(String(value)).not.toContain("init");
  });
});

test.each<[string, (locker: Locker) => Promise<unknown>]>([
  ["ready", (locker) => locker.ready()],
  ["computeOnce", (locker) => locker.computeOnce("k", { read: () => undefined, compute: () => 1 })],
  ["oncePer", (locker) => locker.oncePer("hour", "k", work)],
])("%s waits out a second quarantine", async (_, call) => {
  const { here, simulation, server, locker } = await outage();
  simulation.clock.at(simulation.clock.now() + OUTAGE_MS + 9_000, () => server.flush());
  await simulation.pass(100);
  expect((await timed(here, call(locker))).tookMs).toBeGreaterThan(OUTAGE_MS + 9_000 + QUARANTINE_MS - 100);
});

test("a call settles while its server keeps losing its data", async () => {
  const { here, simulation, server, locker } = await outage();
  for (let ms = 15_000; ms < 300_000; ms += 5_000)
    simulation.clock.at(simulation.clock.now() + ms, () => server.flush());
  const { value, tookMs } = await timed(here, reasonOf(locker.acquire("k")));
  expect(value).toMatchObject({ code: "QUORUM_UNREACHABLE" });
  expect(tookMs).toBeLessThan(5 * WAIT_MS);
});

describe.each<[SimLockerOptions, number]>([
  [{ mode: "single", restartGuard: "strict" }, 1],
  [{ mode: "quorum", restartGuard: "strict" }, 3],
  [{ mode: "quorum", restartGuard: "first-use" }, 3],
])("after a lock of another program with a horizon of two minutes, with %j", (options, nodes) => {
  const LONG_MS = 120_000;

  async function restarted() {
    const here = await world("web", { ...options, ttlMs: 10_000 }, nodes);
    const { simulation } = here;
    const nightly = simulation.start("nightly", {
      ...options,
      ttlMs: LONG_MS,
      quarantineTtlMs: LONG_MS,
    }).locker;
    await simulation.run(nightly.using("nightly", work));
    await simulation.run(nightly.close());
    await simulation.run(client(here, 0).locker.using("k", work));
    await simulation.pass(6_000);
    for (const server of simulation.servers.slice(0, 2)) server.flush();
    await simulation.pass(6_000);
    return { here, locker: client(here, 0).locker };
  }

  test.each<[string, (locker: Locker) => Promise<unknown>]>([
    ["using", (locker) => locker.using("k", work)],
    ["a queued call", (locker) => (void reasonOf(locker.using("k", work)), locker.using("k", work))],
    ["a semaphore", (locker) => locker.semaphore("s", { permits: 3 }).acquire({ permits: 2 })],
    ["whenFree", (locker) => locker.whenFree("k")],
    ["ready", (locker) => locker.ready()],
    ["computeOnce", (locker) => locker.computeOnce("k", { read: () => undefined, compute: () => 1 })],
    ["oncePer", (locker) => locker.oncePer("day", "k", work)],
    ["tryAcquire", (locker) => locker.tryAcquire("k")],
  ])("%s waits for the longer quarantine", { tags: ["slow"] }, async (_, call) => {
    const { here, locker } = await restarted();
    expect((await timed(here, call(locker))).tookMs).toBeGreaterThan(LONG_MS - 10_000);
  });

  test("a bounded call names the time left and the ttl", async () => {
    const { here, locker } = await restarted();
    const { value } = await timed(here, reasonOf(locker.acquire("k", { waitMs: WAIT_MS })));
    expect(String(value)).toMatch(/ \d{5,6} ms.* a ttl of 120000 ms/);
  });
});
