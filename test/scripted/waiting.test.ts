/** The order and cost of waiting for a lock while servers, networks and processes fail. */
import { describe, expect, test } from "vitest";

import {
  AcquireTimeoutError,
  fixedRetry,
  type Lease,
  LockerClosedError,
  QuorumUnreachableError,
} from "../../src/index.ts";
import {
  client,
  NODE_TIMEOUT_MS,
  ONE_WAY_MS,
  reasonOf,
  ROUND_TRIP_MS,
  timed,
  TTL_MS,
  type World,
  world,
} from "./support/sim-world.ts";

/** The longest time between two polls of a waiter. */
const RECHECK_MS_MAX = 750;

/** `client` holds the lock, and `other` has joined the queue. */
async function heldAndWaitedFor(
  here: World,
  waitMs = 10 * TTL_MS,
): Promise<{ lease: Lease; waiting: Promise<Lease> }> {
  const { simulation } = here;
  const lease = await simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
  const waiting = client(here, 1).locker.acquire("k", { waitMs });
  waiting.catch(() => {});
  await simulation.pass(50);
  return { lease, waiting };
}

describe("calls within one process", () => {
  test("local waiters get the lock in FIFO order, each in one round trip and with a larger fence", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const leases: Lease[] = [];
    const gaps: number[] = [];
    let releasedAt = here.now();
    const served: number[] = [];
    const one = async (index: number): Promise<void> => {
      const lease = await locker.acquire("k");
      if (index > 0) gaps.push(here.now() - releasedAt);
      served.push(index);
      leases.push(lease);
      releasedAt = here.now();
      await lease.release();
    };
    await here.simulation.run(Promise.all(Array.from({ length: 10 }, (_, index) => one(index))));
    expect(served).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    const fences = leases.map(({ fence }) => fence);
    expect(fences).toEqual([...new Set(fences)].sort((a, b) => a - b));
    expect(new Set(leases.map(({ holder }) => holder)).size).toBe(10);
    for (const gap of gaps) expect(gap).toBeCloseTo(ROUND_TRIP_MS, 3);
    // Ten acquires and ten releases, on each of five nodes.
    expect([here.traffic.about("k").length, here.traffic.grants("k").length]).toEqual([100, 50]);
  });

  test("an aborted local waiter leaves the queue at once, and the next one moves up", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k"));
    const giveUp = new AbortController();
    const second = reasonOf(locker.acquire("k", { signal: giveUp.signal }));
    const third = locker.acquire("k");
    await here.simulation.pass(10);
    giveUp.abort(new Error("changed my mind"));
    const { value, tookMs } = await timed(here, second);
    expect([value, tookMs]).toEqual([new Error("changed my mind"), 0]);
    await here.simulation.run(lease.release());
    expect((await here.simulation.run(third)).fence).toBeGreaterThan(lease.fence);
  });

  test("acquire times out after exactly waitMs, whether the holder is local or remote", async () => {
    const here = await world("a b");
    await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
    for (const waitMs of [7, 250, 1_234]) {
      for (const { locker } of here.clients) {
        const { value, tookMs } = await timed(here, reasonOf(locker.acquire("k", { waitMs })));
        expect(value).toBeInstanceOf(AcquireTimeoutError);
        expect(tookMs - waitMs).toBeGreaterThanOrEqual(-0.001);
        expect(tookMs - waitMs).toBeLessThanOrEqual(1); // A machine's timers count in ms.
      }
    }
  });

  test("a local waiter's timeout error gives the holder and its position in the queue", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k", { owner: "first" }));
    const waiting = [300, 200, 100].map((waitMs) => reasonOf(locker.acquire("k", { waitMs })));
    const errors = await here.simulation.run(Promise.all(waiting));
    expect(errors.map((error) => (error as AcquireTimeoutError).ahead)).toEqual([1, 2, 3]);
    expect(String(errors[0])).toContain(`this process holds it as ${lease.holder}`);
    expect(String(errors[2])).toContain("3 calls of this process ahead");
  });

  test("all local waiters report unreachable servers, although only the first one made attempts", async () => {
    const here = await world("a");
    for (const server of here.simulation.servers) server.kill();
    await here.simulation.pass(100);
    const { locker } = client(here, 0);
    const first = reasonOf(locker.acquire("k", { waitMs: 900 }));
    const second = reasonOf(locker.acquire("k", { waitMs: 500 }));
    expect(await here.simulation.run(second)).toBeInstanceOf(QuorumUnreachableError);
    expect(await here.simulation.run(first)).toBeInstanceOf(QuorumUnreachableError);
  });

  test("rejects at once with QUEUE_FULL beyond queueLengthMax, but not for other keys or tryAcquire", async () => {
    const here = await world("a", { queueLengthMax: 2 });
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k"));
    const waiting = [1, 2].map(() => locker.acquire("k"));
    const { value, tookMs } = await timed(here, reasonOf(locker.acquire("k")));
    expect(value).toMatchObject({ code: "QUEUE_FULL" });
    expect(tookMs).toBe(0);
    // The queue limit does not apply to other keys or to a single attempt.
    await here.simulation.run(locker.acquire("other"));
    expect(await here.simulation.run(locker.tryAcquire("k"))).toBeUndefined();
    await here.simulation.run(lease.release());
    for (const next of waiting) await here.simulation.run((await here.simulation.run(next)).release());
  });

  test("local calls with overlapping key sets don't deadlock", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const done: string[] = [];
    const section = async (...keys: string[]): Promise<void> => {
      const lease = await locker.acquire(keys);
      await client(here, 0).process.sleep(5);
      await lease.release();
      done.push(keys.join(""));
    };
    const all = [section("x", "y"), section("y", "z"), section("z", "x"), section("w"), section("y")];
    await here.simulation.run(Promise.all(all), 1_000);
    // Each call waits only for earlier calls that share a key with it.
    expect(done).toEqual(["xy", "w", "yz", "y", "zx"]);
  });

  test("a local waiter gets the lock when the previous lease expires without a release", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k", { autoExtend: false }));
    const next = locker.acquire("k");
    const { value, tookMs } = await timed(here, next);
    expect(lease.isHeld()).toBe(false);
    expect(value.fence).toBeGreaterThan(lease.fence);
    expect(tookMs).toBeLessThan(TTL_MS + 10);
  });
});

