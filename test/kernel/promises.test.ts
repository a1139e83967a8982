/** What the rules promise beyond the contract of every mode, on virtual time. */
import { describe, expect, test } from "vitest";

import { reasonOf } from "../scripted/support/sim-world.ts";
import { KEY, Site } from "../scripted/support/site.ts";

const HOUR_MS = 3_600_000;

describe.each([
  { mode: "single", size: 1 },
  { mode: "quorum", size: 3 },
] as const)("in $mode mode", ({ mode, size }) => {
  async function start(options = {}) {
    const site = new Site(size, { mode, ...options });
    const [alice, bob] = [await site.open("alice"), site.start("bob")];
    await site.simulation.pass(2_000);
    return { site, simulation: site.simulation, alice, bob };
  }

  test("T5: deleting the plain key frees nothing, and the next extension puts it back", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await site.take(alice);
    for (const server of site.servers) server.evict(KEY);
    expect(await simulation.run(bob.locker.attempt(KEY))).toMatchObject({
      outcome: "held",
      holder: lease.holder,
    });
    await simulation.run(lease.extend());
    await simulation.pass(10);
    expect(site.servers.map((server) => server.get(KEY))).toEqual(site.servers.map(() => lease.holder));
    expect(bob.locker.nodes().map(({ state }) => state)).toEqual(site.servers.map(() => "admitted"));
  });

  test(
    "W4: 200 waiters get their keys within 1.5 times 700 ms, although every notice is lost",
    { tags: ["slow"] },
    async () => {
      const { site, simulation, alice, bob } = await start();
      const keys = Array.from({ length: 200 }, (_, index) => `k${index}`);
      const held = await simulation.run(Promise.all(keys.map((key) => alice.locker.acquire(key))));
      const served = Promise.all(keys.map((key) => bob.locker.acquire(key)));
      await simulation.pass(2_000);
      for (const server of site.servers)
        server.noticeWeather = { lossChance: 1, doublingChance: 0, delayMsMax: 0 };
      await simulation.run(Promise.all(held.map((lease) => lease.release())));
      const releasedAt = simulation.clock.now();
      await simulation.run(served);
      expect(simulation.clock.now() - releasedAt).toBeLessThan(1.5 * 700 + 10);
    },
  );

  test("T1: a server that evicts every key has lost its data, and says why", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await site.take(alice);
    await simulation.run(bob.locker.using("other", () => {}));
    site.cut("alice", ...site.servers);
    for (const server of site.servers) {
      server.mayEvict = true;
      while (server.stores(lease.holder)) server.evict();
    }
    void site.ask(bob);
    await site.watch(1_000);
    expect(bob.locker.nodes()[0]).toMatchObject({ state: "quarantined", quarantine: { cause: "eviction" } });
    await site.watch(11_000);
    site.expectOneHolderAtATime();
  });

  test("C1: lockers with different TTLs have one holder through a data loss", async () => {
    const { site, alice } = await start({ ttlMs: 60_000 });
    await site.take(alice);
    site.cut("alice", ...site.servers);
    for (const server of site.servers) server.flush();
    void site.ask(site.start("carol", { ttlMs: 1_000 }));
    await site.watch(12_000);
    site.expectOneHolderAtATime();
  });

  test("T1: a restart from a disk without the lock gives no second holder", async () => {
    const { site, simulation, alice, bob } = await start();
    await simulation.run(bob.locker.using("other", () => {}));
    for (const server of site.servers) server.takeSnapshot();
    await site.take(alice);
    site.cut("alice", ...site.servers);
    for (const server of site.servers) {
      server.kill();
      server.start("old-snapshot");
    }
    void site.ask(bob);
    await site.watch(12_000);
    site.expectOneHolderAtATime();
  });

  test("after SCRIPT FLUSH, an extension doesn't run behind the end of its lease", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await simulation.run(alice.locker.acquire(KEY, { holdAtLeastMs: 1_000 }));
    for (const server of site.servers) server.forgetScripts();
    const replies = site.servers.map(({ name }) => simulation.network.path(name, "alice"));
    for (const path of replies) path.delayMs = 100;
    const extending = lease.extend(9_000);
    await simulation.pass(10);
    // The servers know the script again when the release arrives.
    await simulation.run(bob.locker.using("other", () => {}));
    await simulation.run(Promise.all([extending, lease.release()]));
    await simulation.pass(1_100);
    expect(await simulation.run(bob.locker.attempt(KEY))).toMatchObject({ outcome: "acquired" });
  });

  test("an extension that no quorum has confirmed rejects, also if a release follows at once", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await site.take(alice);
    site.cut("alice", ...site.servers);
    const [unconfirmed] = await simulation.run(Promise.all([reasonOf(lease.extend()), lease.release()]));
    expect(unconfirmed).toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
    const other = await simulation.run(bob.locker.acquire("other"));
    await simulation.run(site.start("tool").locker.forceRelease("other"));
    const extending = reasonOf(other.extend());
    await simulation.run(other.release());
    expect(await simulation.run(extending)).toMatchObject({ code: "LEASE_LOST" });
  });

  test("T3: an extension keeps a rival out", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await site.take(alice, { ttlMs: 1_000 });
    await simulation.run(lease.extend(3_000));
    void site.ask(bob);
    await site.watch(4_000);
    site.expectOneHolderAtATime();
  });

  test("C6: a valid lease ends after a forced release and another holder", async () => {
    const { site, simulation, alice, bob } = await start();
    const lease = await site.take(alice);
    await simulation.pass(500);
    await simulation.run(bob.locker.forceRelease(KEY));
    await simulation.run(bob.locker.using(KEY, () => {}));
    await simulation.pass(10);
    await simulation.run(lease.extend().catch(() => {}));
    expect(lease.isHeld(), "S8: it goes on").toBe(false);
  });

  test("C12: an extension that meets a new replication ID is repeated, also with a node timeout", async () => {
    const { site, simulation, alice } = await start({ nodeTimeoutMs: 100 });
    const lease = await site.take(alice);
    await simulation.pass(500);
    for (const server of site.servers) server.renewReplicationId();
    await simulation.run(lease.extend());
    expect(lease.remainingMs()).toBeGreaterThan(9_000);
  });

  test("T6: a late request gives no entry back to an adopter that has had a successor", async () => {
    const { site, simulation, alice, bob } = await start();
    const token = await simulation.run((await site.take(bob, { ttlMs: 60_000 })).detach());
    // Its deadline then lets the request run.
    alice.process.stepWall(5_000);
    const paths = site.servers.map(({ name }) => simulation.network.path("alice", name));
    const began = simulation.clock.now();
    for (const path of paths) path.delayMs = 14_000;
    const adopting = alice.locker.adopt(token);
    await simulation.pass(1);
    for (const path of paths) path.delayMs = 0;
    const first = await simulation.run(adopting);
    alice.process.stop(began + 15_000 - simulation.clock.now());
    await simulation.pass(10_100);
    await simulation.run(bob.locker.adopt(token, { ttlMs: 1_000 }));
    await site.until(began + 16_000);
    expect(first.isHeld(), "S8: it goes on").toBe(false);
  });

  test("an adoption that a jump of the servers has made late is repeated", async () => {
    const { site, simulation, alice, bob } = await start();
    const token = await simulation.run((await site.take(alice, { ttlMs: 60_000 })).detach());
    await simulation.pass(500);
    for (const server of site.servers) server.stepClock(15_000);
    expect((await simulation.run(bob.locker.adopt(token))).isHeld()).toBe(true);
  });

  test("an adoption after a data loss names that", async () => {
    const { site, simulation, alice, bob } = await start();
    const token = await simulation.run((await site.take(alice)).detach());
    for (const server of site.servers) server.flush();
    await expect(simulation.run(bob.locker.adopt(token))).rejects.toThrow("restarted or lost its data");
  });

  test("C14: with redlockClients, another library's lock that was evicted gets no second holder", async () => {
    const { site, simulation, bob } = await start({ redlockClients: true });
    for (const server of site.servers)
      Object.assign(server, { mayEvict: true, evictionPolicy: "volatile-random" });
    await simulation.pass(6_000);
    for (const server of site.servers) {
      server.setIfAbsent(KEY, "theirs", 9_000);
      server.evict();
    }
    const evictedAt = simulation.clock.now();
    await site.take(bob);
    expect(simulation.clock.now() - evictedAt, "S1: two holders").toBeGreaterThan(9_000);
  });

  test("T6: two adoptions of one token give one holder", async () => {
    const { site, simulation, alice, bob } = await start();
    const token = await simulation.run((await site.take(alice)).detach());
    const adopted = await simulation.run(bob.locker.adopt(token));
    const second = await simulation.run(alice.locker.adopt(token).catch(() => undefined));
    expect([adopted.isHeld(), second?.isHeld()], "S1: two holders").toEqual([true, undefined]);
  });

  test("T6: a second adoption is refused while the first can be valid, and the error says so", async () => {
    const { site, simulation, alice, bob } = await start();
    const token = await simulation.run((await site.take(alice)).detach());
    const adopted = await simulation.run(bob.locker.adopt(token));
    expect(await simulation.run(reasonOf(alice.locker.adopt(token)))).toMatchObject({
      code: "LEASE_LOST",
      message: expect.stringContaining("another process has adopted"),
    });
    await simulation.run(adopted.extend());
  });

  test("C11: of two clients that take another library's lock over, the one that fails releases nothing", async () => {
    const { site, simulation, alice, bob } = await start();
    for (const server of site.servers) server.setIfAbsent(KEY, "theirs", 60_000);
    const token = { keys: [KEY], holder: "theirs", fence: 0, proposal: 0, ttlMs: 10_000 };
    const adoptions = await simulation.run(
      Promise.allSettled([alice, bob].map(({ locker }) => locker.adopt(token))),
    );
    expect(adoptions.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
    await simulation.pass(100);
    expect(await simulation.run(site.start("carol").locker.attempt(KEY))).toMatchObject({ outcome: "held" });
  });

  test("a lease is extended although each round trip takes longer than the node timeout", async () => {
    const { site, simulation, alice } = await start();
    const lease = await site.take(alice, { autoExtend: true });
    for (const { name } of site.servers) simulation.network.path(name, "alice").delayMs = 400;
    await simulation.pass(60_000);
    expect(lease.isHeld()).toBe(true);
  });

  test("once quarantines have followed each other for longer than a default wait, a call waits for only one", async () => {
    const { site, simulation, bob } = await start();
    await simulation.run(bob.locker.using("other", () => {}));
    let next: { cancel(): void } | undefined;
    const flush = () => {
      for (const server of site.servers) server.flush();
      next = simulation.clock.at(simulation.clock.now() + 3_000, flush);
    };
    flush();
    await simulation.run(reasonOf(bob.locker.acquire(KEY)), 120_000);
    const askedAt = simulation.clock.now();
    expect(await simulation.run(reasonOf(bob.locker.acquire(KEY)))).toMatchObject({
      code: "QUORUM_UNREACHABLE",
    });
    expect(simulation.clock.now() - askedAt).toBeLessThan(3_600);
    next?.cancel();
    await simulation.pass(1_000);
    expect(await simulation.run(bob.locker.using(KEY, () => "held"))).toBe("held");
  });

  test("after all clocks step back, fences go on rising, and only a quorum's locks wait", async () => {
    const { site, simulation, alice, bob } = await start();
    const fenceOf = (key: string) =>
      simulation.run(bob.locker.using(key, { waitMs: 20_000 }, ({ fence }) => fence));
    const before = await simulation.run(alice.locker.using(KEY, ({ fence }) => fence));
    for (const server of site.servers) server.stepClock(-5_000);
    const askedAt = simulation.clock.now();
    expect(await fenceOf("other")).toBeGreaterThan(before);
    expect(simulation.clock.now() - askedAt > 4_000).toBe(mode === "quorum");
  });
});

