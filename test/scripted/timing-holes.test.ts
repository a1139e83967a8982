/**
 * Clocks, pauses and delays that are timed against a rule, played against the real Locker. None may give two holders.
 */
import { describe, expect, test } from "vitest";

import type { Lease } from "../../src/index.ts";
import type { Client } from "../../lab/sim/index.ts";
import { SimReplicaSet } from "../../lab/sim/replica-set.ts";
import type { SimServer } from "../../lab/sim/server.ts";
import { KEY, Site } from "./support/site.ts";

const DAY_MS = 86_400_000;
const TWO_SECONDS = { ttlMs: 2_000, quarantineTtlMs: 2_000 };

/** The server's next reply to TIME takes `ms` to reach the process. */
function delayTime({ simulation }: Site, server: SimServer, process: string, ms: number): void {
  const { clock, network } = simulation;
  const path = network.path(server.name, process);
  around(
    server,
    /^TIME/,
    () => path.cut(),
    () => clock.at(clock.now() + ms, () => path.heal()),
  );
}

/** Runs `before` and `after` around the first command that matches and succeeds, after `skipped` such commands. */
function around(
  server: SimServer,
  command: RegExp,
  before: () => void,
  after: () => void,
  skipped = 0,
): void {
  const execute = server.execute.bind(server);
  let left = skipped;
  server.execute = (...call) => {
    if (!command.test(call.slice(0, 2).flat().join(" "))) return execute(...call);
    if (left === 0) before();
    const reply = execute(...call);
    if (left === 0) after();
    if (!("error" in reply) && left-- === 0) server.execute = execute;
    return reply;
  };
}

function switchTo({ sentinels }: SimReplicaSet, server: SimServer, epoch: number): void {
  for (const sentinel of sentinels) sentinel.switchTo(server, epoch);
}

describe("failovers", () => {
  test("C6: the Sentinels switch there and back, and the holder's clock has been 50 ppm fast for a day", async () => {
    const site = new Site(2, { mode: "single", knows: ["sentinel"], ...TWO_SECONDS });
    const set = new SimReplicaSet(site.simulation);
    const [n1, n2] = site.servers;
    const alice = await site.open("alice", { clockRate: 1.00005 });
    await site.simulation.pass(DAY_MS);
    const lease = await site.take(alice);
    site.cut("alice", n2, ...set.sentinels);
    n2.promote();
    switchTo(set, n2, 1);
    void site.ask(site.start("bob"));
    await site.watch(3_050, lease);
    site.cut("bob", n1, ...set.sentinels);
    switchTo(set, n1, 2);
    n1.resetConnections();
    site.heal("alice", ...set.sentinels);
    await site.watch(6_000, lease);
    site.expectOneHolderAtATime();
  });

  test("T2, M2: the Sentinels return to a server that init had declared, and a rival's clock is set forward", async () => {
    const site = new Site(2, { mode: "single", knows: ["sentinel"], ...TWO_SECONDS });
    const set = new SimReplicaSet(site.simulation);
    const [n1, n2] = site.servers;
    (await site.open("tool")).crash();
    n2.promote();
    switchTo(set, n2, 1);
    const carol = site.start("carol");
    await site.simulation.pass(5_000);
    carol.crash(); // She would start a new incarnation on n1.
    const lease = await site.take(site.start("alice"));
    site.cut("alice", n1, ...set.sentinels);
    switchTo(set, n1, 2);
    const bob = site.start("bob");
    bob.locker.acquire("another key").catch(() => {});
    await site.watch(3_150, lease);
    bob.process.stepWall(950);
    void site.ask(bob);
    await site.watch(4_000);
    site.expectOneHolderAtATime();
  });

  test.each([1.01, 1.08])(
    "M2: an address takes 60 s to move, and the new primary's clock runs at %d",
    { tags: ["slow"] },
    async (rate) => {
      const site = new Site(2, { mode: "single", knows: ["address"], ...TWO_SECONDS, addressMoveMs: 60_000 });
      const set = new SimReplicaSet(site.simulation);
      const [, n2] = site.servers;
      const lease = await site.take(await site.open("alice"));
      // Later processes look the name up anew, and Alice has it cached.
      const { names } = site.simulation;
      const cached = names.get("address")!;
      names.set("address", (adapterTo, process) => ({
        ...cached(adapterTo, process),
        open: (terms) => adapterTo(n2).open(terms),
      }));
      await site.watch(700, lease);
      n2.promote();
      n2.setClockRate(rate);
      site.start("carol");
      await site.watch(59_990, lease);
      set.addressed = n2;
      site.cut("alice", n2);
      await site.watch(rate === 1.01 ? 3_400 : 0, lease);
      void site.ask(site.start("bob"));
      await site.watch(12_000, lease);
      site.expectOneHolderAtATime();
    },
  );

  test.each([1, 2, 3, 4])(
    "M2: in a quorum, a new primary's clock is 5 s behind during its script number %i",
    { tags: ["slow"] },
    async (number) => {
      const site = new Site(4, { knows: ["sentinel", "n3", "n4"], ttlMs: 10_000 });
      const set = new SimReplicaSet(site.simulation);
      const [, n2, n3, n4] = site.servers;
      for (const server of [n3, n4]) {
        server.start("nothing");
        Object.assign(server, { refuses: undefined, hasBacklog: false });
      }
      const alice = await site.open("alice");
      n2.promote();
      await site.simulation.run(
        site.start("tool", { mode: "single", restartGuard: "trust", knows: ["n2"] }).locker.ready(),
      );
      site.cut("alice", n2, n4);
      await site.simulation.pass(20_000);
      const lease = await site.take(alice);
      site.cut("alice", ...set.sentinels);
      switchTo(set, n2, 1);
      around(
        n2,
        /^EVAL/,
        () => n2.stepClock(-5_000),
        () => n2.setClockRight(),
        number - 1,
      );
      void site.ask(site.start("bob"));
      await site.watch(16_000, lease);
      site.expectOneHolderAtATime();
    },
  );
});

