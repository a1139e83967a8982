/**
 * L11: what reservations cost a client that polls. Another library's try succeeds if a quorum of servers has no value under the key, so
 * its chance is the share of the time in which that is so. The control's servers never reserve a key.
 *
 * @module-tag slow
 */
import { describe, expect, test } from "vitest";

import { type Client, Simulation } from "../../lab/sim/simulation.ts";
import { isReservation } from "../../src/node/format/claims.ts";

interface Worker {
  readonly roundTripMs: number;
  readonly keys: readonly string[];
  readonly holdMs: number;
  readonly pauseMs?: number;
}

const DURATION_MS = 10_000;

function workers(length: number, roundTripMs: number, keys = ["a"], holdMs = 20): Worker[] {
  return Array.from({ length }, () => ({ roundTripMs, keys, holdMs }));
}

/** Repeats `poll` with the servers' values for the key `a` while the workers take turns. Resolves to the turns of each. */
async function play(
  load: readonly Worker[],
  reserves: boolean,
  poll: (values: (string | undefined)[], poller: Client) => unknown,
): Promise<number[]> {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const { clock, network, prng, servers } = simulation;
  for (const server of servers) server.ignoresClaimsOn = () => !reserves;
  const repeat = async (name: string, pauseMs: number, step: (client: Client) => unknown) => {
    const client = simulation.start(name, { restartGuard: "trust", waitMs: 60_000 });
    await client.locker.ready();
    let steps = 0;
    for (const until = clock.now() + DURATION_MS; clock.now() < until; steps++) {
      await step(client);
      await client.process.sleep(pauseMs * prng.between(0.5, 1.5));
    }
    return steps;
  };
  const working = load.map(({ roundTripMs, keys, holdMs, pauseMs = 5 }, index) => {
    network.distanceMs.set(`p${index}`, roundTripMs / 2);
    return repeat(`p${index}`, pauseMs, ({ locker, process }) =>
      locker.using(keys, () => process.sleep(holdMs * prng.between(0.8, 1.2))),
    );
  });
  const polling = repeat("poller", 1, (client) =>
    poll(
      servers.map((server) => server.holderOf("a")),
      client,
    ),
  );
  const [, ...turns] = await simulation.run(Promise.all([polling, ...working]));
  return turns;
}

async function chancesBeside(load: readonly Worker[], reserves: boolean) {
  let chances = 0;
  const turns = await play(load, reserves, (values) => {
    if (values.filter((value) => value === undefined).length >= 2) chances++;
  });
  return { chances, turns };
}

const SELDOM_HOLDS: Worker = { roundTripMs: 1, keys: ["a"], holdMs: 2, pauseMs: 10 };

// Without reservations these workers starve, so the control's key is free for three quarters of the time (Q10).
test.each([
  { count: 3, holdMs: 20, turnsMin: 3 },
  { count: 7, holdMs: 20, turnsMin: 3 },
  { count: 15, holdMs: 20, turnsMin: 2 },
  { count: 3, holdMs: 500, turnsMin: 2 },
])(
  "$count distant workers that hold for $holdMs ms leave a poller half its chances of a mostly free key",
  async ({ count, holdMs, turnsMin }) => {
    const load = [...workers(count, 80, ["a"], holdMs), SELDOM_HOLDS];
    const [run, control] = [await chancesBeside(load, true), await chancesBeside(load, false)];
    expect(run.chances / control.chances).toBeGreaterThanOrEqual(0.5);
    expect(Math.min(...run.turns)).toBeGreaterThanOrEqual(turnsMin);
  },
);

describe.each<[string, Worker[]]>([
  ["six workers at 10 ms", workers(6, 10)],
  ["a distant waiter and a near one", [...workers(1, 80), ...workers(1, 1)]],
  ["three distant waiters among near ones", [...workers(3, 30), ...workers(2, 1)]],
  ["a call for two busy keys", [...workers(1, 1, ["a", "b"]), ...workers(2, 1), ...workers(2, 1, ["b"], 33)]],
  ["three such calls", [...workers(3, 10, ["a", "b"]), ...workers(1, 1), ...workers(1, 1, ["b"], 100)]],
])("beside %s", (_, load) => {
  test("a poller keeps half its chances, and no waiter starves", async () => {
    const [run, control] = [await chancesBeside(load, true), await chancesBeside(load, false)];
    expect(control.chances).toBeGreaterThan(500);
    expect(run.chances / control.chances).toBeGreaterThanOrEqual(0.5);
    expect(Math.min(...run.turns)).toBeGreaterThanOrEqual(5);
  });

  test("while the key is reserved, a single try gets it or names the next holder", async () => {
    const answers: string[] = [];
    await play(load, true, async (values, { locker }) => {
      if (!values.every((value) => isReservation(value ?? ""))) return;
      const attempt = await locker.attempt("a");
      if (attempt.outcome === "acquired") await attempt.lease.release();
      const isMisled = attempt.outcome === "held" && isReservation(attempt.holder ?? "");
      answers.push(isMisled ? "reserved" : attempt.outcome);
    });
    expect(answers.length).toBeGreaterThan(5);
    expect(answers.filter((answer) => answer !== "acquired" && answer !== "held")).toEqual([]);
  });
});
