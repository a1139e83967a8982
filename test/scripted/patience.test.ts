/** Calls wait through a quarantine and a young outage, and fail at once in an old one. The bounds that a program sets hold. */
import { describe, expect, test } from "vitest";

import type { Attempt, Lease, Locker } from "../../src/index.ts";
import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { reasonOf } from "./support/sim-world.ts";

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
  /** The servers return empty. */
  const restart = (downMs: number) => {
    for (const server of simulation.servers) {
      server.resetConnections();
      server.kill();
      simulation.clock.at(simulation.clock.now() + downMs, () => server.start("nothing"));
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
  return { simulation, locker, lease, stall, restart, failureOf };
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

const STRICT = { restartGuard: "strict" } as const;
const [WAIT_MS, QUARANTINE_MS] = [12_800, 10_200];
const computing = { read: () => undefined, compute: () => true };

/** The calls that need no lock from before the servers lost their data. */
const JOBS: Record<string, (locker: Locker, key: string) => Promise<unknown>> = {
  using: (locker, key) => locker.using(key, () => true),
  "two calls for one key": (locker, key) =>
    Promise.all([1, 2].map(() => locker.using(key, () => {}))).then(() => true),
  tryAcquire: async (locker, key) => (await locker.tryAcquire(key))?.isHeld(),
  "using with waitMs 0": (locker, key) => locker.using(key, { waitMs: 0 }, () => true),
  tryUsing: async (locker, key) => (await locker.tryUsing(key, () => {})).ran,
  oncePer: async (locker, key) => (await locker.oncePer("minute", key, () => {})).ran,
  computeOnce: (locker, key) => locker.computeOnce(key, computing),
  "a semaphore's using": (locker, key) => locker.semaphore(key, { permits: 2 }).using(() => true),
  "a semaphore's tryUsing": async (locker, key) =>
    (await locker.semaphore(key, { permits: 2 }).tryUsing(() => {})).ran,
  "several permits": (locker, key) => locker.semaphore(key, { permits: 3 }).using({ permits: 2 }, () => true),
  "a try for several permits": (locker, key) =>
    locker.semaphore(key, { permits: 3 }).using({ permits: 2, waitMs: 0 }, () => true),
  whenFree: (locker, key) => locker.whenFree(key),
  "whenFree with waitMs 0": (locker, key) => locker.whenFree(key, { waitMs: 0 }),
};

describe.each(MODES)("under strict, in %s mode", (mode, nodes) => {
  describe.each(Object.entries(JOBS))("%s", (_, job) => {
    test.each([
      ["on new servers", false],
      ["after a restart", true],
    ])("runs as the first client %s", { tags: ["slow"] }, async (__, wasUsed) => {
      const simulation = new Simulation({ seed: 1, nodes });
      if (wasUsed) {
        const former = simulation.start("former", { mode, ...STRICT });
        await simulation.run(former.locker.init());
        await simulation.run(former.locker.close());
        for (const server of simulation.servers) server.kill();
        for (const server of simulation.servers) server.start("nothing");
      }
      await simulation.pass(25_000);
      expect(await simulation.run(job(simulation.start("job", { mode, ...STRICT }).locker, "k"))).toBe(true);
      expect(simulation.clock.now() - 25_000).toBeLessThan(QUARANTINE_MS + 1_500);
    });

    test.each([1_000, 9_000])(
      "outlasts a restart of %d ms, whenever it begins",
      { tags: ["slow"] },
      async (downMs) => {
        const { simulation, locker, restart } = await start(mode, nodes, STRICT);
        restart(downMs);
        const results = [];
        for (let at = 0; at < downMs + WAIT_MS; at += 700) {
          results.push(job(locker, `k${at}`).catch(String));
          await simulation.pass(700);
        }
        expect(new Set(await simulation.run(Promise.all(results)))).toEqual(new Set([true]));
      },
    );

    test("runs in a process that starts during a restart of 3 s", { tags: ["slow"] }, async () => {
      const { simulation, restart } = await start(mode, nodes, STRICT);
      restart(3_000);
      expect(await simulation.run(job(simulation.start("job", { mode, ...STRICT }).locker, "k"))).toBe(true);
    });

    test.each(["restart", "stall"] as const)(
      "fails when a %s is as old as a default wait, and then at once",
      { tags: ["slow"] },
      async (fault) => {
        const here = await start(mode, nodes, STRICT);
        const { simulation, locker, failureOf } = here;
        here[fault](60_000);
        expect(await failureOf(job(locker, "a"))).toEqual({
          code: "QUORUM_UNREACHABLE",
          ms: expect.closeTo(mode === "quorum" ? WAIT_MS : 10_000, -3),
        });
        await simulation.pass(20_000);
        const { code, ms } = await failureOf(job(locker, "b"));
        expect([code, ms < 20]).toEqual(["QUORUM_UNREACHABLE", true]);
        await simulation.pass(31_000);
        expect(await simulation.run(job(locker, "c"))).toBe(true);
      },
    );

    test("settles while the servers keep restarting", { tags: ["slow"] }, async () => {
      const { simulation, locker, restart, failureOf } = await start(mode, nodes, STRICT);
      for (let at = 6_000; at < 300_000; at += 6_000)
        simulation.clock.at(simulation.clock.now() + at, () => restart(1_000));
      restart(1_000);
      const { code, ms } = await failureOf(job(locker, "k"));
      expect([code, ms < 7 * WAIT_MS]).toEqual(["QUORUM_UNREACHABLE", true]);
    });

    test.each([500, 5_000])("ends on close, %d ms into a restart of 1 s", async (atMs) => {
      const { simulation, locker, restart, failureOf } = await start(mode, nodes, STRICT);
      restart(1_000);
      const call = job(locker, "k");
      call.catch(() => {});
      await simulation.pass(atMs);
      void locker.close({ withinMs: 0 });
      expect(await failureOf(call)).toEqual({ code: "LOCKER_CLOSED", ms: expect.closeTo(0, -1) });
    });
  });

  test("of the single tries that wait out a quarantine, one gets the key and the others see its holder", async () => {
    const { simulation, restart } = await start(mode, nodes, STRICT);
    restart(1_000);
    const tries = ["b", "c", "d"].map((name) =>
      simulation.start(name, { mode, ...STRICT }).locker.attempt("k"),
    );
    const outcomes = (await simulation.run(Promise.all(tries))).map(({ outcome }) => outcome);
    expect(outcomes.sort()).toEqual(["acquired", "held", "held"]);
  });

  test("a job that is later than its period counts for the next one", async () => {
    const { simulation, locker, restart } = await start(mode, nodes, STRICT);
    const tick = () => locker.oncePer(8_000, "job", () => {});
    restart(100);
    const results = [];
    for (let ticks = 0; ticks < 3; ticks++) {
      results.push(tick());
      await simulation.pass(7_000);
      if (ticks === 1) results.push(tick());
      await simulation.pass(1_000);
    }
    const ran = (await simulation.run(Promise.all(results))).map((each) => Number(each.ran));
    expect([(ran[0] ?? 0) + (ran[1] ?? 0), ran[2], ran[3]]).toEqual([1, 0, 1]);
  });

  test("withoutLock waits half a second for an outage, and not at all for a quarantine", async () => {
    const { simulation, locker, restart } = await start(mode, nodes, STRICT);
    restart(3_000);
    const times = [];
    for (const afterMs of [0, 1_000, 4_000]) {
      await simulation.pass(afterMs);
      const began = simulation.clock.now();
      expect(
        await simulation.run(
          locker.computeOnce<unknown>("k", { ...computing, withoutLock: () => "unlocked" }),
        ),
      ).toBe("unlocked");
      times.push(simulation.clock.now() - began);
    }
    expect(times).toEqual([500, 0, 0].map((ms) => expect.closeTo(ms, -2)));
  });

  test("a long ttl doesn't make a single try bear a long outage", async () => {
    const { locker, restart, failureOf } = await start(mode, nodes, {
      ...STRICT,
      ttlMs: 600_000,
      quarantineTtlMs: 600_000,
    });
    restart(60_000);
    expect((await failureOf(locker.tryAcquire("k"))).ms).toBeCloseTo(mode === "quorum" ? 15_000 : 10_000, -2);
  });

  test("leader waits through an outage, unless its locker closes", async () => {
    const { simulation, locker, restart, failureOf } = await start(mode, nodes, STRICT);
    restart(9_000);
    expect(await simulation.run(locker.leader("k"))).toBeUndefined();
    restart(9_000);
    const call = locker.leader("k");
    await simulation.pass(500);
    void locker.close({ withinMs: 0 });
    expect((await failureOf(call)).code).toBe("LOCKER_CLOSED");
  });

  test("an explicit nodeTimeoutMs ends a single try in an outage, but not in a quarantine, and no job", async () => {
    const { simulation, locker, restart, failureOf } = await start(mode, nodes, {
      ...STRICT,
      nodeTimeoutMs: 250,
    });
    restart(2_000);
    const job = locker.oncePer("hour", "job", () => {});
    expect(await failureOf(locker.tryAcquire("k"))).toEqual({
      code: "QUORUM_UNREACHABLE",
      ms: expect.closeTo(50, -2.5),
    });
    await simulation.pass(4_000);
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
    expect((await simulation.run(job)).ran).toBe(true);
  });

  test("a single try fails at once if a quarantine outlasts its waitMs, and inspect doesn't wait for one", async () => {
    const { simulation, locker, restart, failureOf } = await start(mode, nodes, STRICT);
    restart(100);
    await simulation.pass(2_000);
    expect(await failureOf(locker.tryAcquire("k", { waitMs: 5_000 }))).toEqual({
      code: "QUORUM_UNREACHABLE",
      ms: expect.closeTo(0, -1),
    });
    expect((await failureOf(locker.inspect("k"))).ms).toBeLessThan(20);
  });

  test("a new process bears an outage like any other, but fails at once with a wrong password", async () => {
    const { simulation, restart, failureOf } = await start(mode, nodes, STRICT);
    const tryIn = (name: string) =>
      failureOf(simulation.start(name, { mode, ...STRICT }).locker.tryAcquire("k"));
    for (const server of simulation.servers) server.password = "another";
    expect(await tryIn("b")).toEqual({ code: "QUORUM_UNREACHABLE", ms: expect.closeTo(0, -2) });
    restart(60_000);
    const ms = expect.closeTo(mode === "quorum" ? WAIT_MS : 10_000, -2);
    expect(await tryIn("c")).toEqual({ code: "QUORUM_UNREACHABLE", ms });
  });

  test("a new process's single try outlasts a restart of 8 s", async () => {
    const { simulation, restart } = await start(mode, nodes, STRICT);
    restart(8_000);
    const { locker } = simulation.start("b", { mode, ...STRICT });
    expect(await simulation.run(locker.tryAcquire("k"))).toBeDefined();
  });

  test("a process that was frozen in an outage doesn't take it for an old one", async () => {
    const { simulation, restart } = await start(mode, nodes, STRICT);
    const frozen = simulation.start("frozen", { mode, ...STRICT });
    await simulation.run(frozen.locker.ready());
    restart(3_000);
    await simulation.pass(1_000);
    frozen.process.stop(60_000);
    const outcome = new Promise<Attempt>((resolve) =>
      frozen.process.deliver(() => resolve(frozen.locker.attempt("k"))),
    );
    expect((await simulation.run(outcome)).outcome).toBe("acquired");
  });
});

describe.each(MODES)("in %s mode", (mode, nodes) => {
  test.each([true, false])(
    "a call uses all its waitMs after a late reply, with notify: %s",
    async (notify) => {
      const { simulation, locker, stall } = await start(mode, nodes, { notify });
      const held = await simulation.run(simulation.start("b", { mode }).locker.acquire("k"));
      simulation.clock.at(simulation.clock.now() + 600, () => void held.release());
      stall(220);
      expect(await simulation.run(locker.using("k", { waitMs: 1_000 }, () => true))).toBe(true);
    },
  );

  test("an extension outlasts a restart that keeps the data", async () => {
    const { simulation, lease } = await start(mode, nodes, { restartGuard: "trust" });
    for (const server of simulation.servers) {
      server.resetConnections();
      server.kill();
      simulation.clock.at(simulation.clock.now() + 3_000, () => server.start("everything"));
    }
    await simulation.run(lease.extend());
    expect(lease.remainingMs()).toBeGreaterThan(8_000);
  });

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
    [1_900, 2_000, 9_000, "granted"],
    [1_500, 60_000, 9_000, "QUORUM_UNREACHABLE"],
  ])(
    "a default wait outlasts a stall from %d ms before its end, of %d ms, if the lock ends %d ms after it: %s",
    async (beforeMs, ms, afterMs, answer) => {
      const waitMs = mode === "single" ? 10_000 : 12_800;
      const { simulation, locker, stall } = await start(mode, nodes);
      await simulation.run(
        simulation.start("b", { mode, ttlMs: waitMs + afterMs }).locker.acquire("k", { autoExtend: false }),
      );
      const began = simulation.clock.now();
      simulation.clock.at(began + waitMs - beforeMs, () => stall(ms));
      const call = locker.acquire("k").then(
        () => "granted",
        ({ code }) => code,
      );
      expect(await simulation.run(call)).toBe(answer);
      expect(simulation.clock.now() - began).toBeLessThan(2 * waitMs);
    },
  );

  test("a stall delays a process that connects during it", async () => {
    const { simulation, stall } = await start(mode, nodes);
    stall(2_200); // Its first dial times out.
    const { locker } = simulation.start("new", { mode });
    expect((await simulation.run(locker.attempt("k"))).outcome).toBe("acquired");
  });

  test("nodes() and the event report an outage when the silent connections are dropped, while calls wait", async () => {
    const states: string[] = [];
    const { simulation, locker, stall } = await start(mode, nodes, {
      observer: (event) => {
        if (event.type === "node") states.push(event.state);
      },
    });
    states.length = 0;
    stall(5_000);
    const outcome = locker.attempt("k");
    await simulation.pass(2_100);
    const unreachable = Array(nodes).fill("unreachable");
    expect([states, locker.nodes().map(({ state }) => state)]).toEqual([unreachable, unreachable]);
    expect((await simulation.run(outcome)).outcome).toBe("acquired");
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
      expect(simulation.servers.map((server) => server.get("k"))).toEqual(Array(nodes).fill(undefined));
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
  let stalls = 0;
  simulation.server("n1").onCommand = ({ words, writes }) => {
    if (words.includes(last.key) && writes.length === 0 && stalls++ === 0) stall(600);
  };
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

test("an extension that a stall has delayed beyond the clock window counts", async () => {
  const { simulation, lease } = await start("quorum", 3, { nodeTimeoutMs: 1_000 });
  for (const { name } of simulation.servers) simulation.network.path("a", name).delayMs = 300;
  const beganAt = simulation.clock.now();
  await simulation.run(lease.extend());
  expect(simulation.clock.now() - beganAt, "one round").toBeCloseTo(300, -2);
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
