/** Minimal reproductions of failures found on real servers. Each failed before the rule that it names was changed. */
import { describe, expect, it, vi } from "vitest";

import type { Lease } from "../../src/index.ts";
import { type Client, Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { CALM } from "../../lab/sim/network.ts";
import { extent } from "../harness/extent.ts";
import { endLock } from "./support/sim-world.ts";
import { Traffic } from "./support/traffic.ts";

const TTL_MS = 2_000;
const HOUR_MS = 3_600_000;
/** The options of holdfast/redlock in quorum mode. */
const FACADE: SimLockerOptions = {
  ttlMs: 10_000,
  maxTtlMs: 365 * 86_400_000,
  quarantineTtlMs: 60_000,
  clockWindowMs: 0,
  restartGuard: "strict",
};

interface Here {
  readonly simulation: Simulation;
  readonly a: Client;
  readonly b: Client;
}

/** Servers that were declared new, and two clients that are ready. */
async function fleet(seed: string, nodes = 3, options: SimLockerOptions = {}): Promise<Here> {
  const simulation = new Simulation({ seed, nodes });
  const [a, b] = ["a", "b"].map((name) => simulation.start(name, { ttlMs: TTL_MS, ...options })) as [
    Client,
    Client,
  ];
  await simulation.run(a.locker.init());
  await simulation.run(Promise.all([a.locker.ready(), b.locker.ready()]));
  return { simulation, a, b };
}

function server({ simulation }: Here, name: string) {
  return simulation.server(name);
}

async function outcomeOf(acquiring: Promise<Lease>): Promise<Lease | string> {
  return acquiring.catch((error: unknown) => (error as { code?: string }).code ?? String(error));
}

/** The key must not be granted while `held` is valid. */
async function expectExclusion(here: Here, held: Lease, acquiring: Promise<Lease>): Promise<void> {
  const got = await here.simulation.run(outcomeOf(acquiring));
  if (typeof got === "string") return;
  const leftMs = held.remainingMs();
  expect(leftMs, `${got.owner} was granted while ${held.owner} had ${leftMs} ms left`).toBe(0);
}

describe("one server gets one vote", () => {
  /** This locker is already past its initial check for duplicate servers. */
  async function open({ simulation }: Here, { locker }: Client): Promise<void> {
    await simulation.run((await simulation.run(locker.acquire("warm"))).release());
  }

  it("a server doesn't vote twice if another node's address later points to it", async () => {
    const here = await fleet("twin");
    await open(here, here.a);
    here.a.redirect("n2", "n1");
    await here.simulation.pass(500);
    for (const name of ["n2", "n3"]) server(here, name).pause();
    const got = await here.simulation.run(outcomeOf(here.a.locker.acquire("k", { waitMs: 1_500 })));
    expect(got).toBeTypeOf("string");
  });

  it("a server doesn't vote twice through an address that was unreachable at startup", async () => {
    const here = await fleet("twin, down at first");
    server(here, "n2").kill();
    const c = here.simulation.start("c", { ttlMs: TTL_MS });
    await open(here, c);
    c.redirect("n2", "n1");
    await here.simulation.pass(2_000);
    server(here, "n3").pause();
    const got = await here.simulation.run(outcomeOf(c.locker.acquire("k", { waitMs: 1_500 })));
    expect(got).toBeTypeOf("string");
  });

  it("stays exclusive when one client reaches a server under two addresses", async () => {
    const here = await fleet("twin, two holders");
    const { simulation, a, b } = here;
    await open(here, a);
    a.redirect("n2", "n1");
    await simulation.pass(500);
    server(here, "n1").pause();
    const held = await simulation.run(b.locker.acquire("k", { autoExtend: false }));
    await simulation.pass(100);
    server(here, "n1").resume();
    await simulation.pass(100);
    await expectExclusion(here, held, a.locker.acquire("k", { waitMs: 1_000 }));
  });
});

describe("T2: no client shortens another client's quarantine", () => {
  /** a holds n1 and n2. n1 restarts empty, and at first only other clients can reach it. */
  async function emptied(seed: string): Promise<Here & { held: Lease }> {
    const here = await fleet(seed, 3, { ttlMs: 10_000 });
    const { simulation, a, b } = here;
    server(here, "n3").pause();
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    await simulation.pass(400);
    server(here, "n3").resume();
    await simulation.pass(100);
    for (const { process } of [a, b]) simulation.network.cut(process.name, "n1");
    server(here, "n1").kill();
    server(here, "n1").start("nothing");
    return { ...here, held };
  }

  async function expectGuarded(here: Here & { held: Lease }): Promise<void> {
    here.simulation.network.healAll();
    await here.simulation.pass(500);
    await expectExclusion(here, here.held, here.b.locker.acquire("k", { waitMs: 1_000 }));
  }

  it("a single-mode client with default options doesn't shorten a quorum client's quarantine", async () => {
    const here = await emptied("single, trust");
    const cron = here.simulation.start("cron", { mode: "single", knows: ["n1"] });
    await here.simulation.run(cron.locker.acquire("other"));
    await expectGuarded(here);
  });

  it("a client that only inspects doesn't shorten another client's quarantine", async () => {
    const here = await emptied("inspect");
    const reader = here.simulation.start("reader", { mode: "single", knows: ["n1"] });
    await here.simulation.run(reader.locker.inspect("k"));
    await here.simulation.run(reader.locker.close());
    await expectGuarded(here);
  });

  it(
    "a holdfast/redlock client that starts after a full flush doesn't shorten a strict client's quarantine",
    { tags: ["slow"] },
    async () => {
      const here = await fleet("facade", 3, { ttlMs: 10_000 });
      const { simulation, a, b } = here;
      const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
      for (const each of simulation.servers) each.flush();
      const facade = simulation.start("facade", FACADE);
      await simulation.run(facade.locker.acquire("other"));
      await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 1_000 }));
    },
  );
});