describe("local hand-overs", () => {
  test("a chain of local hand-overs is limited, so that other processes get the lock too", async () => {
    const here = await world("a b");
    const [a, b] = [client(here, 0), client(here, 1)];
    let isOn = true;
    const loop = async (): Promise<void> => {
      while (isOn) await (await a.locker.acquire("k")).release();
    };
    const loops = Promise.all([loop(), loop(), loop()]);
    await here.simulation.pass(20);
    const { tookMs } = await timed(
      here,
      b.locker.acquire("k", { waitMs: 5_000 }).then((lease) => lease.release()),
    );
    expect(tookMs).toBeLessThan(32 * ROUND_TRIP_MS + 10);
    isOn = false;
    await here.simulation.run(loops);
  });

  test("a local hand-over without a quorum leaves neither the old lock nor the new one", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const { servers, network } = here.simulation;
    const lease = await here.simulation.run(locker.acquire("k"));
    const next = reasonOf(locker.acquire("k", { waitMs: 300 }));
    for (const { name } of servers.slice(0, 3)) network.cut("a", name);
    const { value: report, tookMs } = await timed(here, lease.release());
    expect(report.outcome).toBe("uncertain");
    expect(tookMs).toBeLessThan(TTL_MS / 20 + 3); // One node timeout for both, and a turn each.
    expect(await here.simulation.run(next)).toBeInstanceOf(QuorumUnreachableError);
    network.healAll();
    await here.simulation.pass(50);
    expect(servers.map((server) => server.get("k"))).toEqual(Array(5).fill(undefined));
  });

  test("a node that missed a local hand-over has the old lock removed when it reconnects", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const { servers, network } = here.simulation;
    const lease = await here.simulation.run(locker.acquire("k"));
    const next = locker.acquire("k");
    network.cut("a", "n5");
    const { outcome, uncertain } = await here.simulation.run(lease.release());
    expect(outcome).toBe("released");
    expect(uncertain).toContain("n5");
    const second = await here.simulation.run(next);
    expect(servers.map((server) => server.get("k"))).toEqual([...Array(4).fill(second.holder), lease.holder]);
    // It loses the connection, and with it whatever was on the way.
    servers[4]?.kill();
    network.healAll();
    servers[4]?.start("everything");
    await here.simulation.run(locker.ready());
    await here.simulation.pass(300);
    expect(servers[4]?.get("k")).not.toBe(lease.holder);
    expect(second.isHeld()).toBe(true);
  });

  test("a local hand-over to a call that aborts meanwhile frees the lock", async () => {
    const here = await world("a b");
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k"));
    const giveUp = new AbortController();
    const next = reasonOf(locker.acquire("k", { signal: giveUp.signal }));
    const released = lease.release();
    await here.simulation.pass(ONE_WAY_MS);
    giveUp.abort(new Error("too late"));
    await here.simulation.run(Promise.all([next, released]));
    expect(await next).toEqual(new Error("too late"));
    await here.simulation.pass(ROUND_TRIP_MS);
    const { tookMs } = await timed(here, client(here, 1).locker.acquire("k"));
    expect(tookMs).toBeLessThan(2 * ROUND_TRIP_MS);
  });

  test("a local hand-over waits for an extension in flight", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const lease = await here.simulation.run(locker.acquire("k"));
    const next = locker.acquire("k");
    await here.simulation.pass(100);
    const extension = reasonOf(lease.extend());
    const released = lease.release();
    await here.simulation.run(Promise.all([extension, released]));
    const second = await here.simulation.run(next);
    await here.simulation.pass(10);
    const holders = here.simulation.servers.map((server) => server.get("k"));
    expect(holders).toEqual(Array(5).fill(second.holder));
  });
});

