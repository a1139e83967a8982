/**
 * The calls of one lease on three servers, in every order of replies. Two calls overlap, a server restarts empty before, during or
 * after their first round, and the last reply is prompt or later than the node timeout.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import type { Lease, LeaseLostError } from "../../src/index.ts";
import { permutationsOf } from "./support/permutations.ts";
import { client, type World, world } from "./support/sim-world.ts";

const TTL_MS = 10_000;

const CALLS = {
  extend: (lease: Lease) => lease.extend(),
  refresh: (lease: Lease) => lease.refresh(),
  downgrade: (lease: Lease) => lease.downgrade(),
  release: (lease: Lease) => lease.release(),
  detach: (lease: Lease) => lease.detach(),
};
type Name = keyof typeof CALLS;

const GOING_ON: Name[] = ["extend", "refresh", "downgrade"];
const PAIRS = GOING_ON.flatMap((first) =>
  Object.keys(CALLS).map((second) => [first, second as Name] as const),
);

/** By server, how long its replies take. */
const ORDERS = [6, 400].flatMap((lastMs) => permutationsOf([2, 4, lastMs]));
/** When n1 restarts: long before the calls, before their requests, and after each reply. */
const RESTARTS_MS = [-100, 0, 1, 3, 5, 7];

/** One lease for each pair of calls. */
async function start(repliesMs: readonly number[]) {
  const here = await world("a", { ttlMs: TTL_MS }, 3);
  const { simulation } = here;
  const { locker } = client(here, 0);
  await simulation.pass(200);
  const leases = await simulation.run(
    Promise.all(PAIRS.map((pair) => locker.acquire(pair.join("+"), { autoExtend: true }))),
  );
  await simulation.pass(10);
  const delayReplies = () => {
    for (const [index, { name }] of simulation.servers.entries()) {
      const path = simulation.network.path(name, "a");
      path.delayMs = repliesMs[index]!;
      simulation.clock.at(here.now() + 100, () => (path.delayMs = Math.min(path.delayMs, 6)));
    }
  };
  const callAll = () => {
    delayReplies();
    return Promise.all(
      leases.map((lease, index) => Promise.all(PAIRS[index]!.map((name) => outcomeOf(CALLS[name](lease))))),
    );
  };
  return { here, simulation, locker, leases, callAll };
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "done",
    (error: LeaseLostError) => error.lossCause ?? error.message,
  );
}

async function restartIn({ simulation }: World, ms: number): Promise<void> {
  const server = simulation.server("n1");
  simulation.clock.at(simulation.clock.now() + Math.max(0, ms), () => {
    server.resetConnections();
    server.kill();
    server.start("nothing");
  });
  await simulation.pass(Math.max(0, -ms));
}

describe.each(ORDERS)("with replies after %d, %d and %d ms", (...repliesMs) => {
  test.each(RESTARTS_MS)("a restart at %d ms loses no lease, and revives no released lock", async (ms) => {
    const { here, simulation, leases, callAll } = await start(repliesMs);
    await restartIn(here, ms);
    const outcomes = await simulation.run(callAll());
    await simulation.pass(2_000);
    for (const [index, [, second]] of PAIRS.entries()) {
      const { key, holder } = leases[index]!;
      const goesOn = GOING_ON.includes(second);
      const servers = simulation.servers.filter(
        (server) => server.get(key) !== undefined && server.stores(holder),
      ).length;
      expect({ key, outcomes: outcomes[index], isHeld: leases[index]!.isHeld(), servers }).toEqual({
        key,
        outcomes: [goesOn ? "done" : expect.stringMatching(/^(done|released)$/), "done"],
        isHeld: goesOn,
        servers: goesOn ? 3 : second === "release" ? 0 : expect.toBeOneOf([2, 3]),
      });
    }
  });

  test("every call settles if the locker closes during a restart", async () => {
    const { here, simulation, locker, callAll } = await start(repliesMs);
    await restartIn(here, 1);
    const outcomes = callAll();
    await simulation.pass(3);
    await simulation.run(locker.close({ withinMs: 0 }));
    for (const outcome of (await simulation.run(outcomes)).flat())
      expect(outcome).toMatch(/^(done|released|closed)$/);
  });

  test("a lease ends with the second reply that names another holder", async () => {
    const { here, simulation, leases, callAll } = await start(repliesMs);
    for (const server of simulation.servers.slice(0, 2))
      for (const { key, holder } of leases) {
        server.deleteIfEqual(key, holder);
        server.setIfAbsent(key, "another", TTL_MS);
      }
    const beganAt = here.now();
    let endedAt = NaN;
    leases[0]!.signal.addEventListener("abort", () => (endedAt = here.now()));
    const outcomes = await simulation.run(callAll());
    expect(new Set(outcomes.filter((_, index) => GOING_ON.includes(PAIRS[index]![1])).flat())).toEqual(
      new Set(["gone"]),
    );
    expect(endedAt - beganAt).toBeCloseTo(Math.max(...repliesMs.slice(0, 2)), 0);
  });
});