describe("a restarted node whose clock is 0.9 s behind", () => {
  /** Alice locks n1 and n2. n1 restarts with a wrong clock, and Carol may admit it. Bob then asks n1 and n3. */
  async function restart(site: Site, alice: Client, carol: Client): Promise<void> {
    const [n1, n2] = site.servers;
    await site.take(alice);
    site.cut("alice", n1);
    n1.resetConnections();
    n1.start("nothing");
    n1.stepClock(-900);
    await site.watch(150);
    carol.crash();
    n1.setClockRight();
    await site.watch(1_280);
    site.cut("bob", n2);
    void site.ask(site.start("bob"));
    await site.watch(4_000);
  }

  async function withoutN3(): Promise<[Site, Client]> {
    const site = new Site(3, { ...TWO_SECONDS });
    const alice = await site.open("alice");
    for (const process of ["alice", "carol"]) site.cut(process, site.servers[2]);
    return [site, alice];
  }

  test("C7: a right clock whose reply takes 1.8 s doesn't confirm it", async () => {
    const [site, alice] = await withoutN3();
    delayTime(site, site.servers[1], "carol", 1_800);
    const carol = site.start("carol");
    await site.simulation.pass(1_700);
    await restart(site, alice, carol);
    site.expectOneHolderAtATime();
  });

  test("C7: a clock that was as far behind 3 s ago doesn't confirm it, although a paused client has only just taken the reply", async () => {
    const [site, alice] = await withoutN3();
    const [, n2] = site.servers;
    const { clock, network } = site.simulation;
    await site.simulation.pass(2_000);
    n2.stepClock(-900);
    // Carol's first reply gives her a narrow sample, which the late one fits.
    const carol = site.start("carol");
    await site.simulation.pass(100);
    site.cut("alice", n2); // She would keep a sample of the wrong clock too.
    let pausedAt: number | undefined;
    const pause = () => {
      pausedAt = clock.now();
      carol.process.stop(3_000);
      // The rest of that reading arrives, and no later request.
      clock.at(pausedAt + 100, () => network.path("carol", "n2").cut());
      n2.setClockRight();
      site.heal("alice", n2);
    };
    around(n2, /^TIME/, () => {}, pause);
    while (pausedAt === undefined) await site.simulation.pass(10);
    await site.until(pausedAt + 2_980);
    await restart(site, alice, carol);
    site.expectOneHolderAtATime();
  });

  test("C7: a second clock that was as far behind just before the restart doesn't confirm it", async () => {
    const [site, alice] = await withoutN3();
    const [, n2] = site.servers;
    await site.simulation.pass(2_000);
    n2.stepClock(-900);
    const carol = site.start("carol");
    await site.simulation.pass(100);
    n2.setClockRight();
    site.cut("carol", n2);
    await restart(site, alice, carol);
    site.expectOneHolderAtATime();
  });
});

