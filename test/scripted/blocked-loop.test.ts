/** With `maxBlockMs`, a thread renews a lease while the event loop is blocked. */
import * as fc from "fast-check";
import { describe, expect, test, vi } from "vitest";

import type { HostOptions } from "../../lab/sim/simulation.ts";
import type { HoldfastEvent, Lease, LeaseLostError, Locker } from "../../src/index.ts";
import { KEY, Site } from "./support/site.ts";
import { startWithThread } from "./support/threads.ts";

const TTL_MS = 10_000;
const BLOCKS = { maxBlockMs: 20_000 };

async function scene(nodes = 3, more: HostOptions = {}, threadsHost = "alice") {
  const options = { mode: nodes === 1 ? "single" : "quorum", ...more } as const;
  const site = new Site(nodes, options);
  const rival = await site.open("rival", { observer: undefined });
  const alice = startWithThread(site.simulation, "alice", options, threadsHost);
  const { simulation } = site;
  /** Resolves to the time at which the rival has got the key. */
  const rivalsTurn = () => site.ask(rival, { waitMs: Infinity }).then(() => simulation.clock.now());
  const take = (call: object = BLOCKS) => simulation.run(alice.locker.acquire(KEY, call));
  return { site, simulation, alice, rival, rivalsTurn, take };
}

function lossOf(lease: Lease): LeaseLostError | undefined {
  return lease.signal.aborted ? (lease.signal.reason as LeaseLostError) : undefined;
}

describe.each([1, 3])("on %i servers", (nodes) => {
  test("steps of 15 s keep their lease, also through empty restarts, and each check knows that", async () => {
    const { site, simulation, alice, rivalsTurn, take } = await scene(nodes);
    const lease = await take();
    const turn = rivalsTurn();
    for (let step = 0; step < 8; step++) {
      const server = simulation.servers[(step >> 1) % nodes];
      let checks = 0;
      await alice.block(15_000, () => {
        if (step % 2 === 1 && ++checks === 100) server?.kill();
        if (step % 2 === 1 && checks === 120) server?.start("nothing");
        lease.signal.throwIfAborted();
        lease.assertHeld();
      });
      await simulation.pass(2);
    }
    expect(site.leases).toEqual([]);
    expect(await simulation.run(lease.release())).toMatchObject({ outcome: "released" });
    await simulation.run(turn);
    expect(site.leases[0]?.fence).toBeGreaterThan(lease.fence);
  });

  test("a killed process frees the key after the usual ttl", async () => {
    const { simulation, alice, rivalsTurn, take } = await scene(nodes);
    await take({ maxBlockMs: 3_600_000 });
    await alice.block(15_000);
    alice.crash();
    const killedAt = simulation.clock.now();
    expect((await simulation.run(rivalsTurn())) - killedAt).toBeLessThan(TTL_MS + 500);
  });

  test("an endless loop loses the key, however often it checks its lease, and is told first", async () => {
    const { site, simulation, alice, rivalsTurn, take } = await scene(nodes);
    const lease = await take();
    const [began, turn] = [simulation.clock.now(), rivalsTurn()];
    await alice.block(40_000, () => {
      if (site.leases.length > 0) expect([lease.isHeld(), lease.signal.aborted]).toEqual([false, true]);
      else if (simulation.clock.now() < began + 25_000) lease.signal.throwIfAborted();
      else Reflect.get(lease.signal, "aborted");
    });
    expect((await turn) - began).toBeLessThan(BLOCKS.maxBlockMs + TTL_MS + 1_000);
    expect(lossOf(lease)?.message).toContain("longer than the call's maxBlockMs of 20000 ms");
  });
});

test("renewal resumes if the lease has outlived a longer block", async () => {
  const { simulation, alice, take } = await scene();
  const lease = await take();
  await alice.block(23_000);
  await simulation.pass(3 * TTL_MS);
  expect(lease.isHeld()).toBe(true);
});

test("a pause of the whole process is no block", async () => {
  const { simulation, alice, take } = await scene();
  const lease = await take({ maxBlockMs: 1_000 });
  await simulation.pass(100);
  alice.thread.stop(5_000);
  await alice.block(5_500);
  expect(lease.remainingMs()).toBeGreaterThan(8_000);
});

test("a blocked holder learns at once that its lock is gone", async () => {
  const { simulation, alice, rival, take } = await scene();
  const lease = await take();
  await simulation.pass(100);
  void rival.locker.forceRelease(KEY);
  await alice.block(TTL_MS / 3 + 200);
  expect([lease.isHeld(), lossOf(lease)?.lossCause]).toEqual([false, "gone"]);
});

