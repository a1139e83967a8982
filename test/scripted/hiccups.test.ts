/** L10: with default options, a stall of up to 2 s fails no call. Whatever bounds a released program has chosen still hold. */
import { describe, expect, test } from "vitest";

import type { Lease, Locker } from "../../src/index.ts";
import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { reasonOf } from "../unit/support/sim-world.ts";

const MODES = [
  ["single", 1],
  ["quorum", 3],
] as const;

async function start(mode: "single" | "quorum", nodes: number, options: SimLockerOptions = {}) {
  const simulation = new Simulation({ seed: 1, nodes });
  const { locker } = simulation.start("a", { mode, ...options });
  await simulation.run(locker.init());
  const lease = await simulation.run(locker.acquire("own"));
  const stall = (ms: number) => {
    for (const server of simulation.servers) {
      server.pause();
      simulation.clock.at(simulation.clock.now() + ms, () => server.resume());
    }
  };
  const failureOf = async (call: Promise<unknown>) => {
    const began = simulation.clock.now();
    const error = await simulation.run(reasonOf(call));
    return {
      code: (error as { code?: string } | undefined)?.code ?? error,
      ms: simulation.clock.now() - began,
    };
  };
  return { simulation, locker, lease, stall, failureOf };
}

const CALLS: Record<string, (locker: Locker, key: string, lease: Lease) => Promise<unknown>> = {
  tryAcquire: async (locker, key) => (await locker.tryAcquire(key))?.isHeld(),
  "tryAcquire of a held key": async (locker) => (await locker.tryAcquire("own")) === undefined,
  "using with waitMs 0": (locker, key) => locker.using(key, { waitMs: 0 }, () => true),
  tryUsing: async (locker, key) => (await locker.tryUsing(key, () => {})).ran,
  oncePer: async (locker, key) => (await locker.oncePer(1_000, key, () => {})).ran,
  "a semaphore's tryAcquire": async (locker, key) =>
    (await locker.semaphore(key, { permits: 2 }).tryAcquire())?.isHeld(),
  "whenFree with waitMs 0": (locker, key) => locker.whenFree(key, { waitMs: 0 }),
  inspect: async (locker) => (await locker.inspect("own")).state === "held",
  leader: async (locker, key) => (await locker.leader(key)) === undefined,
  verify: async (locker, _, lease) => (await locker.verify(lease)) === "held",
  "lease.verify": async (_, __, lease) => (await lease.verify()) === "held",
  "lease.extend": async (_, __, lease) => lease.extend().then(() => true),
};