test.each([
  [0, HOUR_MS],
  [60_000, HOUR_MS],
  [60_000, 10_000],
])(
  "C8: a client that has been connected for %i ms counts no grant that a jump of %i ms has made early",
  async (idleMs, jumpMs) => {
    const site = new Site(1, { mode: "single" });
    const [alice, bob] = [await site.open("alice"), await site.open("bob")];
    await site.simulation.pass(idleMs);
    await site.take(alice);
    site.servers[0].stepClock(jumpMs);
    void site.ask(bob);
    await site.watch(12_000);
    site.expectOneHolderAtATime();
  },
);

test("C2: a server whose clock has ended a lock early has no vote", async () => {
  const site = new Site(3, {});
  const [alice, bob] = [await site.open("alice"), await site.open("bob")];
  site.cut("alice", site.servers[2]);
  await site.take(alice, { ttlMs: 3_000 });
  site.servers[1].stepClock(4_000);
  void site.ask(bob);
  await site.watch(5_000);
  site.expectOneHolderAtATime();
});

test("T4: an expired lock raises a mark that is ahead", async () => {
  const site = new Site(1, { mode: "single" });
  const alice = await site.open("alice");
  await site.simulation.run(alice.locker.using(KEY, () => {}));
  site.servers[0].stepClock(-HOUR_MS);
  const { fence } = await site.take(alice, { ttlMs: 1_000 });
  expect((await site.take(site.start("bob"))).fence, "S2: a repeated fence").toBeGreaterThan(fence);
});

