/** Workers take turns on a key beside a client that polls. Another library's try succeeds if a quorum of servers has no value under the key. */
import { type Client, type SimLockerOptions, type SimServer, Simulation } from "../../../lab/sim/index.ts";

export interface Worker {
  readonly roundTripMs: number;
  readonly keys: readonly string[];
  readonly holdMs: number;
  readonly pauseMs?: number;
}

const DURATION_MS = 10_000;

export function workers(length: number, roundTripMs: number, keys = ["a"], holdMs = 20): Worker[] {
  return Array.from({ length }, () => ({ roundTripMs, keys, holdMs }));
}

/** Repeats `poll` with the servers' values for the key `a` while the workers take turns. Resolves to the turns of each. */
export async function play(
  load: readonly Worker[],
  prepare: (server: SimServer) => void,
  poll: (values: (string | undefined)[], poller: Client) => unknown,
  options: SimLockerOptions = {},
): Promise<number[]> {
  const simulation = new Simulation({ seed: 1, nodes: 3 });
  const { clock, network, prng, servers } = simulation;
  servers.forEach(prepare);
  const repeat = async (name: string, pauseMs: number, step: (client: Client) => unknown) => {
    const client = simulation.start(name, { restartGuard: "trust", waitMs: 60_000, ...options });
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
      servers.map((server) => server.get("a")),
      client,
    ),
  );
  const [, ...turns] = await simulation.run(Promise.all([polling, ...working]));
  return turns;
}

export async function chancesBeside(
  load: readonly Worker[],
  prepare: (server: SimServer) => void = () => {},
) {
  let chances = 0;
  const turns = await play(load, prepare, (values) => {
    if (values.filter((value) => value === undefined).length >= 2) chances++;
  });
  return { chances, turns };
}

export const SELDOM_HOLDS: Worker = { roundTripMs: 1, keys: ["a"], holdMs: 2, pauseMs: 10 };

export const LOADS: [string, Worker[]][] = [
  ["six workers at 10 ms", workers(6, 10)],
  ["a distant waiter and a near one", [...workers(1, 80), ...workers(1, 1)]],
  ["three distant waiters among near ones", [...workers(3, 30), ...workers(2, 1)]],
  ["a call for two busy keys", [...workers(1, 1, ["a", "b"]), ...workers(2, 1), ...workers(2, 1, ["b"], 33)]],
  ["three such calls", [...workers(3, 10, ["a", "b"]), ...workers(1, 1), ...workers(1, 1, ["b"], 100)]],
];