describe.each(MODES)("in %s mode", (mode, nodes) => {
  // The connections are dropped after 1 s.
  test.each([300, 1_100, 2_000])("a stall of %d ms delays each call, whenever it begins", async (ms) => {
    const { simulation, locker, lease, stall } = await start(mode, nodes);
    stall(ms);
    const results = [];
    for (const at of [0, 1, 2, 3]) {
      for (const [name, call] of Object.entries(CALLS))
        results.push(
          call(locker, `${name} ${at}`, lease)
            .catch(String)
            .then((result) => ({ name, at, result })),
        );
      await simulation.pass(ms * 0.3);
    }
    expect((await simulation.run(Promise.all(results))).filter(({ result }) => result !== true)).toEqual([]);
  });

  test.each([
    [1_000, 2_000, -100, "granted"],
    [1_900, 2_000, 9_000, "ACQUIRE_TIMEOUT"],
    [1_500, 60_000, 9_000, "QUORUM_UNREACHABLE"],
  ])(
    "a default wait outlasts a stall from %d ms before its end, of %d ms, if the lock ends %d ms after it: %s",
    async (beforeMs, ms, afterMs, answer) => {
      const waitMs = mode === "single" ? 10_000 : 12_800;
      const { simulation, locker, stall } = await start(mode, nodes);
      await simulation.run(simulation.start("b", { mode, ttlMs: waitMs + afterMs }).locker.acquire("k"));
      const began = simulation.clock.now();
      simulation.clock.at(began + waitMs - beforeMs, () => stall(ms));
      const call = locker.acquire("k").then(
        () => "granted",
        ({ code }) => code,
      );
      expect(await simulation.run(call)).toBe(answer);
      expect(Math.abs(simulation.clock.now() - began - waitMs - 1_000)).toBeLessThan(1_000);
    },
  );

  test("a stall delays a process that connects during it", async () => {
    const { simulation, stall } = await start(mode, nodes);
    stall(2_200); // Its first dial times out.
    const { locker } = simulation.start("new", { mode });
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
  });

  test("after 2.5 s of silence, nodes() and the event report an outage, and a single try fails at once", async () => {
    const states: string[] = [];
    const { simulation, locker, stall, failureOf } = await start(mode, nodes, {
      observer: (event) => void (event.type === "node" && states.push(event.state)),
    });
    states.length = 0;
    stall(60_000);
    const first = failureOf(locker.tryAcquire("k"));
    expect(await first).toMatchObject({ code: "QUORUM_UNREACHABLE", ms: expect.closeTo(2_500, -2) });
    await simulation.pass(2);
    const unreachable = Array(nodes).fill("unreachable");
    expect([states, locker.nodes().map(({ state }) => state)]).toEqual([unreachable, unreachable]);
    expect(await failureOf(locker.tryAcquire("k"))).toEqual({ code: "QUORUM_UNREACHABLE", ms: 0 });
  });

  test("a refused connection fails a single try within one redial, also during a stall", async () => {
    const { simulation, locker, stall, failureOf } = await start(mode, nodes);
    stall(60_000);
    void locker.tryAcquire("other").catch(() => {});
    await simulation.pass(1_200);
    for (const server of simulation.servers) {
      server.resetConnections();
      server.kill();
    }
    const { code, ms } = await failureOf(locker.tryAcquire("k"));
    expect([code, ms < 200]).toEqual(["QUORUM_UNREACHABLE", true]);
  });

  test.each<[string, SimLockerOptions, (locker: Locker) => Promise<unknown>, number]>([
    ["an explicit nodeTimeoutMs", { nodeTimeoutMs: 250 }, (locker) => locker.tryAcquire("k"), 250],
    ["a positive waitMs", {}, (locker) => locker.acquire("k", { waitMs: 600 }), 600],
    ["a positive waitMs of the locker", { waitMs: 600 }, (locker) => locker.tryAcquire("k"), 600],
    [
      "that of a semaphore's call",
      {},
      (locker) => locker.semaphore("k", { permits: 2 }).acquire({ waitMs: 100 }),
      500,
    ],
    ["that of whenFree", {}, (locker) => locker.whenFree("k", { waitMs: 600 }), 600],
  ])("%s stays strict", async (_, options, call, endsAfterMs) => {
    const { locker, stall, failureOf } = await start(mode, nodes, options);
    stall(2_000);
    expect(await failureOf(call(locker))).toEqual({
      code: "QUORUM_UNREACHABLE",
      ms: expect.closeTo(endsAfterMs, -2),
    });
  });

  test.each([100, 700, 1_500])(
    "a signal ends a call %d ms into a stall, and no lock stays behind",
    async (atMs) => {
      const { simulation, locker, stall, failureOf } = await start(mode, nodes);
      const stop = new AbortController();
      const { signal } = stop;
      stall(2_000);
      simulation.clock.at(simulation.clock.now() + atMs, () => stop.abort("stopped"));
      const calls = [locker.tryAcquire("k", { signal }), locker.whenFree("k", { waitMs: 0, signal })];
      const ended = Promise.all(calls.map(reasonOf)).then((reasons) => Promise.reject(reasons));
      expect(await failureOf(ended)).toEqual({ code: ["stopped", "stopped"], ms: expect.closeTo(atMs, 0) });
      await simulation.pass(3_000);
      expect(simulation.servers.map((server) => server.holderOf("k"))).toEqual(Array(nodes).fill(undefined));
    },
  );

  test("close ends the calls that wait for a silent server", async () => {
    const { simulation, locker, stall, failureOf } = await start(mode, nodes);
    stall(60_000);
    const call = locker.tryAcquire("k");
    await simulation.pass(2_200);
    void locker.close({ withinMs: 0 });
    expect(await failureOf(call)).toEqual({ code: "LOCKER_CLOSED", ms: 0 });
  });
});