describe("between processes", () => {
  test("a release notifies only the longest waiter, which gets the lock one round trip later", async () => {
    const here = await world("a b c");
    const { lease, waiting } = await heldAndWaitedFor(here);
    const third = client(here, 2).locker.acquire("k", { waitMs: 10 * TTL_MS });
    await here.simulation.pass(50);
    here.traffic.clear();
    const [{ value, tookMs }] = await Promise.all([timed(here, waiting), lease.release()]);
    // The release to the nodes, the notice back, and the attempt.
    expect(tookMs).toBeLessThan(2 * ROUND_TRIP_MS + 0.001);
    expect(value.fence).toBeGreaterThan(lease.fence);
    // The third was not even woken.
    expect(here.traffic.of("c")).toEqual([]);
    const { tookMs: again } = await timed(here, Promise.all([value.release(), third]));
    expect(again).toBeLessThan(2 * ROUND_TRIP_MS + 0.001);
  });

  test("a waiter makes at most four attempts to join the queue, and at most four a second after that", async () => {
    const here = await world("a b");
    await heldAndWaitedFor(here);
    const asked = here.traffic.about("k", "b").length / 5;
    expect(asked).toBeLessThanOrEqual(4); // One at first, one to join the queue, and the rest while subscribing.
    here.traffic.clear();
    await here.simulation.pass(1_000);
    expect(here.traffic.about("k", "b").length / 5).toBeLessThanOrEqual(4);
  });

  test.each([
    ["lost", { lossChance: 1, doublingChance: 0, delayMsMax: 0 }, RECHECK_MS_MAX + 5],
    ["up to 250 ms late", { lossChance: 0, doublingChance: 0, delayMsMax: 250 }, 255],
    ["doubled", { lossChance: 0, doublingChance: 1, delayMsMax: 0 }, 2 * ROUND_TRIP_MS + 0.001],
  ])("a waiter gets the lock within a bounded time if notifications are %s", async (_, weather, boundMs) => {
    const here = await world("a b");
    for (const server of here.simulation.servers) server.noticeWeather = weather;
    const { lease, waiting } = await heldAndWaitedFor(here);
    const [{ value, tookMs }] = await Promise.all([timed(here, waiting), lease.release()]);
    expect(tookMs).toBeLessThan(boundMs);
    expect(value.isHeld()).toBe(true);
  });

  test("a waiter whose subscriptions drop still gets the lock within one polling interval", async () => {
    const here = await world("a b");
    const { lease, waiting } = await heldAndWaitedFor(here);
    for (const { name } of here.simulation.servers) client(here, 1).deafen(name);
    const [{ tookMs }] = await Promise.all([timed(here, waiting), lease.release()]);
    expect(tookMs).toBeLessThan(RECHECK_MS_MAX + 5);
  });

  test("a killed waiter delays the next one by at most one polling interval", async () => {
    const here = await world("a b c");
    const { lease } = await heldAndWaitedFor(here);
    const third = client(here, 2).locker.acquire("k", { waitMs: 10 * TTL_MS });
    await here.simulation.pass(50);
    client(here, 1).crash();
    // A server that has not noticed the disconnect still notifies the dead waiter.
    await here.simulation.pass(5);
    const [{ tookMs }] = await Promise.all([timed(here, third), lease.release()]);
    expect(tookMs).toBeLessThan(RECHECK_MS_MAX + 5);
  });

  test("a waiter that is notified while paused delays the others by less than 1 s", async () => {
    const here = await world("a b c");
    const { lease } = await heldAndWaitedFor(here);
    const third = client(here, 2).locker.acquire("k", { waitMs: 10 * TTL_MS });
    await here.simulation.pass(50);
    client(here, 1).process.stop(5_000);
    const [{ value, tookMs }] = await Promise.all([timed(here, third), lease.release()]);
    expect(tookMs).toBeLessThan(RECHECK_MS_MAX + 5);
    // It is notified only once, so it does not delay later waiters.
    const fourth = client(here, 0).locker.acquire("k", { waitMs: 10 * TTL_MS });
    await here.simulation.pass(50);
    const [{ tookMs: next }] = await Promise.all([timed(here, fourth), value.release()]);
    expect(next).toBeLessThan(2 * ROUND_TRIP_MS + 0.001);
  });

  test("a process pause during an attempt doesn't lengthen the backoff", { tags: "slow" }, async () => {
    for (let seed = 0; seed < 30; seed++) {
      const here = await world(`a${seed}`);
      const { locker, process } = client(here, 0);
      const lease = locker.acquire("k", { waitMs: 10 * TTL_MS });
      await here.simulation.pass(ONE_WAY_MS); // The replies are on their way.
      process.stop(2 * TTL_MS);
      const { tookMs } = await timed(here, lease);
      expect(tookMs - 2 * TTL_MS).toBeLessThan(2 * NODE_TIMEOUT_MS + 2 * ROUND_TRIP_MS);
    }
  });

  test("tryAcquire repeats an attempt that failed only because the process paused", async () => {
    const here = await world("a");
    const { locker, process } = client(here, 0);
    const lease = locker.tryAcquire("k");
    await here.simulation.pass(ONE_WAY_MS);
    process.stop(2 * TTL_MS);
    expect((await here.simulation.run(lease))?.isHeld()).toBe(true);
  });

  test("tryAcquire reports an unknown outcome, not contention, if every grant comes too late", async () => {
    const here = await world("a", { nodeTimeoutMs: 400, minValidityMs: 1_550 });
    here.simulation.network.weather = { delayMsMin: 90, delayMsMax: 90, stormChance: 0, stormMs: 0 };
    const { locker } = client(here, 0);
    const attempt = await here.simulation.run(locker.attempt("k"));
    expect(attempt).toMatchObject({ outcome: "unknown", error: { code: "QUORUM_UNREACHABLE" } });
    expect(attempt.outcome === "unknown" && attempt.error.message).toContain(
      '"k" was granted with too little validity',
    );
    const error = await here.simulation.run(reasonOf(locker.acquire("k", { waitMs: 600 })));
    expect(error).toMatchObject({ code: "QUORUM_UNREACHABLE" });
    await here.simulation.pass(TTL_MS);
    expect(here.simulation.servers.map((server) => server.get("k"))).toEqual(Array(5).fill(undefined));
  });

  test("a single try on slow servers makes no more attempts after a quiet time than before", async () => {
    const here = await world("a", { nodeTimeoutMs: 400, minValidityMs: 1_550 });
    here.simulation.network.weather = { delayMsMin: 90, delayMsMax: 90, stormChance: 0, stormMs: 0 };
    const grantsAfter = async (quietMs: number) => {
      await here.simulation.pass(quietMs);
      here.traffic.clear();
      const error = await here.simulation.run(reasonOf(client(here, 0).locker.acquire("k", { waitMs: 0 })));
      expect(String(error)).toContain("too little validity");
      return here.traffic.grants("k").length;
    };
    const usual = await grantsAfter(0);
    expect(await grantsAfter(600_000)).toBe(usual);
  });

  test("a waiter that aborts just as it is notified passes the notification on", async () => {
    const here = await world("a b c");
    const giveUp = new AbortController();
    const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
    const second = reasonOf(client(here, 1).locker.acquire("k", { signal: giveUp.signal }));
    await here.simulation.pass(50);
    const third = client(here, 2).locker.acquire("k");
    await here.simulation.pass(50);
    const released = lease.release();
    await here.simulation.pass(ONE_WAY_MS); // The notice is on its way.
    giveUp.abort(new Error("too late"));
    const { tookMs } = await timed(here, third);
    expect(tookMs).toBeLessThan(4 * ROUND_TRIP_MS);
    expect(await here.simulation.run(second)).toEqual(new Error("too late"));
    await here.simulation.run(released);
  });

  test(
    "after a holder is killed, all 20 waiters get the lock soon after it expires",
    { tags: "slow" },
    async () => {
      const names = Array.from({ length: 20 }, (_, index) => `w${index}`);
      const here = await world(["a", ...names].join(" "));
      const lease = await here.simulation.run(client(here, 0).locker.acquire("k"));
      const turns = here.clients.slice(1).map(async ({ locker }) => {
        const mine = await locker.acquire("k", { waitMs: 5 * TTL_MS });
        const at = here.now();
        await mine.release();
        return at;
      });
      await here.simulation.pass(100);
      client(here, 0).crash();
      const expiresAt = here.now() + lease.remainingMs();
      const at = (await here.simulation.run(Promise.all(turns))).sort((a, b) => a - b);
      // The ttl's safety margin, plus one poll.
      expect((at[0] ?? 0) - expiresAt).toBeLessThan(600);
      expect((at.at(-1) ?? 0) - (at[0] ?? 0)).toBeLessThan(20 * 10 * ROUND_TRIP_MS);
    },
  );

  test(
    "a client that acquires and releases in a loop does not starve the others",
    { tags: "slow" },
    async () => {
      const here = await world("a b c d e");
      const turns = here.clients.map(() => 0);
      let longestMs = 0;
      const end = here.now() + 1_000;
      const loops = here.clients.map(async ({ locker }, index) => {
        while (here.now() < end) {
          const began = here.now();
          const lease = await locker.acquire("k");
          longestMs = Math.max(longestMs, here.now() - began);
          turns[index] = (turns[index] ?? 0) + 1;
          await lease.release();
        }
      });
      await here.simulation.run(Promise.all(loops));
      const mean = turns.reduce((sum, each) => sum + each, 0) / turns.length;
      expect(Math.min(...turns)).toBeGreaterThan(0.5 * mean);
      expect(mean).toBeGreaterThan(100);
      expect(longestMs).toBeLessThan(100);
    },
  );

  test(
    "100 simultaneous contenders all get the lock, with fewer than 12 requests each per node",
    { tags: "slow" },
    async () => {
      const names = Array.from({ length: 100 }, (_, index) => `h${index}`);
      const here = await world(names.join(" "));
      const turns = here.clients.map(async ({ locker }) => {
        await (await locker.acquire("k", { waitMs: 60_000 })).release();
      });
      await here.simulation.run(Promise.all(turns), 2_000);
      const requests = here.traffic.all.length / (100 * 5);
      expect(requests).toBeLessThan(12);
    },
  );

  test("all contenders get the lock after a partition heals", { tags: "slow" }, async () => {
    const names = Array.from({ length: 20 }, (_, index) => `p${index}`);
    const here = await world(names.join(" "));
    const { network, servers } = here.simulation;
    let served = 0;
    const turns = here.clients.map(async ({ locker, process }) => {
      const lease = await locker.acquire("k", { waitMs: 60_000 });
      await process.sleep(20);
      await lease.release();
      served++;
    });
    await here.simulation.pass(50);
    for (const name of names.slice(0, 10))
      for (const server of servers.slice(0, 3)) network.cut(name, server.name);
    await here.simulation.pass(TTL_MS + 1_000);
    // Clients that reach a quorum are served once the isolated holder's lock has expired.
    expect(served).toBeGreaterThanOrEqual(10);
    network.healAll();
    await here.simulation.run(Promise.all(turns), 10_000);
    expect(served).toBe(20);
  });

  test("a multi-key waiter passes on a notification that it can't use", async () => {
    const here = await world("a b c d");
    const [a, b, c, d] = [0, 1, 2, 3].map((index) => client(here, index).locker);
    const x = await here.simulation.run(a?.acquire("x", { autoExtend: true }) ?? Promise.reject(new Error()));
    const y = await here.simulation.run(b?.acquire("y", { autoExtend: true }) ?? Promise.reject(new Error()));
    const both = c?.acquire(["x", "y"], { waitMs: 10 * TTL_MS });
    await here.simulation.pass(50);
    const onlyX = d?.acquire("x", { waitMs: 10 * TTL_MS }) ?? Promise.reject(new Error());
    await here.simulation.pass(50);
    const [{ tookMs }] = await Promise.all([timed(here, onlyX), x.release()]);
    expect(tookMs).toBeLessThan(5 * ROUND_TRIP_MS);
    await here.simulation.run((await onlyX).release());
    await here.simulation.run(y.release());
    expect((await here.simulation.run(both ?? Promise.reject(new Error()))).keys).toEqual(["x", "y"]);
  });
});