const WAYS: Record<string, (locker: Locker, body: () => void) => Promise<unknown>> = {
  using: (locker, body) => locker.using(KEY, BLOCKS, body),
  tryUsing: (locker, body) => locker.tryUsing(KEY, BLOCKS, body),
  acquire: (locker, body) => locker.acquire(KEY, BLOCKS).then((lease) => (body(), lease.release())),
  tryAcquire: (locker, body) =>
    locker.tryAcquire(KEY, BLOCKS).then((lease) => lease && (body(), lease.release())),
  oncePer: (locker, body) => locker.oncePer("day", KEY, BLOCKS, body),
  lead: (locker, body) => locker.lead(KEY, BLOCKS, body),
  "a permit": (locker, body) => locker.semaphore(KEY, { permits: 1 }).using(BLOCKS, body),
  "two permits": (locker, body) =>
    locker.semaphore(KEY, { permits: 2 }).using({ ...BLOCKS, permits: 2 }, body),
};

describe("no lease before the thread has extended its lock", () => {
  test.each(Object.entries(WAYS))(
    "%s is refused while the thread is cut off, and keeps no lock",
    async (_, call) => {
      const { site, simulation, alice, rival } = await scene(3, {}, "alice's thread");
      const body = vi.fn<() => void>();
      await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
      site.cut("alice's thread", ...simulation.servers);
      await expect(simulation.run(call(alice.locker, body))).rejects.toThrow(
        /thread for maxBlockMs.*QUORUM_UNREACHABLE/s,
      );
      expect(body).not.toHaveBeenCalled();
      const { locker } = rival;
      const locks = await simulation.run(
        Promise.all([locker.inspect(KEY), locker.semaphore(KEY, { permits: 2 }).inspect()]),
      );
      expect(locks).toMatchObject([{ state: "free" }, { free: 2 }]);
      site.heal("alice's thread", ...simulation.servers);
      await simulation.pass(2 * TTL_MS);
      await simulation.run(call(alice.locker, body));
      expect(body).toHaveBeenCalledOnce();
    },
  );

  test("lead passes a refusal to onError, and runs for election again", async () => {
    const { site, simulation, alice } = await scene(3, {}, "alice's thread");
    await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
    site.cut("alice's thread", ...simulation.servers);
    const onError = vi.fn<() => void>(() => site.heal("alice's thread", ...simulation.servers));
    expect(await simulation.run(alice.locker.lead(KEY, { ...BLOCKS, onError }, () => "led"))).toBe("led");
    expect(onError).toHaveBeenCalledWith(expect.objectContaining({ code: "QUORUM_UNREACHABLE" }));
  });

  test("a quorum is enough for the thread", async () => {
    const { site, simulation, alice, take } = await scene(3, {}, "alice's thread");
    site.cut("alice's thread", ...simulation.servers.slice(0, 1));
    const lease = await take();
    await alice.block(15_000);
    expect(lease.isHeld()).toBe(true);
  });

  test("a refused adopt leaves the lock to its token", async () => {
    const { site, simulation, alice, rival } = await scene(3, {}, "alice's thread");
    const token = await simulation.run(rival.locker.acquire(KEY).then((lease) => lease.detach()));
    site.cut("alice's thread", ...simulation.servers);
    await expect(simulation.run(alice.locker.adopt(token, BLOCKS))).rejects.toThrow(/thread for maxBlockMs/);
    expect((await simulation.run(rival.locker.adopt(token))).fence).toBe(token.fence);
  });

  test.each(["signal", "close"])(
    "%s ends the wait, and the thread keeps nothing that it gets later",
    async (end) => {
      const { simulation, alice, rival } = await scene();
      await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
      alice.thread.stop(1_000);
      const stop = new AbortController();
      const call = alice.locker.acquire(KEY, { ...BLOCKS, signal: stop.signal }).catch(String);
      await simulation.pass(100);
      if (end === "signal") stop.abort("stopped");
      else void alice.locker.close();
      const endedAt = simulation.clock.now();
      expect(await simulation.run(call)).toMatch(end === "signal" ? "stopped" : "LOCKER_CLOSED");
      expect(simulation.clock.now() - endedAt).toBeLessThan(100);
      await simulation.pass(2_000);
      expect(await simulation.run(rival.locker.inspect(KEY))).toMatchObject({ state: "free" });
    },
  );

  test.each(["lose the lock", "are away"])(
    "a call goes on if the servers %s just after its grant",
    async (fault) => {
      const { site, simulation, alice } = await scene();
      await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
      alice.thread.stop(200);
      const led = alice.locker.lead(KEY, BLOCKS, ({ lease }) => lease.verify());
      await simulation.pass(100);
      if (fault === "are away") site.cut("alice", ...simulation.servers);
      else for (const server of simulation.servers) server.flush();
      await simulation.pass(3 * TTL_MS);
      site.heal("alice", ...simulation.servers);
      expect(await simulation.run(led)).toBe("held");
    },
  );

  test("a call succeeds if its thread is the last to reconnect after a long outage", async () => {
    const { site, simulation, alice } = await scene(1, {}, "alice's thread");
    await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
    site.cut("alice's thread", ...simulation.servers);
    await expect(simulation.run(alice.locker.acquire(KEY, BLOCKS))).rejects.toThrow(/thread for maxBlockMs/);
    await simulation.pass(3 * TTL_MS);
    const work = alice.locker.using(KEY, BLOCKS, (lease) => lease.verify());
    await simulation.pass(100);
    site.heal("alice's thread", ...simulation.servers);
    expect(await simulation.run(work)).toBe("held");
  });

  test("a block between the grant and the lease costs nothing", async () => {
    const { simulation, alice } = await scene();
    await simulation.run(alice.locker.using("first", BLOCKS, () => {}));
    alice.thread.stop(200);
    const work = alice.locker.using(KEY, BLOCKS, (lease) => lease.verify());
    await simulation.pass(100);
    await alice.block(15_000);
    expect(await simulation.run(work)).toBe("held");
  });
});

