/** The checkers find faults of the servers and of a library by what an observer sees, with no knowledge of any script. */
import { expect, test } from "vitest";

import { check, type Property } from "../../../../lab/history/checkers.ts";
import { eventsOf } from "../../../../lab/history/history.ts";
import { Simulation } from "../../../../lab/sim/index.ts";
import { optionsOfClient } from "../../../../lab/sim/plan.ts";
import { LockerRecorder, Recorder } from "../../../../lab/sim/recorder.ts";
import { planOf } from "../../../../lab/sim/swarm.ts";

const TTL_MS = 2_000;

/** Alice's locker on three servers, and a judge of her history. */
async function recorded() {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const recorder = new Recorder(simulation);
  const fixed = {
    nodes: 3,
    shards: 1,
    ttlMs: TTL_MS,
    maxTtlMs: TTL_MS,
    quarantineTtlMs: [TTL_MS],
    isStrict: true,
    broken: [],
  };
  const plan = planOf("1", [], fixed);
  const { process, createLocker } = simulation.startHost("alice");
  const locker = createLocker({ ...optionsOfClient(plan, 0, 0), observer: (event) => log.observe(event) });
  const log = new LockerRecorder(
    { name: "alice", process, locker, keyPrefix: "" },
    { plan, simulation, recorder },
  );
  await simulation.run(locker.init());
  await simulation.pass(100);
  const take = async () => {
    const op = log.acquiring(["k"]);
    const lease = await simulation.run(locker.acquire("k", { autoExtend: false }));
    log.acquired(op, lease, 0);
    await simulation.pass(10);
    return { op, lease };
  };
  const broken = (...properties: Property[]) => [
    ...new Set(check(recorder.history(), properties).map(({ property }) => property)),
  ];
  return { simulation, servers: simulation.servers, recorder, locker, log, take, broken };
}

test("a lease that is extended and then expires breaks nothing, although a rival asks for its key", async () => {
  const { simulation, recorder, take, broken } = await recorded();
  await simulation.run((await take()).lease.extend());
  await simulation.pass(2 * TTL_MS);
  expect(eventsOf(recorder.history(), "open-nodes")).toMatchObject([{ open: 0 }]);
  expect(broken("S5", "S6", "S7", "S8", "S9", "S10")).toEqual([]);
});

test("S5: the locks end before the lease, since all clocks step ahead", async () => {
  const { simulation, servers, take, broken } = await recorded();
  await take();
  // A young lock is sent once more (C4), which would mend it.
  await simulation.pass(TTL_MS / 4);
  for (const server of servers) server.stepClock(TTL_MS / 2);
  await simulation.pass(2 * TTL_MS);
  expect(broken("S5")).toEqual(["S5"]);
});

test("S6: a lease is recorded although no server wrote its holder during its call", async () => {
  const { simulation, locker, log, broken } = await recorded();
  const lease = await simulation.run(locker.acquire("k"));
  await simulation.pass(10);
  log.acquired(log.acquiring(["k"]), lease, 0);
  expect(broken("S6")).toEqual(["S6"]);
});

test("S7: a script deletes a lock that it doesn't name", async () => {
  const { simulation, take, broken } = await recorded();
  await take();
  simulation.server("n1").execute("EVAL", ["return redis.call('DEL', KEYS[1])", 1, "k"], "bob");
  expect(broken("S7")).toEqual(["S7"]);
});

test("S8: an extension is recorded although its servers had another value", async () => {
  const { simulation, servers, log, take, broken } = await recorded();
  const { op, lease } = await take();
  for (const server of servers) server.execute("SET", ["k", "another"]);
  const startedAt = simulation.clock.now();
  for (const server of servers)
    server.execute("EVAL", ["redis.call('SET', KEYS[1], ARGV[1])", 1, "k", lease.holder]);
  log.add({ type: "extended", op, startedAt, startedBy: startedAt, until: startedAt + TTL_MS });
  expect(broken("S8")).toEqual(["S8"]);
});

test.each([
  [3, []],
  [2, ["S8"]],
])(
  "S8: an extension puts the lock back on %i of three servers that lost their data",
  async (count, found) => {
    const { simulation, servers, log, take, broken } = await recorded();
    const { op, lease } = await take();
    const startedAt = simulation.clock.now();
    for (const server of servers) server.flush();
    for (const server of servers.slice(0, count))
      server.execute("EVAL", ["redis.call('SET', KEYS[1], ARGV[1])", 1, "k", lease.holder]);
    log.add({ type: "extended", op, startedAt, startedBy: startedAt, until: startedAt + TTL_MS });
    expect(broken("S8")).toEqual(found);
  },
);

test("S8: an extension puts the lock back on all servers, which have had a rival and lost no data", async () => {
  const { simulation, servers, locker, log, take, broken } = await recorded();
  const { op, lease } = await take();
  await simulation.pass(2 * TTL_MS);
  await simulation.run(locker.using("k", async () => {}));
  await simulation.pass(10);
  const startedAt = simulation.clock.now();
  for (const server of servers)
    server.execute("EVAL", ["redis.call('SET', KEYS[1], ARGV[1])", 1, "k", lease.holder]);
  log.add({ type: "extended", op, startedAt, startedBy: startedAt, until: startedAt + TTL_MS });
  expect(broken("S8")).toEqual(["S8"]);
});

test.each([
  ["its late acquire", false],
  ["a request that knows the fence", true],
])("S8: an extension counts a server that first got the lock from %s", async (_, isPutBack) => {
  const { simulation, log, take, broken } = await recorded();
  const [first, third] = [simulation.server("n1"), simulation.server("n3")];
  third.execute("SET", ["k", "another"]);
  const { op, lease } = await take();
  const startedAt = simulation.clock.now();
  await simulation.pass(1);
  const set = ["redis.call('SET', KEYS[1], ARGV[1])", 1, "k", lease.holder];
  third.execute("EVAL", isPutBack ? [...set, lease.fence] : set);
  for (const server of [first, third]) server.execute("EVAL", [...set, lease.fence]);
  log.add({ type: "extended", op, startedAt, startedBy: startedAt, until: startedAt + TTL_MS });
  expect(broken("S8")).toEqual(isPutBack ? ["S8"] : []);
});

test("S10: an extension needs a server in quarantine for its bare quorum", async () => {
  const { simulation, recorder, take, broken } = await recorded();
  const { lease } = await take();
  simulation.server("n3").kill();
  recorder.add({ type: "memory-lost", node: "n1", silentUntil: 10 * TTL_MS, mayExtend: true });
  await simulation.run(lease.extend());
  expect(broken("S10")).toEqual(["S10"]);
});

test("S10: a server that should be silent writes a new holder", async () => {
  const { recorder, take, broken } = await recorded();
  for (const node of ["n1", "n2"])
    recorder.add({ type: "memory-lost", node, silentUntil: 10 * TTL_MS, mayExtend: true });
  await take();
  expect(broken("S10")).toEqual(["S10"]);
});