describe("T1: a node that lost no data is not quarantined", () => {
  it("leases and new acquires are unaffected when a first replica attaches", async () => {
    const here = await fleet("backup");
    const { simulation, a, b } = here;
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: true }));
    for (const name of ["n1", "n2"]) server(here, name).renewReplicationId();
    const other = await simulation.run(outcomeOf(b.locker.acquire("other", { waitMs: 500 })));
    expect(other).toHaveProperty("fence");
    await simulation.pass(3 * TTL_MS);
    expect(held.isHeld()).toBe(true);
  });

  it("quarantines a promoted replica even if it kept all data", async () => {
    const here = await fleet("promotion");
    for (const each of here.simulation.servers) each.failOver("everything");
    const got = await here.simulation.run(outcomeOf(here.b.locker.acquire("k", { waitMs: 500 })));
    expect(got).toBe("QUORUM_UNREACHABLE");
  });
});

describe("C9: the quarantine depends on the TTLs in use", () => {
  it("one 61 s holdfast/redlock lock doesn't stretch later quarantines to its maxTtlMs", async () => {
    const here = await fleet("61 s");
    const { simulation, b } = here;
    const facade = simulation.start("facade", FACADE);
    const long = await simulation.run(facade.locker.acquire("long", { ttlMs: 61_000 }));
    await simulation.run(long.release());
    await simulation.run(facade.locker.close());
    await simulation.pass(6_000);
    for (const each of simulation.servers) each.flush();
    const got = await simulation.run(outcomeOf(b.locker.acquire("k", { waitMs: 10 * 61_000 })));
    expect(got).toHaveProperty("fence");
  });

  it("a client with a long TTL can lock after a flush, even if one with a shorter TTL admitted the nodes", async () => {
    const here = await fleet("short first");
    const { simulation, b } = here;
    const patient = simulation.start("patient", { ttlMs: 60_000 });
    await simulation.run((await simulation.run(patient.locker.acquire("y"))).release());
    for (const each of simulation.servers) each.flush();
    const first = await simulation.run(b.locker.acquire("x", { waitMs: 10 * TTL_MS }));
    await simulation.run(first.release());
    const got = await simulation.run(outcomeOf(patient.locker.acquire("y", { waitMs: 130_000 })));
    expect(got).toHaveProperty("fence");
  });
});

describe("a release leaves no lock behind", () => {
  it.each(["growth", "everything"] as const)(
    "a late acquire leaves no lock, even if the server refused writes during its release (%s)",
    { tags: ["slow"] },
    async (refusal) => {
      for (let seed = 1; seed <= 8; seed++) {
        const here = await fleet(`${refusal} ${seed}`, 1, { mode: "single", ttlMs: 30_000 });
        const { simulation, a } = here;
        const only = server(here, "n1");
        // The acquire is delayed, and its connection breaks before it arrives.
        simulation.network.weather = { ...CALM, delayMsMin: 3_000, delayMsMax: 3_000 };
        const attempt = outcomeOf(a.locker.acquire("k", { waitMs: 0 }));
        await simulation.pass(1);
        simulation.network.weather = CALM;
        a.disconnect("n1");
        only.refuses = refusal;
        await simulation.run(attempt);
        await simulation.pass(1_000);
        only.refuses = undefined;
        await simulation.pass(4_000);
        expect(only.get("k"), `seed ${seed}`).toBeUndefined();
      }
    },
  );
});