test("an outage in a block is blamed on the servers", async () => {
  const { site, simulation, alice, take } = await scene();
  const lease = await take();
  await simulation.pass(100);
  site.cut("alice", ...simulation.servers);
  await alice.block(15_000);
  expect(lossOf(lease)?.nodes).toHaveLength(3);
  expect(lossOf(lease)?.message).not.toContain("stood still");
});

test("if the thread ends, the holder is told at once, and keeps the rest of its validity", async () => {
  const { simulation, alice, take } = await scene();
  const lease = await take();
  await simulation.pass(100);
  alice.killThread();
  await simulation.pass(2);
  expect([lease.isHeld(), lossOf(lease)?.message]).toEqual([true, expect.stringContaining("has ended")]);
  expect(await simulation.run(lease.release())).toMatchObject({ outcome: "uncertain" });
});

test(
  "whatever stands still, dies or is cut off, the main thread knows before a rival has the key",
  { tags: ["slow"] },
  async () => {
    const ms = fc.integer({ min: 1, max: 240 }).map((steps) => 50 * steps);
    const kinds = [
      "block",
      "stop thread",
      "suspend",
      "kill thread",
      "cut",
      "heal",
      "flush",
      "step wall",
    ] as const;
    const faults = fc.array(fc.tuple(fc.constantFrom(...kinds), ms), { minLength: 1, maxLength: 5 });
    const calls = fc.constantFrom({}, { ttlMs: 60_000 }, { ttlMs: 2_000 }, { maxHoldMs: 7_000 });
    const property = fc.property(fc.constantFrom(1, 3), calls, faults, async (nodes, call, script) => {
      const { site, simulation, alice, rivalsTurn, take } = await scene(nodes);
      const lease = await take({ ...call, maxBlockMs: 8_000 });
      void rivalsTurn();
      const check = () => expect(site.leases.length > 0 && lease.isHeld()).toBe(false);
      for (const [kind, forMs] of script) {
        const threads = [alice.main, alice.thread];
        if (kind === "stop thread") alice.thread.stop(forMs);
        if (kind === "suspend") for (const each of threads) each.suspend(forMs);
        if (kind === "step wall") for (const each of threads) each.stepWall(forMs - 6_000);
        if (kind === "kill thread") alice.killThread();
        if (kind === "cut" || kind === "heal") site[kind]("alice", ...simulation.servers);
        if (kind === "flush") for (const server of simulation.servers) server.flush();
        await alice.block(forMs, check);
        if (kind !== "block") await simulation.pass(2);
      }
      await alice.block(20_000, check);
    });
    await fc.assert(property, { numRuns: 60 });
  },
);

test("maxHoldMs frees the key of a blocked holder", async () => {
  const { simulation, alice, rivalsTurn, take } = await scene();
  const lease = await take({ ...BLOCKS, maxHoldMs: 12_000 });
  const [began, turn] = [simulation.clock.now(), rivalsTurn()];
  await alice.block(15_000);
  expect((await turn) - began).toBeCloseTo(12_000, -3);
  expect(lossOf(lease)?.lossCause).toBe("max-hold");
});