test.each([1.02, 1.08])(
  "C8: a quiet client whose clock runs at %f counts no grant that a jump has made early",
  async (clockRate) => {
    const site = new Site(1, { mode: "single" });
    const [alice, bob] = [await site.open("alice"), await site.open("bob", { clockRate })];
    await site.simulation.pass(250_000);
    await site.take(alice);
    site.servers[0].stepClock(HOUR_MS);
    void site.ask(bob);
    await site.watch(22_000);
    site.expectOneHolderAtATime();
  },
);

test("C8: a jump that a client's wall clock shares ends no quarantine", async () => {
  const site = new Site(1, { mode: "single" });
  const [alice, bob] = [await site.open("alice"), await site.open("bob")];
  await site.take(alice);
  site.cut("alice", ...site.servers);
  site.servers[0].flush();
  void site.ask(bob);
  await site.simulation.pass(100);
  site.servers[0].stepClock(15_000);
  bob.process.stepWall(15_000);
  await site.watch(12_000);
  site.expectOneHolderAtATime();
});

test("C8: a client sees a jump that its own wall clock shares", async () => {
  const site = new Site(1, { mode: "single" });
  const [alice, bob] = [await site.open("alice"), await site.open("bob")];
  await site.take(alice);
  site.servers[0].stepClock(15_000);
  bob.process.stepWall(15_000);
  void site.ask(bob);
  await site.watch(12_000);
  site.expectOneHolderAtATime();
});