describe("a hung node doesn't delay contenders", () => {
  it(
    "one of four contenders gets a free key within a few round trips while a node hangs",
    { tags: ["slow"] },
    async () => {
      const tookMs: number[] = [];
      for (let seed = 1; seed <= 20; seed++) {
        const here = await fleet(`split ${seed}`, 3, { ttlMs: 10_000 });
        const { simulation, a, b } = here;
        const others = ["c", "d"].map((name) => simulation.start(name, { ttlMs: 10_000 }));
        await simulation.run(Promise.all([a, b, ...others].map(({ locker }) => locker.ready())));
        await simulation.pass(100); // Their list is in use by now, so no lock waits for its check (C10).
        server(here, "n3").pause();
        await simulation.pass(1000);
        const began = simulation.clock.now();
        const asked = [a, b, ...others].map(({ locker }) => locker.acquire("k", { waitMs: 5_000 }));
        await simulation.run(Promise.race(asked));
        tookMs.push(simulation.clock.now() - began);
      }
      expect(Math.max(...tookMs)).toBeLessThan(50);
    },
  );
});

describe("T4: clocks that run ahead, and are corrected when a key has long been idle", () => {
  it.each([800, 4_000, 60_000])(
    "the key's fences still increase if all clocks step back by %i ms",
    async (aheadMs) => {
      const { simulation, a } = await fleet(`back by ${aheadMs}`);
      const jump = async (ms: number): Promise<void> => {
        for (const each of simulation.servers) each.stepClock(ms);
        await simulation.pass(400);
      };
      const take = async ({ locker }: Client): Promise<number> => {
        const lease = await simulation.run(locker.acquire("k", { waitMs: 3_000 + aheadMs }));
        await simulation.run(lease.release());
        return lease.fence;
      };
      await jump(aheadMs);
      const before = await take(a);
      await simulation.pass(4 * TTL_MS);
      for (const each of simulation.servers) each.expire();
      await jump(-aheadMs);
      expect(await take(simulation.start("c", { ttlMs: TTL_MS }))).toBeGreaterThan(before);
    },
  );
});

describe("a client whose clock is slewed", () => {
  it.each([-0.083, 0.084])(
    "a lease ends no later than its lock on the servers at a client clock slew of %d",
    async (slew) => {
      const here = await fleet(`slew ${slew}`, 3, { ttlMs: 10_000 });
      const slow = here.simulation.start("slow", { ttlMs: 10_000, clockRate: 1 - Math.abs(slew) });
      const fast = here.simulation.start("fast", { ttlMs: 10_000, clockRate: 1 + Math.abs(slew) });
      const [holder, waiter] = slew < 0 ? [slow, here.b] : [slow, fast];
      const held = await here.simulation.run(holder.locker.acquire("k", { autoExtend: false }));
      await expectExclusion(here, held, waiter.locker.acquire("k", { waitMs: 20_000 }));
    },
  );
});

describe("key names, queues and requested validity", () => {
  it("adopt() never returns a lease with less than minValidityMs left", async () => {
    const here = await fleet("adopt", 3, { ttlMs: 1_000, nodeTimeoutMs: 900, clockWindowMs: 0 });
    const { simulation, a, b } = here;
    const lease = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    const token = await simulation.run(lease.detach());
    simulation.network.weather = { ...CALM, delayMsMin: 150, delayMsMax: 150 };
    const got = await simulation.run(outcomeOf(b.locker.adopt(token, { minValidityMs: 850 })));
    if (typeof got !== "string") expect(got.remainingMs()).toBeGreaterThanOrEqual(850);
  });

  it("the key u:c in workspace t differs from the key c in workspace t:u", async () => {
    const { simulation, a } = await fleet("workspaces");
    await simulation.run(a.locker.workspace("t").acquire("u:c"));
    const other = await simulation.run(a.locker.workspace("t:u").tryAcquire("c"));
    expect(other).toHaveProperty("fence");
  });

  it("a free key isn't blocked by a call that waits for it together with a held key", async () => {
    const { simulation, a, b } = await fleet("line");
    await simulation.run(a.locker.acquire("y", { autoExtend: true }));
    void outcomeOf(b.locker.acquire(["x", "y"], { waitMs: 5_000 }));
    await simulation.pass(100);
    const got = await simulation.run(outcomeOf(b.locker.acquire("x", { waitMs: 1_000 })));
    expect(got).toHaveProperty("fence");
  });

  it("a server that restarts with its clock an hour behind gets the full quarantine", async () => {
    const here = await fleet("an hour behind", 1, {
      mode: "single",
      restartGuard: "strict",
      ttlMs: 10_000,
    });
    const { simulation, a, b } = here;
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    const only = server(here, "n1");
    only.kill();
    only.stepClock(-HOUR_MS);
    only.start("nothing");
    await simulation.pass(600);
    only.stepClock(HOUR_MS);
    await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 2_000 }));
  });
});