test("the lease's other methods reach the thread", async () => {
  const events: HoldfastEvent["type"][] = [];
  const observer = (event: HoldfastEvent) => {
    if ("fence" in event) events.push(event.type);
  };
  const { simulation, rival, take } = await scene(3, { observer, quarantineTtlMs: 60_000 });
  const lease = await take();
  await simulation.run(lease.extend(60_000));
  expect(lease.remainingMs()).toBeGreaterThan(50_000);
  expect(await simulation.run(Promise.all([lease.verify(), lease.refresh()]))).toEqual(["held", "verified"]);
  await simulation.run(lease.downgrade());
  expect([lease.shared, await simulation.run(rival.locker.using(KEY, { shared: true }, () => 1))]).toEqual([
    [KEY],
    1,
  ]);
  const token = await simulation.run(lease.detach());
  expect(lease.isHeld()).toBe(false);
  expect((await simulation.run(rival.locker.adopt(token))).fence).toBe(lease.fence);
  expect([...new Set(events)]).toEqual(["acquired", "extended", "released"]);
});

test("a job that blocks is done for its period, and a local waiter gets its turn", async () => {
  const { simulation, alice, rival } = await scene();
  const job = alice.locker.oncePer(
    "day",
    "report",
    BLOCKS,
    () => alice.main.block(15_000) ?? alice.main.sleep(1),
  );
  expect(await simulation.run(job)).toMatchObject({ ran: true });
  const turns = [1, 2].map((turn) => alice.locker.using(KEY, BLOCKS, () => turn));
  expect(await simulation.run(Promise.all(turns))).toEqual([1, 2]);
  await simulation.run(alice.locker.close());
  await simulation.pass(3_600_000);
  expect(await simulation.run(rival.locker.oncePer("day", "report", () => {}))).toEqual({ ran: false });
});

test("a closing locker aborts the signal, and waits for the release", async () => {
  const { simulation, alice, rival, take } = await scene();
  const lease = await take();
  const closed = alice.locker.close();
  await simulation.pass(1_000);
  expect([lossOf(lease)?.lossCause, lease.isHeld()]).toEqual(["closed", true]);
  await simulation.run(Promise.all([lease.release(), closed]));
  expect(await simulation.run(rival.locker.tryAcquire(KEY))).toBeDefined();
});

describe("without maxBlockMs", () => {
  test.each([
    ["between its steps", false],
    ["in the middle of the step", true],
  ])("a lease that is lost to a stall says so %s, and blames no server", async (_, checks) => {
    const { simulation, alice, take } = await scene();
    const lease = await take({});
    await simulation.pass(TTL_MS / 3);
    await alice.block(14_000, () => checks && void lease.isHeld());
    if (!checks) await simulation.pass(2);
    const { message = "", nodes } = lossOf(lease) ?? {};
    const stoodMs = Number(/stood still for at least (\d+) ms.*maxBlockMs/.exec(message)?.[1]);
    expect([stoodMs > (checks ? 7_000 : 13_000), stoodMs <= 14_000, nodes]).toEqual([true, true, []]);
  });

  test("one that nothing would have extended doesn't", async () => {
    const { alice, take } = await scene();
    const lease = await take({ autoExtend: false });
    await alice.block(14_000);
    expect(lossOf(lease)?.message).toMatch(/its validity ends and it was not extended in time/);
  });
});

test("memory mode needs no thread", async () => {
  const site = new Site(1, {});
  const { locker, process } = site.simulation.start("alice", { mode: "memory" });
  const work = locker.using(KEY, BLOCKS, async (lease) => {
    for (let restMs = 1; restMs < 20_000; restMs += 2_700) {
      await process.sleep(restMs);
      process.stop(BLOCKS.maxBlockMs);
      lease.assertHeld();
    }
  });
  await expect(site.simulation.run(work)).resolves.toBeUndefined();
});

test.each<[object, RegExp]>([
  [{ maxBlockMs: -1 }, /maxBlockMs must be a number from 0 to 86400000, got -1/],
  [{ maxBlockMs: Infinity }, /maxBlockMs must/],
  [{ ...BLOCKS, autoExtend: false }, /maxBlockMs must be omitted with autoExtend: false/],
  [BLOCKS, /none can run here: raise ttlMs/],
])("%j is refused where no thread runs, before it locks", async (options, error) => {
  const { simulation, rival } = await scene();
  await expect(simulation.run(rival.locker.acquire(KEY, options))).rejects.toThrow(error);
  expect(await simulation.run(rival.locker.inspect(KEY))).toMatchObject({ state: "free" });
});

test("a nested call may not block for longer than its outer lease allows", async () => {
  const { simulation, alice } = await scene();
  const nested = (outer: object) =>
    simulation.run(
      alice.locker.using(KEY, outer, (within) => alice.locker.using(KEY, { within, ...BLOCKS }, () => 1)),
    );
  await expect(nested({})).rejects.toThrow(/maxBlockMs must be at most that of the outer lease \(0\)/);
  expect(await nested(BLOCKS)).toBe(1);
});
