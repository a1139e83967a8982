/** Attempts on a key are rate-limited whatever the nodes reply or the retry strategy returns, and errors give the cause. */
import { describe, expect, test } from "vitest";

import { QuorumUnreachableError } from "../../src/index.ts";
import type { SimLockerOptions, SimServer } from "../../lab/sim/index.ts";
import { extent } from "../harness/extent.ts";
import { client, reasonOf, TTL_MS, type World, world } from "./support/sim-world.ts";

const HOUR_MS = 3_600_000;
const WAIT_MS = extent(2_000, 4_000);
/** A burst plus 50 attempts per second, each of which may be repeated once. */
const ATTEMPTS_A_SECOND_MAX = 2 * (50 + 16);
/** A second request may undo an attempt, or leave the queue. */
const REQUESTS_AN_ATTEMPT = 2;

/** The most requests for the key that any one node got from the last client, in a second. Those that delete it are no attempts. */
async function asked(here: World, ms: number, during: Promise<unknown>): Promise<number> {
  here.traffic.clear();
  await here.simulation.run(during);
  const asks = here.traffic.asks("k", here.clients.at(-1)?.process.name);
  const byServer = Map.groupBy(asks, ({ server }) => server).values();
  return Math.max(0, ...byServer.map(({ length }) => length)) / (ms / 1_000);
}

/** Every clock was an hour ahead while the key was used, and is right again. */
async function setRight(here: World, servers: readonly SimServer[] = here.simulation.servers): Promise<void> {
  for (const server of servers) server.stepClock(HOUR_MS);
  await here.simulation.pass(300);
  const lease = await here.simulation.run(client(here, 0).locker.acquire("k", { waitMs: 10_000 }));
  await here.simulation.run(lease.release());
  await here.simulation.pass(100);
  for (const server of servers) server.stepClock(-HOUR_MS);
  await here.simulation.pass(300);
}

describe("nodes whose fences are in the future", () => {
  test.each([[3], [5]])(
    "retries slowly if the fences are ahead of the clock, and the error says by how much (%i nodes)",
    async (nodes) => {
      const here = await world("a b", {}, nodes);
      await setRight(here);
      const waiting = reasonOf(client(here, 1).locker.acquire("k", { waitMs: WAIT_MS }));
      expect(await asked(here, WAIT_MS, waiting)).toBeLessThan(REQUESTS_AN_ATTEMPT * 20);
      const error = await here.simulation.run(waiting);
      expect(error).toBeInstanceOf(QuorumUnreachableError);
      expect(String(error)).toMatch(/its fences are 359\d{4} ms ahead of its clock/);
      const reasons = (error as QuorumUnreachableError).nodes.map(({ reason }) => reason);
      expect(reasons.filter((reason) => reason === "fence-ahead").length).toBeGreaterThan(nodes / 2);
    },
  );

  test("attempt() reports 'unknown' rather than contention if the fences are ahead of the clock", async () => {
    const here = await world("a b", {}, 3);
    await setRight(here);
    const attempt = await here.simulation.run(client(here, 1).locker.attempt("k"));
    expect(attempt).toMatchObject({ outcome: "unknown", error: { code: "QUORUM_UNREACHABLE" } });
  });

  test("a lone server goes on counting", async () => {
    const here = await world("a b", {}, 1);
    await setRight(here);
    const { fence } = await here.simulation.run(client(here, 1).locker.acquire("k", { waitMs: 0 }));
    expect(fence - here.simulation.server("n1").nowUs()).toBeGreaterThan(0.99 * HOUR_MS * 1_000);
  });
});

/** Conditions under which every attempt fails immediately. */
const FAILURES: Record<string, (here: World) => Promise<void> | void> = {
  "fences in the future": (here) => setRight(here),
  "clocks that disagree": (here) =>
    here.simulation.servers.forEach((server, index) => server.stepClock(index * HOUR_MS)),
  "flushed servers": (here) => here.simulation.servers.forEach((server) => server.flush()),
  "quarantine after a restart": (here) =>
    here.simulation.servers.forEach((server) => {
      server.kill();
      server.start("nothing");
    }),
  "dead servers": (here) => here.simulation.servers.forEach((server) => server.kill()),
  "another client's lock": async (here) => {
    const { locker } = client(here, 0);
    await here.simulation.run(locker.acquire("k", { autoExtend: true }));
  },
};

const STRATEGIES: Record<string, SimLockerOptions> = {
  "the default backoff": {},
  "a retry delay of 0": { retry: () => 0, notify: false },
};

describe.each(Object.keys(STRATEGIES))("with %s", (strategy) => {
  describe.each(Object.keys(FAILURES))("%s", (failure) => {
    const ready = async (): Promise<World> => {
      const here = await world("a b", { maxTtlMs: 10 * TTL_MS, ...STRATEGIES[strategy] }, 3);
      await FAILURES[failure]?.(here);
      return here;
    };

    test("one failing acquire is limited to about 60 attempts a second", async () => {
      const here = await ready();
      const waiting = reasonOf(client(here, 1).locker.acquire("k", { waitMs: WAIT_MS }));
      expect(await asked(here, WAIT_MS, waiting)).toBeLessThan(REQUESTS_AN_ATTEMPT * ATTEMPTS_A_SECOND_MAX);
      const error = await here.simulation.run(waiting);
      expect((error as { attempts?: number }).attempts ?? 0).toBeLessThan((WAIT_MS / 1_000) * 60 + 16);
    });

    test("many short-lived calls for one key share its attempt rate limit", { tags: "slow" }, async () => {
      const here = await ready();
      const { locker, process } = client(here, 1);
      const calls: Promise<unknown>[] = [];
      const come = async (): Promise<void> => {
        for (let call = 0; call < WAIT_MS / 5; call++) {
          calls.push(reasonOf(locker.acquire("k", { waitMs: 500 })));
          await process.sleep(5);
        }
        await Promise.all(calls);
      };
      expect(await asked(here, WAIT_MS, come())).toBeLessThan(
        2 * REQUESTS_AN_ATTEMPT * ATTEMPTS_A_SECOND_MAX,
      );
    });

    test("a failing tryAcquire sends at most eight requests to a node", async () => {
      const here = await ready();
      expect(await asked(here, 1_000, reasonOf(client(here, 1).locker.tryAcquire("k")))).toBeLessThanOrEqual(
        8,
      );
    });
  });
});

test("rate-limits attempts whose grants always arrive too late", async () => {
  const here = await world("a", { minValidityMs: 1_678 }, 3);
  const waiting = reasonOf(client(here, 0).locker.acquire("k", { waitMs: WAIT_MS }));
  expect(await asked(here, WAIT_MS, waiting)).toBeLessThan(ATTEMPTS_A_SECOND_MAX);
  expect(String(await here.simulation.run(waiting))).toContain("too little validity");
});