describe("T1: a server clock that was ahead and is corrected", () => {
  async function wasAhead(seed: string): Promise<{ simulation: Simulation; a: Client; votes: () => number }> {
    const simulation = new Simulation({ seed, nodes: 1 });
    const traffic = new Traffic(simulation.servers);
    for (const each of simulation.servers) each.stepClock(HOUR_MS);
    const a = simulation.start("a", { mode: "single", ttlMs: TTL_MS });
    await simulation.run(a.locker.ready());
    for (const each of simulation.servers) each.stepClock(-HOUR_MS);
    await simulation.pass(200);
    return { simulation, a, votes: () => traffic.all.length };
  }

  it("a server whose clock is set back by an hour isn't quarantined for that hour", async () => {
    const { a } = await wasAhead("quarantine");
    expect(a.locker.nodes()).toMatchObject([{ node: "n1", state: "admitted" }]);
  });

  // A floor in the future is left to the operator: see test/integration/guard.test.ts.
  it("doesn't busy-loop on a server whose clock was set back by an hour", async () => {
    const { simulation, a, votes } = await wasAhead("busy");
    const before = votes();
    await simulation.run(outcomeOf(a.locker.acquire("k", { waitMs: 2_000 })));
    expect(votes() - before).toBeLessThan(200);
  });
});

describe("an address that switches servers and back", () => {
  async function flapped(seed: string, whoSees: (here: Here) => readonly Client[]): Promise<void> {
    const simulation = new Simulation({ seed, nodes: 2 });
    const options = { mode: "single", restartGuard: "strict", ttlMs: 4_000, knows: ["n1"] } as const;
    const [a, b] = ["a", "b"].map((name) => simulation.start(name, options)) as [Client, Client];
    const here = { simulation, a, b };
    await simulation.run(a.locker.init());
    await simulation.run(Promise.all([a.locker.ready(), b.locker.ready()]));
    for (const client of whoSees(here)) client.redirect("n1", "n2");
    const held = await simulation.run(a.locker.acquire("k", { waitMs: 20_000, autoExtend: false }));
    for (const client of whoSees(here)) client.redirect("n1", "n1");
    await simulation.pass(300);
    await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 1_000 }));
  }

  it("a client that saw its address switch away and back treats the original server as a new incarnation", () =>
    flapped("seen", ({ a, b }) => [a, b]));

  it("a client that missed an address switch is also refused, once a client that saw it reconnects", () =>
    flapped("unseen", ({ a }) => [a]));
});

describe("T2: a lock whose TTL exceeds quarantineTtlMs", () => {
  const LONG_MS = 60_000;
  const TERMS = { ttlMs: TTL_MS, maxTtlMs: LONG_MS, quarantineTtlMs: TTL_MS } as const;

  /** a holds the key for a minute on n1 and n2. n1 restarts empty, and new clients cannot reach n2. */
  async function forgotten(seed: string, start: (here: Here) => Client): Promise<Here & { held: Lease }> {
    const here = await fleet(seed, 3, TERMS);
    const { simulation, a } = here;
    server(here, "n3").pause();
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: LONG_MS }));
    await simulation.pass(400);
    server(here, "n3").resume();
    const client = start(here);
    simulation.network.cut(client.process.name, "n2");
    server(here, "n1").kill();
    server(here, "n1").start("nothing");
    return { ...here, held, b: client };
  }

  it("a new client respects a long lock even if it can't reach the node that recorded its TTL", async () => {
    const here = await forgotten("starts late", ({ simulation }) => simulation.start("c", TERMS));
    await expectExclusion(here, here.held, here.b.locker.acquire("k", { waitMs: 20_000 }));
  });

  it("the quarantine lasts only for the recorded TTL once the other nodes are reachable", async () => {
    const here = await forgotten("starts late, other key", ({ simulation }) => simulation.start("c", TERMS));
    const { simulation, held, b } = here;
    await simulation.run(held.release());
    simulation.network.healAll();
    const began = simulation.clock.now();
    server(here, "n3").kill();
    await simulation.run(b.locker.acquire("other", { waitMs: 3 * LONG_MS }));
    // The quorum needs n1, which is quarantined for the ttl that n2 noted. n3 was read before it died.
    expect(simulation.clock.now() - began).toBeLessThan(LONG_MS + 5_000);
  });

  it("a single restarted node is quarantined for a long TTL that the client had read from it earlier", async () => {
    const here = await fleet("one node", 1, { ...TERMS, mode: "single", restartGuard: "strict" });
    const { simulation, a, b } = here;
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: LONG_MS }));
    await simulation.pass(6_000);
    server(here, "n1").kill();
    server(here, "n1").start("nothing");
    await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 20_000 }));
  });
});