test("C3: a slow request and two clocks that are ahead 6 s apart don't cut a provisional quarantine short", async () => {
  const site = new Site(3, { ttlMs: 1_000, maxTtlMs: 3_000, quarantineTtlMs: 1_000 });
  const { clock, network } = site.simulation;
  const [n1, n2, n3] = site.servers;
  const alice = await site.open("alice");
  site.cut("alice", n3);
  await site.simulation.pass(3_000);
  site.cut("bob", n1, n2);
  const bob = site.start("bob");
  await site.until(6_000);
  // Bob keeps a sample from one check-up, during which n3 is ahead.
  let nextCheckAt: number | undefined;
  around(
    n3,
    /^TIME/,
    () => n3.stepClock(950),
    () => {
      nextCheckAt = clock.now() + 5_000;
      n3.setClockRight();
    },
  );
  while (nextCheckAt === undefined) await site.simulation.pass(10);
  await site.until(nextCheckAt - 1_350);
  await site.simulation.run(site.ask(alice, { ttlMs: 3_000 }));
  site.cut("alice", n1, n2);
  n1.resetConnections();
  n1.start("nothing");
  site.cut("carol", n2);
  const carol = site.start("carol"); // She admits n1.
  await site.simulation.pass(50);
  carol.crash();
  // His next request to n3 is slow enough to fit that sample. He then reads n1, while that is as far ahead.
  await site.until(nextCheckAt - 20);
  network.path("bob", "n3").cut();
  await site.until(nextCheckAt + 960);
  network.path("bob", "n3").heal();
  n1.stepClock(950);
  site.heal("bob", n1);
  await site.watch(20);
  n1.setClockRight();
  for (const server of [n1, n3]) server.resetConnections();
  void site.ask(bob);
  await site.watch(3_000);
  site.expectOneHolderAtATime();
});

test(
  "C3: with round trips of 1, 150 and 180 ms, restarted nodes are admitted and a lease goes on",
  { tags: ["slow"] },
  async () => {
    const site = new Site(3, { ttlMs: 10_000 });
    const { simulation } = site;
    for (const [name, tripMs] of Object.entries({ n1: 1, n2: 150, n3: 180 }))
      simulation.network.distanceMs.set(name, tripMs / 2);
    const { locker } = await site.open("alice");
    const lease = await simulation.run(locker.acquire(KEY, { autoExtend: true }));
    for (const server of site.servers) {
      server.resetConnections();
      server.start("nothing");
      await simulation.pass(13_000);
      expect(locker.nodes().map(({ state }) => state)).toEqual(["admitted", "admitted", "admitted"]);
      await simulation.pass(7_000);
    }
    expect(lease.isHeld()).toBe(true);
  },
);

