/** Lockers of one process share their servers, and none of them slows down or disturbs another. */
import { afterEach, expect, test, vi } from "vitest";

import { type HoldfastEvent, type Locker, QuorumUnreachableError } from "../../src/index.ts";
import { SimAdapter } from "../../lab/sim/adapter.ts";
import type { SimLockerOptions } from "../../lab/sim/index.ts";
import { client, reasonOf, ROUND_TRIP_MS, timed, TTL_MS, world } from "./support/sim-world.ts";

afterEach(() => vi.restoreAllMocks());

/** One process on three servers. `first` opens the connections, `second` has the default options, and `remote` is another process. */
async function twoLockers(options: SimLockerOptions = {}) {
  const here = await world("remote", {}, 3);
  const { simulation } = here;
  const { mock } = vi.spyOn(SimAdapter.prototype, "open");
  const host = simulation.startHost("app");
  const add = (more: SimLockerOptions = {}) => host.createLocker({ ttlMs: TTL_MS, ...more });
  const events: HoldfastEvent[] = [];
  const first = add(options);
  const second = add({ observer: (event) => void events.push(event) });
  await simulation.pass(5_100);
  // Begins right after a check-up of both, so that none falls into a test.
  for (events.length = 0; events.length === 0;) await simulation.pass(10);
  await simulation.pass(10);
  events.length = 0;
  const connections = () => mock.calls.filter(([{ signal }]) => !signal.aborted).length;
  /** For one ttl, each lock of `second` takes two round trips, a held lease survives, and only its own calls are reported. */
  const expectUndisturbed = async () => {
    const held = await simulation.run(second.acquire("held", { autoExtend: true }));
    for (const end = here.now() + TTL_MS; here.now() < end; await simulation.pass(20))
      expect((await timed(here, lockOnce(second, "own"))).tookMs).toBeCloseTo(2 * ROUND_TRIP_MS);
    expect(held.signal.aborted).toBe(false);
    const subjects = events.map((event) => ("keys" in event ? event.keys.join() : event.type));
    expect(new Set(subjects)).toEqual(new Set(["held", "own"]));
  };
  const remote = client(here, 0).locker;
  return { here, simulation, host, add, first, second, remote, connections, expectUndisturbed };
}

async function lockOnce(locker: Locker, key: string): Promise<void> {
  await (await locker.acquire(key)).release();
}

test("20 lockers share one connection per server, add a second while they wait, and close both at the end", async () => {
  const { simulation, add, first, second, remote, connections } = await twoLockers();
  const more = Array.from({ length: 18 }, (_, index) => add({ ttlMs: TTL_MS - index, notify: index > 2 }));
  const lockers = [first, second, ...more];
  const lease = await simulation.run(remote.acquire("k"));
  expect(connections()).toBe(3);
  const turns = Promise.all(lockers.map((locker) => lockOnce(locker, "k")));
  await simulation.pass(200);
  expect(connections()).toBe(6);
  await simulation.run(Promise.all([lease.release(), turns]));
  await simulation.run(Promise.all([remote, ...lockers].map((locker) => locker.close())));
  await simulation.pass(5_000);
  expect([connections(), simulation.clock.pending]).toEqual([0, 0]);
});

test("after a server restart, each of 20 lockers quarantines it at once", async () => {
  const { simulation, host, add, first, second } = await twoLockers();
  const lockers = [first, second, ...Array.from({ length: 18 }, () => add())];
  await simulation.pass(100);
  simulation.server("n1").kill();
  simulation.server("n1").start("nothing");
  host.disconnect("n1");
  await simulation.pass(90);
  expect(lockers.map((locker) => locker.nodes()[0]?.state)).toEqual(lockers.map(() => "quarantined"));
});

test(
  "closing the locker that opened the connections, with 1,000 calls in flight, doesn't disturb the others",
  { tags: "slow" },
  async () => {
    const { simulation, host, first, second, expectUndisturbed } = await twoLockers();
    const keys = Array.from({ length: 1_000 }, (_, index) => `k${index}`);
    for (const key of keys) void reasonOf(lockOnce(first, key));
    await simulation.pass(0.1);
    const closed = first.close();
    await expectUndisturbed();
    await simulation.run(closed);
    for (const { name } of simulation.servers) host.disconnect(name);
    await simulation.run(lockOnce(second, "k0"));
  },
);