describe("T3: late extensions", () => {
  const TERMS = { ttlMs: 2_000, maxTtlMs: 20_000, quarantineTtlMs: 20_000 } as const;

  /** Delays an extension with the default ttl on its way to `nodes`, then replaces those connections with fast ones. */
  async function shortened(here: Here, nodes: readonly string[], delayMs: number): Promise<void> {
    const { simulation, a, b } = here;
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    await simulation.pass(1_300);
    for (const node of nodes) simulation.network.distanceMs.set(node, delayMs);
    const first = held.extend(2_000).catch(() => {});
    await simulation.pass(1);
    simulation.network.distanceMs.clear();
    for (const node of nodes) a.disconnect(node);
    await simulation.run(first);
    while (held.isHeld() && held.remainingMs() < 5_000)
      await simulation.run(held.extend(20_000).catch(() => a.process.sleep(5)));
    expect(held.remainingMs()).toBeGreaterThan(10_000);
    await simulation.pass(3_000 + delayMs);
    await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 1_000 }));
  }

  // Several seeds, because delivery after a disconnect is random.
  it.each([0, 1, 2, 3, 4, 5, 6, 7])(
    "in single mode, a late short extension doesn't shorten a later, longer one (seed %i)",
    async (seed) => {
      const options = { ...TERMS, mode: "single", restartGuard: "strict" } as const;
      await shortened(await fleet(`late extend ${seed}`, 1, options), ["n1"], 500);
    },
  );

  it.each([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15])(
    "in quorum mode, a late short extension doesn't shorten a later, longer one (seed %i)",
    async (seed) => {
      await shortened(await fleet(`late extend q ${seed}`, 3, TERMS), ["n1", "n2"], 95);
    },
  );
});

describe("detaching during a lock repair", () => {
  it("no lock remains if a lease is detached, adopted and released while it is being restored on a node", async () => {
    const here = await fleet("orphan", 3, { ttlMs: 20_000 });
    const { simulation, a, b } = here;
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    await simulation.pass(400);
    endLock(simulation.server("n3"), "k");
    // The extension that puts the lock back is slower than the adoption and its release.
    simulation.network.distanceMs.set("n3", 80);
    await simulation.run(held.extend());
    const token = await simulation.run(held.detach());
    simulation.network.distanceMs.clear();
    const adopted = await simulation.run(b.locker.adopt(token));
    await simulation.run(adopted.release());
    await simulation.pass(1_000);
    expect(simulation.servers.map((server) => server.get("k"))).toEqual([undefined, undefined, undefined]);
  });
});

describe("a multi-key lock that lost one key", () => {
  it("a confirmed release frees the remaining keys of a lock that lost one key", async () => {
    const here = await fleet("one of two is gone", 3, { ttlMs: 20_000 });
    const { simulation, a } = here;
    const held = await simulation.run(a.locker.acquire(["x", "y"], { autoExtend: false }));
    await simulation.pass(100);
    // As by DEL or an eviction.
    for (const [index, server] of simulation.servers.entries()) server.evict(index === 0 ? "x" : "y");
    await simulation.run(held.extend().catch(() => {}));
    await simulation.pass(100);
    const report = await simulation.run(held.release());
    await simulation.pass(1_000);
    const left = simulation.servers.map((server) => server.get("x") ?? server.get("y"));
    expect(report.outcome === "released" && report.uncertain.length === 0 ? left : []).not.toContain(
      held.holder,
    );
  });
});

describe("SWAPDB with a database that has a marker of its own", () => {
  /** `swapped`: exchanges the databases of n1 while a client has a lock. */
  async function expectNewIncarnation(
    swapped: (simulation: Simulation) => Promise<void>,
    settleMs = 0,
  ): Promise<void> {
    const simulation = new Simulation({ seed: "swapped", nodes: 3 });
    const options = { ttlMs: 20_000 };
    // Another application has locks in another database of the same servers.
    for (const server of simulation.servers) server.swapDatabases();
    const other = simulation.start("other", options);
    await simulation.run(other.locker.init({ force: true }));
    await simulation.run((await simulation.run(other.locker.acquire("x"))).release());
    await simulation.run(other.locker.close());
    for (const server of simulation.servers) server.swapDatabases();
    const [a, b] = ["a", "b"].map((name) => simulation.start(name, options)) as [Client, Client];
    await simulation.run(a.locker.init({ force: true }));
    await simulation.run(Promise.all([a.locker.ready(), b.locker.ready()]));
    if (settleMs > 0) await simulation.pass(settleMs);
    simulation.server("n3").pause();
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    await swapped(simulation);
    // For these clients, one node of three has lost its data.
    await expectExclusion({ simulation, a, b }, held, b.locker.acquire("k", { waitMs: 3_000 }));
  }

  it.each([0, 0.2, 0.4, 0.6, 0.8, 1, 1.5])(
    "a client detects a SWAPDB as a data loss when it happens %d ms after a hung node resumes",
    (afterMs) =>
      expectNewIncarnation(async (simulation) => {
        await simulation.pass(400);
        simulation.server("n3").resume();
        await simulation.pass(afterMs);
        simulation.server("n1").swapDatabases();
      }),
  );

  it("a client detects a SWAPDB that happens just before its next script on that node", () =>
    expectNewIncarnation(async (simulation) => {
      const server = simulation.server("n1");
      const execute = server.execute.bind(server);
      let isSwapped = false;
      vi.spyOn(server, "execute").mockImplementation((command, ...rest) => {
        if (!isSwapped && command.startsWith("EVAL")) {
          isSwapped = true;
          server.swapDatabases();
        }
        return execute(command, ...rest);
      });
      // A check-up may run one (C9). Otherwise it is the rival's.
      for (let ms = 0; ms < 6_000 && !isSwapped; ms += 100) await simulation.pass(100);
      simulation.server("n3").resume();
    }, 6_000));
});