describe("a node whose clock jumps ahead", () => {
  /** One wrong clock at a time misleads the τ of both clients. Bob gets n1's vote, and his request to n3 is delayed. Returns Alice's lease. */
  async function giveBobVote(site: Site, options: { shared?: boolean }): Promise<[Client, Lease]> {
    const [n1, n2, n3] = site.servers;
    const alice = await site.open("alice");
    const lease = await site.take(alice, options);
    await site.until(100);
    n1.takeSnapshot();
    // Each client keeps a reading of n3 from when it was ahead, so its median will follow n1.
    n3.stepClock(3_000);
    alice.disconnect("n3");
    await site.until(300);
    n3.setClockRight();
    site.cut("alice", n3);
    alice.disconnect("n3");
    await site.until(1_100);
    n3.stepClock(600);
    site.cut("bob", n2);
    const bob = site.start("bob");
    void bob.locker.ready();
    await site.until(1_200);
    n3.setClockRight();
    n1.stepClock(600);
    bob.disconnect("n1");
    await site.until(1_450);
    site.cut("bob", n3);
    void site.ask(bob);
    await site.until(1_460);
    return [alice, lease];
  }

  /** Alice's top-up replaces that vote. Afterwards, n1's clock is right again. */
  async function replaceVote(site: Site, options: { shared?: boolean }): Promise<[Client, Lease]> {
    const [n1] = site.servers;
    const [alice, lease] = await giveBobVote(site, options);
    n1.stepClock(2_400);
    await extendTwice(site, lease);
    n1.setClockRight();
    return [alice, lease];
  }

  async function extendTwice({ simulation }: Site, lease: Lease): Promise<void> {
    for (let round = 1; round <= 2; round++) {
      await simulation.run(lease.extend().catch(() => {}));
      await simulation.pass(5);
    }
  }

  async function letBobWin(site: Site): Promise<void> {
    await site.until(2_050);
    site.heal("bob", site.servers[2]);
    await site.watch(4_000);
  }

  test.each([
    ["writer", {}],
    ["reader", { shared: true }],
  ])("a %s's top-up there replaces a rival's vote", async (_, options) => {
    const site = new Site(3, { ...TWO_SECONDS, nodeTimeoutMs: 1_000 });
    const [, lease] = await replaceVote(site, options);
    await extendTwice(site, lease);
    await letBobWin(site);
    site.expectOneHolderAtATime();
  });

  test("C6: it restarts from a disk without a rival's vote, and the holder reaches only a majority", async () => {
    const site = new Site(3, { ...TWO_SECONDS, nodeTimeoutMs: 1_000 });
    const [n1] = site.servers;
    const [alice, lease] = await giveBobVote(site, {});
    n1.setClockRight();
    n1.resetConnections();
    n1.start("old-snapshot");
    await site.until(1_520);
    expect([alice.locker.nodes()[0]?.state, n1.get(KEY)]).toEqual(["quarantined", lease.holder]);
    await extendTwice(site, lease);
    await letBobWin(site);
    site.expectOneHolderAtATime();
  });

  test("T6: another process adopts the lock after such a top-up", async () => {
    const site = new Site(3, { ...TWO_SECONDS, nodeTimeoutMs: 1_000 });
    const [, lease] = await replaceVote(site, {});
    const token = await site.simulation.run(lease.detach());
    site.cut("carol", site.servers[2]);
    site
      .start("carol")
      .locker.adopt(token, { autoExtend: false })
      .then(
        (adopted) => site.leases.splice(0, 1, adopted),
        () => {},
      );
    await letBobWin(site);
    site.expectOneHolderAtATime();
  });

  test("it reserves a key for a writer while a reader only seems to have ended", async () => {
    const site = new Site(3, { ttlMs: 10_000 });
    const [n1, n2, n3] = site.servers;
    const carol = await site.open("carol");
    site.cut("alice", n3);
    await site.take(site.start("alice"), { shared: true });
    const reading = await site.simulation.run(carol.locker.acquire(KEY, { shared: true, autoExtend: false }));
    site.cut("bob", n2);
    void site.ask(site.start("bob"));
    await site.watch(500);
    around(
      n1,
      /^EVAL.*carol/s,
      () => n1.stepClock(10_000),
      () => n1.setClockRight(),
    );
    void reading.release();
    await site.watch(15_000);
    site.expectOneHolderAtATime();
  });
});
