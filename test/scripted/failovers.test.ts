/** The production code through failovers in which the old primary keeps its clients and accepts their writes. */
import { describe, expect, test, vi } from "vitest";

import type { Lease } from "../../src/index.ts";
import { type Client, Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { SimServer } from "../../lab/sim/server.ts";
import { extent } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";
import { Traffic } from "./support/traffic.ts";

const { BY_ADDRESS, BY_SENTINEL } = SimReplicaSet;
const TTL_MS = 1_000;
const MOVE_MS = 3_000;
/** Of a new primary behind Sentinel. */
const QUARANTINE_MS = TTL_MS + 2_000;

async function site(name: string, seed: string | number = name) {
  const simulation = new Simulation({ seed, nodes: 3 });
  const set = new SimReplicaSet(simulation);
  const [a, b] = [simulation.server("n1"), simulation.server("n2")];
  const leases: Lease[] = [];
  const violations: string[] = [];
  const options = {
    mode: "single",
    restartGuard: "strict",
    ttlMs: TTL_MS,
    quarantineTtlMs: TTL_MS,
    addressMoveMs: MOVE_MS,
  } as const;
  const start = (process: string, more: SimLockerOptions = {}) =>
    simulation.start(process, { ...options, knows: [name], ...more });
  const judged = (lease: Lease): Lease => {
    if (leases.some((other) => other.isHeld()))
      violations.push(`S1: two holders at ${simulation.clock.now()} ms`);
    if (lease.fence <= (leases.at(-1)?.fence ?? 0))
      violations.push(`S2: no larger fence at ${simulation.clock.now()} ms`);
    leases.push(lease);
    return lease;
  };
  const acquire = ({ locker }: Client) =>
    locker.acquire("k", { waitMs: 60_000, autoExtend: true }).then(judged);
  const take = (client: Client) => simulation.run(acquire(client));
  /** Everything that names the primary names this server. */
  const nameAll = (server: SimServer, epoch: number): void => {
    set.addressed = server;
    for (const sentinel of set.sentinels) sentinel.switchTo(server, epoch);
  };
  const first = start("first");
  await simulation.run(first.locker.init());
  return { simulation, set, a, b, first, leases, violations, start, judged, acquire, take, nameAll };
}

function expectNone(violations: readonly string[]): void {
  expect(violations, violations[0]).toEqual([]);
}

function detailOf({ locker }: Client): string | undefined {
  return locker.nodes()[0]?.detail;
}

describe.each([BY_SENTINEL, BY_ADDRESS])("failover discovered by %s", (name) => {
  test("after a failover, the old primary's holder is stopped before the next holder starts, one quarantine later", async () => {
    const { simulation, b, first, violations, start, take, nameAll } = await site(name);
    const lease = await take(first);
    b.promote();
    nameAll(b, 1);
    const switchedAt = simulation.clock.now();
    await take(start("second"));
    expectNone(violations);
    expect(lease.signal.aborted).toBe(true);
    const pauseMs = QUARANTINE_MS + MOVE_MS;
    expect(simulation.clock.now() - switchedAt).toBeLessThan(pauseMs + 1_500);
  });

  test("a holder cut off from news of the failover stops when it can no longer confirm its primary", async () => {
    const { simulation, set, b, first, violations, start, take, nameAll } = await site(name);
    await take(first);
    await simulation.pass(1_500);
    for (const other of [b, ...set.sentinels]) simulation.network.cut("first", other.name);
    b.promote();
    nameAll(b, 1);
    await take(start("second", { addressMoveMs: 0 }));
    await simulation.pass(3_000);
    expectNone(violations);
    expect(detailOf(first)).toMatch(/^no mandate: (0 of 3 Sentinels name n1:6379|a new connection)/);
  });

  test(
    "a trust client that uses the new primary early doesn't shorten its quarantine for strict clients",
    { tags: ["slow"] },
    async () => {
      const { simulation, set, b, first, violations, start, take, nameAll } = await site(name);
      await take(first);
      b.promote();
      await simulation.run(start("tool", { restartGuard: "trust", knows: ["n2"] }).locker.ready());
      await simulation.pass(20_000);
      for (const other of [b, ...set.sentinels]) simulation.network.cut("first", other.name);
      nameAll(b, 1);
      await take(start("second"));
      expectNone(violations);
    },
  );

  test(
    "a client that learns of a failover late neither restarts the quarantine nor ends existing leases",
    { tags: ["slow"] },
    async () => {
      const { simulation, set, b, first, start, take, nameAll } = await site(name);
      await simulation.run((await take(first)).release());
      for (const { name: sentinel } of set.sentinels) simulation.network.cut("first", sentinel);
      await simulation.pass(10_000);
      b.promote();
      nameAll(b, 1);
      const lease = await take(start("second"));
      await simulation.pass(20_000);
      simulation.network.healAll();
      for (const { locker } of [first, start("third")])
        await simulation.run(locker.acquire(`${Math.floor(simulation.clock.now())}`, { waitMs: 2_000 }));
      await simulation.pass(2 * TTL_MS);
      expect(lease.isHeld()).toBe(true);
    },
  );

  test("confirming the primary adds no latency under steady use, and stops while the locker is idle", async () => {
    const { simulation, set, a, first } = await site(name);
    const executed = [a, ...set.sentinels].map((server) => vi.spyOn(server, "execute"));
    const questions = () =>
      executed
        .flatMap(({ mock }) => mock.calls)
        .filter(([command, [word]]) => command === "SENTINEL" || word === "server").length;
    await simulation.run(first.locker.using("k", () => {}));
    await simulation.pass(100);
    simulation.network.weather = { delayMsMin: 5, delayMsMax: 5, stormChance: 0, stormMs: 0 };
    for (const sentinel of set.sentinels)
      vi.spyOn(sentinel, "perform").mockImplementation(
        (execute) => void simulation.clock.at(simulation.clock.now() + 50, execute),
      );
    for (let turn = 0; turn < 20; turn++) {
      const began = simulation.clock.now();
      const lease = await simulation.run(first.locker.acquire("k"));
      expect(simulation.clock.now() - began).toBeCloseTo(10, 0);
      await simulation.run(lease.release());
      await simulation.pass(700);
    }
    // It stays in use for 10 s, and has a last check-up within 5 s more.
    await simulation.pass(20_000);
    const before = questions();
    await simulation.pass(60_000);
    expect([before > 0, questions()]).toEqual([true, before]);
  });

  const seeds = Array.from({ length: extent(10, 100) }, (_, index) => `${SEED}.${index}`);
  test.each(seeds)(
    "stays exclusive with increasing fences under random failovers, partitions and pauses, seed %s",
    { tags: "slow" },
    async (seed) => {
      const { simulation, set, leases, violations, start, acquire, take } = await site(name, seed);
      const { network, servers } = simulation;
      const prng = simulation.prng.fork("faults");
      const clients = ["c1", "c2", "c3"].map((each) => start(each, { clockRate: prng.pick([1, 1, 0.92]) }));
      let isOver = false;
      for (const client of clients)
        void (async () => {
          while (!isOver) {
            const lease = await acquire(client).catch(() => undefined);
            await new Promise<void>((resolve) => client.process.after(prng.pick([5, 300, 20_000]), resolve));
            await lease?.release();
          }
        })();
      for (let epoch = 1; epoch <= 4; epoch++) {
        const old = set.addressed;
        const next = prng.pick(servers.filter((server) => server !== old));
        next.demote(old);
        await simulation.pass(prng.between(0, 8_000));
        for (const { process } of clients) {
          for (const { name: host } of prng.some([next, ...set.sentinels], 0.4))
            network.cut(process.name, host);
          if (prng.chance(0.2)) process.stop(prng.between(0, 8_000));
        }
        next.promote();
        set.addressed = next;
        for (const sentinel of set.sentinels) {
          await simulation.pass(prng.pick([0, 100, 5_000]));
          sentinel.switchTo(next, epoch);
        }
        await simulation.pass(prng.between(0, 10_000));
        network.healAll();
      }
      isOver = true;
      await simulation.pass(90_000);
      await take(start("last"));
      expectNone(violations);
      expect(leases.length).toBeGreaterThan(1);
    },
  );
});

describe("with Sentinels", () => {
  test("a request that left under a mandate and reaches the old primary after it gives no lease, while the holder goes on", async () => {
    const { simulation, set, a, b, start, take, nameAll } = await site(BY_SENTINEL);
    const times = { ttlMs: 6_000, quarantineTtlMs: 12_000, nodeTimeoutMs: 5_500, addressMoveMs: undefined };
    const options = { ...times, redlockClients: true };
    const lease = await take(start("holder", options));
    // It gives up on the Sentinels before its attempt times out, so that only the mandate decides.
    const rival = start("rival", { ...options, connectTimeoutMs: 100 }).locker;
    await simulation.pass(1_500);
    await simulation.run(rival.tryAcquire("k"));
    for (const { name } of [b, ...set.sentinels]) simulation.network.cut("rival", name);
    const requests = simulation.network.path("rival", a.name);
    requests.cut();
    const attempt = rival.attempt("k", { minValidityMs: 100 });
    b.demote(a);
    b.promote();
    nameAll(b, 1);
    const inspector = simulation.start("inspector", {
      mode: "single",
      knows: [a.name],
      readOnly: true,
    }).locker;
    while ((await simulation.run(inspector.inspect("k"))).nodes[0]?.holder !== undefined)
      await simulation.pass(10);
    const traffic = new Traffic([a]);
    requests.heal();
    const { outcome } = await simulation.run(attempt);
    expect(traffic.of("rival")).not.toEqual([]);
    expect(lease.isHeld()).toBe(true);
    expect(outcome, "S1: two holders").not.toBe("acquired");
  });

  test("grants no lock if only a minority of Sentinels names the primary, even one that knows no peers", async () => {
    const { simulation, set, b, violations, start, take, judged } = await site(BY_SENTINEL);
    const [stale, ...rest] = set.sentinels;
    Object.assign(stale ?? {}, { others: 0 });
    b.promote();
    for (const sentinel of rest) {
      sentinel.switchTo(b, 1);
      simulation.network.cut("cut off", sentinel.name);
    }
    await take(start("second"));
    const error = await simulation.run(
      start("cut off")
        .locker.acquire("k", { waitMs: 9_000 })
        .then(judged)
        .catch((thrown: unknown) => thrown),
    );
    expectNone(violations);
    expect(String(error)).toContain("1 of 3 Sentinels name n1:6379 as the primary, and 2 must");
  });

  test("quarantines a former primary that Sentinels name again, despite its earlier init", async () => {
    const { simulation, set, a, b, first, violations, start, take, nameAll } = await site(BY_SENTINEL);
    first.crash();
    b.promote();
    nameAll(b, 1);
    await take(start("second"));
    for (const { name } of set.sentinels) simulation.network.cut("second", name);
    nameAll(a, 2);
    await take(start("third"));
    expectNone(violations);
  });

  test("locking resumes once a majority of Sentinels is back", async () => {
    const { simulation, set, first, take } = await site(BY_SENTINEL);
    const dead = set.sentinels.slice(1);
    for (const sentinel of dead) sentinel.kill();
    await simulation.pass(3_000);
    await expect(simulation.run(first.locker.acquire("k", { waitMs: 3_000 }))).rejects.toThrow(
      /1 of 3 Sentinels name/,
    );
    dead[0]?.start("everything");
    const startedAt = simulation.clock.now();
    await take(first);
    expect(simulation.clock.now() - startedAt).toBeLessThan(1_500);
  });

  test("with restartGuard trust, an idle client switches primary at the first Sentinel announcement", async () => {
    const { simulation, set, b, start } = await site(BY_SENTINEL);
    const { locker } = start("trusting", { restartGuard: "trust" });
    await simulation.pass(1_000);
    b.promote();
    set.sentinels[0]?.switchTo(b, 1);
    await simulation.pass(100);
    expect(locker.nodes()).toMatchObject([{ address: "n2:6379", state: "admitted" }]);
  });
});

describe("behind an address", () => {
  test("known limit: an address that returns to a primary that was never demoted gives a new process a second lease", async () => {
    const { simulation, set, a, b, first, violations, start, take } = await site(BY_ADDRESS);
    first.crash();
    b.promote();
    set.addressed = b;
    await take(start("second"));
    simulation.network.cut("second", a.name);
    set.addressed = a;
    await take(start("third"));
    expect(violations).toContainEqual(expect.stringContaining("two holders"));
  });
});