describe.each([400, 1_500])("a stall of %d ms only delays the first lock on new servers", (ms) => {
  async function outcomeOf(options: SimLockerOptions, atMs: number): Promise<string> {
    const simulation = new Simulation({ seed: 1, nodes: 3 });
    for (const server of simulation.servers) {
      simulation.clock.at(atMs, () => server.pause());
      simulation.clock.at(atMs + ms, () => server.resume());
    }
    return (await simulation.run(simulation.start("a", options).locker.attempt("k"))).outcome;
  }

  test("under trust, in whichever round trip it begins", async () => {
    for (let atMs = 0; atMs < 3; atMs += 0.25)
      expect(await outcomeOf({ restartGuard: "trust" }, atMs), `at ${atMs} ms`).toBe("acquired");
  });

  test("under first-use, if it delays the first readings", async () => {
    expect(await outcomeOf({ restartGuard: "first-use" }, 0.4)).toBe("acquired");
  });
});

test("a semaphore whose reading of the slots meets a stall doesn't call its free permit held", async () => {
  const { simulation, locker, stall } = await start("single", 1);
  const other = simulation.start("b", { mode: "single" }).locker;
  const semaphore = locker.semaphore("s", { permits: 2 });
  // It prefers the slot that it used last, which the other process then has.
  const last = await simulation.run(semaphore.acquire());
  await simulation.run(last.release());
  await simulation.run(other.acquire(last.key));
  simulation.server("n1").executed = ({ vote }) => void (vote.kind === "refused" && stall(600));
  expect((await simulation.run(semaphore.attempt())).outcome).toBe("acquired");
});

test.each([
  [10_000, 1_500],
  [1_000, 300],
])(
  "with a period of %d ms, a job that a stall of %d ms delays runs once, and so does the next",
  async (periodMs, stallMs) => {
    const { simulation, locker, stall } = await start("quorum", 3);
    const other = simulation.start("b").locker;
    await simulation.run(other.ready());
    const tick = () => Promise.all([locker, other].map((each) => each.oncePer(periodMs, "job", () => {})));
    stall(stallMs);
    const first = tick();
    await simulation.pass(periodMs);
    const ticks = await simulation.run(Promise.all([first, tick()]));
    expect(ticks.map((results) => results.filter(({ ran }) => ran).length)).toEqual([1, 1]);
  },
);

test.each(["refresh", "verify", "adopt"] as const)(
  "%s succeeds if connections return during its read",
  async (call) => {
    const { simulation, locker, lease } = await start("quorum", 3);
    await simulation.pass(10);
    const token = call === "adopt" ? await simulation.run(lease.detach()) : undefined;
    simulation.network.distanceMs.set("n3", 40);
    for (const server of simulation.servers.slice(0, 2)) server.resetConnections();
    await simulation.pass(0.6);
    const result = call === "adopt" ? locker.adopt(token!).then(() => "held") : lease[call]();
    expect(await simulation.run<string>(result)).toBe(call === "refresh" ? "extended" : "held");
  },
);

test("a request that a stall has made late is not blamed on a clock", async () => {
  const { simulation, lease } = await start("quorum", 3, { nodeTimeoutMs: 1_000 });
  for (const { name } of simulation.servers) simulation.network.path("a", name).delayMs = 300;
  const beganAt = simulation.clock.now();
  await expect(simulation.run(lease.extend())).rejects.toThrow(/the request came 30\d ms late/);
  expect(simulation.clock.now() - beganAt, "two rounds").toBeCloseTo(600, -2);
});

test("a single try outlasts a stall that follows seconds of late requests", async () => {
  const { simulation, locker, stall } = await start("quorum", 3);
  const delay = (ms: number) => {
    for (const { name } of simulation.servers) simulation.network.path("a", name).delayMs = ms;
  };
  delay(150); // Every request is late.
  const outcome = locker.attempt("k");
  await simulation.pass(4_500);
  delay(0);
  stall(1_500);
  expect((await simulation.run(outcome)).outcome).toBe("acquired");
});

test("an extension has the same patience", async () => {
  const { simulation, lease, stall } = await start("quorum", 3);
  const delay = (ms: number) => {
    for (const { name } of simulation.servers) simulation.network.path("a", name).delayMs = ms;
  };
  delay(150);
  const extended = lease.extend().then(() => lease.remainingMs());
  await simulation.pass(4_500);
  delay(0);
  stall(1_500);
  expect(await simulation.run(extended)).toBeGreaterThan(8_000);
});