describe("a client that releases a lock with waiters", () => {
  test("a client that releases and immediately re-acquires goes behind an existing waiter", async () => {
    const here = await world("a b", {}, 1);
    here.simulation.network.weather = { delayMsMin: 0.1, delayMsMax: 0.3, stormChance: 0, stormMs: 0 };
    for (let round = 0; round < 20; round++) {
      const { lease, waiting } = await heldAndWaitedFor(here);
      const order: string[] = [];
      const noted = async (name: string, acquired: Promise<Lease>): Promise<void> => {
        const mine = await acquired;
        order.push(name);
        await mine.release();
      };
      const again = lease.release().then(() => noted("the same", client(here, 0).locker.acquire("k")));
      await here.simulation.run(Promise.all([noted("the other", waiting), again]));
      expect(order).toEqual(["the other", "the same"]);
      await here.simulation.pass(100);
    }
  });
});

describe("with notify: false", () => {
  test("with notify: false, a waiter polls at the retry strategy's interval", async () => {
    const here = await world("a b", { notify: false, retry: fixedRetry(100) });
    const { waiting } = await heldAndWaitedFor(here, 1_000);
    here.traffic.clear();
    await here.simulation.pass(500);
    // An attempt that is refused writes nothing.
    expect(here.traffic.about("k", "b").filter(({ writes }) => writes.length === 0)).toHaveLength(5 * 5);
    expect(await here.simulation.run(reasonOf(waiting))).toBeInstanceOf(AcquireTimeoutError);
  });

  test("acquire gives up when its retry strategy runs out, even before waitMs", async () => {
    const here = await world("a b", { notify: false });
    await here.simulation.run(client(here, 0).locker.acquire("k"));
    const retry = { retryCount: 3, retryDelay: 50, retryJitter: 0 };
    const { value, tookMs } = await timed(
      here,
      reasonOf(client(here, 1).locker.acquire("k", { retry, waitMs: 10_000 })),
    );
    expect(value).toMatchObject({ code: "ACQUIRE_TIMEOUT", attempts: 4 });
    // Each timer may be up to 1 ms late.
    expect(tookMs).toBeGreaterThanOrEqual(3 * 50 + 4 * ROUND_TRIP_MS);
    expect(tookMs).toBeLessThan(3 * 51 + 4 * ROUND_TRIP_MS);
  });

  test("a retry strategy that returns an invalid delay rejects its call without delaying later calls", async () => {
    const here = await world("a b", { notify: false });
    const lease = await here.simulation.run(client(here, 0).locker.acquire("k"));
    const { locker } = client(here, 1);
    const error = await here.simulation.run(reasonOf(locker.acquire("k", { retry: () => Number.NaN })));
    expect(error).toMatchObject({ code: "OPTION_RANGE" });
    await here.simulation.run(lease.release());
    const { tookMs } = await timed(here, locker.acquire("k"));
    expect(tookMs).toBeLessThan(3 * ROUND_TRIP_MS);
  });
});