describe("a pending release and a client clock step", () => {
  it("a pending release is still retried after the client's wall clock steps forward", async () => {
    const here = await fleet("owed", 3, { ttlMs: 20_000 });
    const { simulation, a } = here;
    const held = await simulation.run(a.locker.acquire("k", { autoExtend: false }));
    await simulation.pass(50);
    simulation.network.cut("a", "n3");
    a.disconnect("n3");
    await simulation.run(held.release());
    await simulation.pass(500);
    // An NTP step. Its leases end early, which is safe.
    a.process.stepWall(60_000);
    await simulation.pass(500);
    simulation.network.healAll();
    await simulation.pass(3_000);
    expect(simulation.server("n3").get("k")).toBeUndefined();
  });
});

describe("C3: the marker records the TTL that a node may have lost", () => {
  const TERMS = { ttlMs: 2_000, maxTtlMs: 60_000, quarantineTtlMs: 2_000 } as const;

  it("a long lock stays exclusive after two nodes lose it one after the other", async () => {
    const here = await fleet("staggered 2", 3, TERMS);
    const { simulation, a } = here;
    simulation.server("n3").pause();
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: 60_000, autoExtend: false }));
    await simulation.pass(500);
    simulation.server("n3").resume();
    await simulation.pass(500);
    simulation.server("n2").kill();
    simulation.server("n2").start("nothing");
    await simulation.pass(20_000);
    simulation.server("n1").kill();
    simulation.server("n1").start("nothing");
    await simulation.pass(300);
    // An existing client, and a new one that reads all three markers.
    await expectExclusion(here, held, here.b.locker.acquire("k", { waitMs: 10_000 }));
    const c = simulation.start("c", TERMS);
    await expectExclusion(here, held, c.locker.acquire("k", { waitMs: 10_000 }));
  });

  it("a new client respects a long lock even if the last node that has it is dead", async () => {
    const here = await fleet("last witness", 3, TERMS);
    const { simulation, a } = here;
    simulation.server("n2").pause();
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: 60_000, autoExtend: false }));
    await simulation.pass(500);
    simulation.server("n2").resume();
    simulation.server("n1").kill();
    simulation.server("n1").start("nothing");
    // Lets the other clients read from n3 which ttl n1 may have lost.
    await simulation.pass(10_000);
    simulation.server("n3").kill();
    const c = simulation.start("c", TERMS);
    await expectExclusion(here, held, c.locker.acquire("k", { waitMs: 10_000 }));
  });

  it("a client that starts while one node is dead can use a node that restarted long ago", async () => {
    const here = await fleet("one dead", 3, { ...TERMS, maxTtlMs: 86_400_000 });
    const { simulation, b } = here;
    simulation.server("n1").kill();
    simulation.server("n1").start("nothing");
    await simulation.pass(3_600_000);
    // An hour without faults, in which no lock had a ttl above 10 s.
    await simulation.run((await simulation.run(b.locker.acquire("k"))).release());
    simulation.server("n3").kill();
    await simulation.run((await simulation.run(b.locker.acquire("k"))).release());
    const c = simulation.start("c", { ...TERMS, maxTtlMs: 86_400_000 });
    const got = await simulation.run(outcomeOf(c.locker.acquire("k", { waitMs: 3_600_000 })));
    expect(got).toBeTypeOf("object");
  });

  it("a long lock taken after a rolling restart doesn't delay a new client", async () => {
    const here = await fleet("rolling restart", 3, { ...TERMS, maxTtlMs: HOUR_MS });
    const { simulation, a } = here;
    for (const each of simulation.servers) {
      each.kill();
      each.start("nothing");
      // A simulated server dies without closing its connections, which a quiet client would not notice for minutes.
      for (let seconds = 0; seconds < 20; seconds += 5) {
        a.locker.nodes();
        await simulation.pass(5_000);
      }
    }
    await simulation.run(a.locker.acquire("nightly", { ttlMs: HOUR_MS, autoExtend: false }));
    await simulation.pass(6_000);
    const c = simulation.start("c", { ttlMs: TTL_MS });
    const got = await simulation.run(outcomeOf(c.locker.acquire("k", { waitMs: 1_000 })));
    expect(got).toBeTypeOf("object");
  });

  it("a permanently wrong clock on one node doesn't prolong another node's quarantine", async () => {
    const here = await fleet("wrong for good", 3, { ...TERMS, maxTtlMs: HOUR_MS });
    const { simulation, a } = here;
    await simulation.pass(20_000);
    simulation.server("n3").stepClock(1_000);
    await simulation.pass(20_000);
    simulation.server("n1").kill();
    simulation.server("n1").start("nothing");
    await simulation.pass(5_000);
    const got = await simulation.run(outcomeOf(a.locker.acquire("k", { waitMs: 5_000 })));
    expect(got).toBeTypeOf("object");
  });

  /** A one-minute lock on two of three nodes, whose holder is unreachable. */
  async function heldByTwoOfThree(seed: string): Promise<{ here: Here; held: Lease }> {
    const here = await fleet(seed, 3, TERMS);
    const { simulation, a } = here;
    await simulation.pass(200_000);
    simulation.server("n3").pause();
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: 60_000, autoExtend: false }));
    await simulation.pass(500);
    simulation.server("n3").resume();
    // The next check-up begins the next generation of the noted ttls (C9).
    await simulation.pass(6_000);
    return { here, held };
  }

  it("the quarantine length is never taken from another node that also lost its data", async () => {
    const here = await fleet("two at once", 5, TERMS);
    const { simulation, a } = here;
    await simulation.pass(200_000);
    for (const name of ["n4", "n5"]) simulation.server(name).pause();
    const held = await simulation.run(a.locker.acquire("k", { ttlMs: 60_000, autoExtend: false }));
    await simulation.pass(500);
    for (const name of ["n4", "n5"]) simulation.server(name).resume();
    await simulation.pass(1_000);
    // No remaining client knows the ttls that n1 and n2 had noted.
    for (const { name } of simulation.servers)
      for (const who of ["a", "b"]) simulation.network.cut(who, name);
    simulation.server("n3").pause();
    for (const name of ["n1", "n2"]) {
      simulation.server(name).kill();
      simulation.server(name).start("nothing");
    }
    const c = simulation.start("c", TERMS);
    await expectExclusion(here, held, c.locker.acquire("k", { waitMs: 20_000 }));
  });

  it("a quarantine doesn't end early if the node that recorded the TTL has a clock that is ahead", async () => {
    const { here, held } = await heldByTwoOfThree("witness ahead");
    const { simulation } = here;
    simulation.server("n1").stepClock(120_000);
    simulation.server("n2").kill();
    simulation.server("n2").start("nothing");
    const c = simulation.start("c", TERMS);
    await expectExclusion(here, held, c.locker.acquire("k", { waitMs: 20_000 }));
  });

  it("a quarantine doesn't end early if the restarted node's clock jumps ahead and back", async () => {
    const { here, held } = await heldByTwoOfThree("ahead briefly");
    const { simulation } = here;
    simulation.server("n1").pause();
    simulation.server("n2").kill();
    simulation.server("n2").start("nothing");
    simulation.start("b", TERMS);
    await simulation.pass(3_000);
    simulation.server("n2").stepClock(120_000);
    const c = simulation.start("c", TERMS);
    await simulation.pass(50);
    simulation.server("n2").setClockRight();
    await expectExclusion(here, held, c.locker.acquire("k", { waitMs: 20_000 }));
  });
});