test("C3: a lone server that has served its quarantine locks at once, although its clock is set back before the first lock", async () => {
  const { simulation, servers } = new Site(1, { mode: "single" });
  const { locker } = simulation.start("alice", { mode: "single" });
  await simulation.run(locker.ready());
  servers[0].stepClock(-HOUR_MS);
  expect(await simulation.run(locker.attempt(KEY, { waitMs: 100 }))).toMatchObject({ outcome: "acquired" });
});

test(
  "C9: a long lock of the facade lengthens no quarantine half an hour later, although shorter ones have followed",
  { tags: ["slow"] },
  async () => {
    const { simulation, servers } = new Site(3, {});
    const locker = simulation.startHost("alice").createLocker({}, { guardsAsRedlock: true });
    await simulation.run(locker.init());
    for (const ttlMs of [200_000, ...Array<number>(100).fill(20_000)]) {
      await simulation.run(locker.using(KEY, { ttlMs }, () => {}));
      await simulation.pass(18_000);
    }
    for (const server of servers) server.flush();
    const lostAt = simulation.clock.now();
    await simulation.run(locker.acquire(KEY, { waitMs: 900_000 }));
    expect(simulation.clock.now() - lostAt).toBeCloseTo(20_000, -3.5);
  },
);

test.each([9_500, HOUR_MS])(
  "C8: a jump of %i ms ends no quarantine that another client has dated",
  async (jumpMs) => {
    const site = new Site(1, { mode: "single" });
    const [alice, bob, carol] = [await site.open("alice"), await site.open("bob"), await site.open("carol")];
    await site.take(alice);
    site.cut("alice", ...site.servers);
    site.servers[0].flush();
    await site.simulation.run(carol.locker.attempt("other", { waitMs: 20 }));
    await site.simulation.pass(100);
    site.servers[0].stepClock(jumpMs);
    void site.ask(bob);
    await site.watch(12_000);
    site.expectOneHolderAtATime();
  },
);

test("T5: a reader is lost after another library has had its key, although a second reader has put the plain key back", async () => {
  const site = new Site(1, { mode: "single", redlockClients: true });
  const lease = await site.take(await site.open("alice"), { shared: true });
  site.servers[0].evict(KEY);
  await site.take(site.start("bob"), { shared: true });
  expect(await site.simulation.run(reasonOf(lease.extend()))).toMatchObject({ lossCause: "gone" });
});

test("a quorum locks although most of its servers are far away", async () => {
  const site = new Site(3, { nodeTimeoutMs: 1_000 });
  for (const [name, ms] of [
    ["n2", 110],
    ["n3", 120],
  ] as const)
    site.simulation.network.distanceMs.set(name, ms);
  expect((await site.take(await site.open("alice"))).isHeld()).toBe(true);
});

test("C13: locks return after the clocks were ahead, once a crashed holder is released by force and the fences are reset", async () => {
  const site = new Site(3, { mode: "quorum" });
  const { simulation } = site;
  for (const server of site.servers) server.stepClock(HOUR_MS);
  const alice = await site.open("alice");
  const { holder } = await site.take(alice);
  alice.crash();
  for (const server of site.servers) server.stepClock(-HOUR_MS);
  const { locker } = site.start("operator");
  expect(await simulation.run(locker.forceRelease({ key: KEY, holder }))).toBe(true);
  await simulation.run(locker.init({ resetFences: true, force: true }));
  expect(await simulation.run(locker.attempt(KEY))).toMatchObject({ outcome: "acquired" });
});