describe("cleanup", () => {
  test("close() rejects all waiters, and leaves no lock, connection or timer", async () => {
    const here = await world("a b");
    const { lease, waiting } = await heldAndWaitedFor(here);
    const queued = client(here, 1).locker.acquire("k");
    const reasons = [waiting, queued].map(reasonOf);
    await here.simulation.pass(10);
    await here.simulation.run(client(here, 1).locker.close());
    for (const reason of await here.simulation.run(Promise.all(reasons)))
      expect(reason).toBeInstanceOf(LockerClosedError);
    await here.simulation.run(lease.release());
    await here.simulation.run(client(here, 0).locker.close());
    await here.simulation.pass(30_000);
    expect(here.simulation.clock.pending).toBe(0);
    expect(here.simulation.servers.map((server) => server.get("k"))).toEqual(Array(5).fill(undefined));
  });

  test("aborting an acquire while its attempt is in flight leaves no lock", async () => {
    const here = await world("a");
    const giveUp = new AbortController();
    const reason = reasonOf(client(here, 0).locker.acquire("k", { signal: giveUp.signal }));
    await here.simulation.pass(ONE_WAY_MS / 2);
    giveUp.abort(new Error("too late"));
    expect(await here.simulation.run(reason)).toEqual(new Error("too late"));
    await here.simulation.pass(5 * ROUND_TRIP_MS);
    expect(here.traffic.grants("k").length).toBe(5);
    expect(here.simulation.servers.map((server) => server.get("k"))).toEqual(Array(5).fill(undefined));
  });

  test("closing a locker while an attempt is in flight leaves no lock", async () => {
    const here = await world("a");
    const { locker } = client(here, 0);
    const reason = reasonOf(locker.acquire("k"));
    await here.simulation.pass(ONE_WAY_MS / 2);
    await here.simulation.run(locker.close());
    expect(await reason).toBeInstanceOf(LockerClosedError);
    await here.simulation.pass(1);
    expect(here.simulation.servers.map((server) => server.get("k"))).toEqual(Array(5).fill(undefined));
  });

  test("subscriptions end a few seconds after the last waiter is done", async () => {
    const here = await world("a b");
    const { lease, waiting } = await heldAndWaitedFor(here);
    await here.simulation.run(Promise.all([lease.release(), waiting.then((next) => next.release())]));
    const heard = here.simulation.servers.map((server) => server.subscriptions);
    expect(heard).toEqual(Array(5).fill(1));
    await here.simulation.pass(6_000);
    expect(here.simulation.servers.map((server) => server.subscriptions)).toEqual(Array(5).fill(0));
  });
});