describe("T2: an acquire in flight while markers are read", () => {
  it(
    "a quarantine covers a long lock whose acquire was still in flight when the markers were read",
    { tags: ["slow"] },
    async () => {
      const terms = {
        ttlMs: 4_000,
        maxTtlMs: 60_000,
        quarantineTtlMs: 4_000,
        clockWindowMs: 400,
        nodeTimeoutMs: 1_000,
      };
      for (let seed = 0; seed < extent(6, 20); seed++) {
        const here = await fleet(`on its way ${seed}`, 3, terms);
        const { simulation, a, b } = here;
        await simulation.pass(1_000);
        // a cannot reach n3. n1 grants and loses its data before the same request reaches n2.
        simulation.network.cut("a", "n3");
        simulation.network.distanceMs.set("n2", 380);
        const acquiring = outcomeOf(a.locker.acquire("k", { ttlMs: 60_000, autoExtend: false }));
        await simulation.pass(1);
        simulation.network.distanceMs.clear();
        simulation.server("n1").kill();
        simulation.server("n1").start("nothing");
        b.disconnect("n1");
        while (simulation.server("n2").get("k") === undefined) await simulation.pass(1);
        simulation.server("n2").pause();
        const held = await simulation.run(acquiring);
        if (typeof held === "string") continue;
        await expectExclusion(here, held, b.locker.acquire("k", { waitMs: 20_000 }));
      }
    },
  );
});