test("closing a waiting locker ends only its own subscription", async () => {
  const { here, simulation, first, second, remote } = await twoLockers();
  const subscriptions = () => simulation.servers.map((server) => server.subscriptions);
  const lease = await simulation.run(remote.acquire("k"));
  void reasonOf(first.acquire("k"));
  await simulation.pass(100);
  const waiting = second.acquire("k");
  await simulation.pass(100);
  expect(subscriptions()).toEqual([2, 2, 2]);
  await simulation.run(first.close());
  await simulation.pass(10);
  expect(subscriptions()).toEqual([1, 1, 1]);
  void lease.release();
  expect((await timed(here, waiting)).tookMs).toBeLessThan(3 * ROUND_TRIP_MS);
});

test("a closed locker is not notified when the shared connections break", async () => {
  const observer = vi.fn();
  const { simulation, host, first } = await twoLockers({ observer });
  await simulation.run(first.close());
  observer.mockClear();
  host.disconnect("n1");
  await simulation.pass(1_000);
  expect(observer).not.toHaveBeenCalled();
});

test.each<[string, () => unknown]>([
  ["throws", () => expect.unreachable()],
  ["never resolves", () => new Promise(() => {})],
])("an observer that %s doesn't affect other lockers", async (_, behave) => {
  vi.spyOn(process, "emitWarning").mockReturnValue();
  const observer = vi.fn(behave);
  const { first, expectUndisturbed } = await twoLockers({ observer });
  void first.acquire("k", { autoExtend: true });
  await expectUndisturbed();
  expect(observer).toHaveBeenCalledWith(expect.objectContaining({ type: "extended" }));
});

test("an observer that blocks the process for 1.2 s does not make the shared servers look dead", async () => {
  const observer = vi.fn();
  const { simulation, host, first, second, expectUndisturbed } = await twoLockers({ observer });
  const acquired = first.acquire("k");
  await simulation.pass(0.1);
  observer.mockImplementationOnce(() => host.process.stop(1_200));
  await simulation.run(Promise.all([acquired, lockOnce(second, "own")]));
  expect(simulation.clock.now()).toBeGreaterThan(1_200);
  await expectUndisturbed();
});

test("a locker with waitReplicas uses its own connections, and its failures don't affect other lockers", async () => {
  const { simulation, first, connections, expectUndisturbed } = await twoLockers({ waitReplicas: 1 });
  expect(connections()).toBe(6);
  const failure = reasonOf(first.acquire("k", { waitMs: TTL_MS }));
  await expectUndisturbed();
  expect(await simulation.run(failure)).toBeInstanceOf(QuorumUnreachableError);
});

test("a locker with another keyPrefix shares the connections, but not the keys", async () => {
  const { simulation, first, connections, expectUndisturbed } = await twoLockers({ keyPrefix: "app:" });
  const { holder } = await simulation.run(first.acquire("own", { autoExtend: true }));
  await expectUndisturbed();
  expect([connections(), simulation.server("n1").get("app:own")]).toEqual([3, holder]);
});

test("creating and closing lockers doesn't disturb another locker on the same connections", async () => {
  const { simulation, host, add, connections, expectUndisturbed } = await twoLockers();
  const visits = Array.from({ length: 20 }, async (_, index) => {
    await host.process.sleep(90 * index);
    const locker = add();
    await lockOnce(locker, "k");
    await locker.close();
  });
  await expectUndisturbed();
  await simulation.run(Promise.all(visits));
  expect(connections()).toBe(3);
});

test("a locker whose keyPrefix the ACL forbids fails without affecting other lockers", async () => {
  const { simulation, first, expectUndisturbed } = await twoLockers({ keyPrefix: "app:" });
  for (const server of simulation.servers) {
    const execute = server.execute.bind(server);
    server.execute = (command, args) =>
      args.includes("app:k") ? { error: "NOPERM No permissions to access a key" } : execute(command, args);
  }
  const failure = reasonOf(first.acquire("k", { waitMs: TTL_MS }));
  await expectUndisturbed();
  expect(String(await simulation.run(failure))).toContain("NOPERM");
});

test(
  "a quorum locker with slow nodes doesn't delay another locker on the server they share",
  { tags: "slow" },
  async () => {
    const { here, simulation, first, add } = await twoLockers();
    const single = add({ mode: "single", knows: ["n1"], keyPrefix: "single:" });
    await simulation.run(single.ready());
    for (const name of ["n2", "n3"]) simulation.network.distanceMs.set(name, 150);
    for (let index = 0; index < 100; index++) void reasonOf(lockOnce(first, `k${index}`));
    for (let turn = 0; turn < 30; turn++) {
      await simulation.pass(100);
      expect((await timed(here, lockOnce(single, "own"))).tookMs).toBeCloseTo(2 * ROUND_TRIP_MS);
    }
  },
);