describe("regressions from the simulation's pace variant", () => {
  it("a single-key waiter is notified even if its process also has a multi-key call waiting for that key", async () => {
    const here = await fleet("one of two", 3, { ttlMs: 20_000 });
    const { simulation, a, b } = here;
    await simulation.run(a.locker.acquire("red", { autoExtend: false }));
    const green = await simulation.run(a.locker.acquire("green", { autoExtend: false }));
    const both = outcomeOf(b.locker.acquire(["red", "green"], { waitMs: 3_000 }));
    await simulation.pass(100);
    const one = b.locker.acquire("green", { waitMs: 10_000 });
    await simulation.pass(100);
    // Lets the first call retry for both keys.
    const traffic = new Traffic(simulation.servers);
    while (traffic.about("red", "b").length < 3) await simulation.pass(1);
    await simulation.pass(1000);
    const began = simulation.clock.now();
    await simulation.run(Promise.all([one, green.release()]));
    expect(simulation.clock.now() - began).toBeLessThan(10);
    await simulation.run(both);
  });
});

describe("a client that reaches only one node, whose clock is wrong", () => {
  /** a holds n1 and n2. */
  async function held(here: Here): Promise<Lease> {
    server(here, "n3").pause();
    const lease = await here.simulation.run(here.a.locker.acquire("k", { autoExtend: false }));
    await here.simulation.pass(400);
    server(here, "n3").resume();
    await here.simulation.pass(100);
    return lease;
  }

  function lone({ simulation }: Here, options: SimLockerOptions): Client {
    for (const name of ["n2", "n3"]) simulation.network.cut("lone", name);
    return simulation.start("lone", options);
  }

  it("a client that reaches only a node with a wrong clock doesn't shorten that node's quarantine (C3)", async () => {
    const options = { ttlMs: 20_000 };
    const here = await fleet("young memory", 3, options);
    const { simulation, a, b } = here;
    const lease = await held(here);
    simulation.network.cut("a", "n1");
    server(here, "n1").kill();
    server(here, "n1").start("nothing");
    b.disconnect("n1");
    await simulation.pass(2_000);
    await simulation.run(b.locker.close());
    const { locker } = lone(here, options);
    await simulation.pass(500);
    server(here, "n1").stepClock(-HOUR_MS);
    await simulation.pass(6_000);
    await simulation.run(locker.close());
    server(here, "n1").setClockRight();
    const late = simulation.start("late", options);
    expect(a.locker.leases()).toEqual([lease]);
    await expectExclusion(here, lease, late.locker.acquire("k", { waitMs: 300 }));
  });

  it("a client that reaches only a node with a wrong clock can't end another client's lock early", async () => {
    const [windowMs, ttlMs] = [1_000, 10_000];
    const options = { ttlMs, clockWindowMs: windowMs };
    const here = await fleet("short fence", 3, options);
    const { simulation, b } = here;
    const n1 = server(here, "n1");
    // n2 and n3 are right: within half a window of the real time.
    server(here, "n2").stepClock(-0.48 * windowMs);
    server(here, "n3").stepClock(0.48 * windowMs);
    const { locker } = lone(here, options);
    n1.stepClock(-1.43 * windowMs);
    await simulation.pass(6_000);
    const endUs = n1.nowUs() + 1_000 * ttlMs;
    const lease = await held(here);
    simulation.network.cut("a", "n1");
    const leapTo = (us: number) => n1.stepClock((us - n1.nowUs()) / 1_000);
    leapTo(endUs - 940 * windowMs);
    for (let time = 0; time < 2; time++) await simulation.run(locker.attempt("other"));
    // This client's proposal is as far past the lock's end as a node accepts.
    leapTo(endUs + 20_000);
    await simulation.run(locker.attempt("k"));
    n1.setClockRight();
    n1.stepClock(0.48 * windowMs);
    while (lease.isHeld()) {
      await expectExclusion(here, lease, b.locker.acquire("k", { waitMs: 0 }));
      await simulation.pass(20);
    }
  });
});

it("a release reaches a node whose clock was ahead during an extension", async () => {
  const here = await fleet("ended briefly", 3, { ttlMs: 20_000 });
  const lease = await here.simulation.run(here.a.locker.acquire("k", { autoExtend: false }));
  for (const name of ["n1", "n2"]) {
    server(here, name).stepClock(60_000);
    await here.simulation.run(lease.extend().catch(() => undefined));
    server(here, name).setClockRight();
    await here.simulation.pass(1_000);
    await here.simulation.run(lease.extend().catch(() => undefined));
    await here.simulation.run(lease.extend().catch(() => undefined));
  }
  expect(lease.isHeld()).toBe(true);
  await here.simulation.run(lease.release());
  await here.simulation.pass(100);
  expect(["n1", "n2", "n3"].map((name) => server(here, name).get("k"))).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});
