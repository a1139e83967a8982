/** Simulated clients and servers on a virtual clock, with a constant network delay, for tests of waiting. */
import { type Client, Simulation, type SimLockerOptions, type SimServer } from "../../../lab/sim/index.ts";
import { commandThatEnds } from "../../kernel/end-lock.ts";
import { Traffic } from "./traffic.ts";

export const TTL_MS = 2_000;
export const ONE_WAY_MS = 0.2;
export const ROUND_TRIP_MS = 2 * ONE_WAY_MS;
export const NODE_TIMEOUT_MS = TTL_MS / 20;

export interface World {
  readonly simulation: Simulation;
  readonly clients: readonly Client[];
  /** Since the clients were ready. */
  readonly traffic: Traffic;
  now(): number;
}

/** Starts a ready client for each of the space-separated names. */
export async function world(names: string, options: SimLockerOptions = {}, nodes = 5): Promise<World> {
  const simulation = new Simulation({ seed: names, nodes });
  simulation.network.weather = { delayMsMin: ONE_WAY_MS, delayMsMax: ONE_WAY_MS, stormChance: 0, stormMs: 0 };
  const clients = names.split(" ").map((name) => simulation.start(name, { ttlMs: TTL_MS, ...options }));
  const [first] = clients;
  if (first !== undefined) await simulation.run(first.locker.init());
  await simulation.run(Promise.all(clients.map(({ locker }) => locker.ready())));
  return { simulation, clients, traffic: new Traffic(simulation.servers), now: () => simulation.clock.now() };
}

export function client({ clients }: World, index: number): Client {
  const found = clients[index];
  if (found === undefined) throw new RangeError(`there is no client ${index}`);
  return found;
}

export async function timed<T>(simWorld: World, work: Promise<T>): Promise<{ value: T; tookMs: number }> {
  const began = simWorld.now();
  const value = await simWorld.simulation.run(work);
  // To the ns: the difference of two floating-point instants can be 999.9999999999999.
  return { value, tookMs: Math.round((simWorld.now() - began) * 1e6) / 1e6 };
}

export function reasonOf(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => undefined,
    (error: unknown) => error,
  );
}

/** Ends a key's lock on one server, behind its holder's back. */
export function endLock(server: SimServer, key: string): void {
  const [command, ...args] = commandThatEnds(key);
  const reply = server.execute(command, args);
  if ("error" in reply) throw new Error(reply.error);
}

/** By server, the holder of a lock that has not expired. The plain key may outlast its lock, so a new process inspects it. */
export async function holdersOf(simulation: Simulation, key: string): Promise<(string | undefined)[]> {
  const mode = simulation.servers.length === 1 ? "single" : "quorum";
  const { locker } = simulation.start("inspector", { mode, readOnly: true });
  const { nodes } = await simulation.run(locker.inspect(key).finally(() => locker.close()));
  if (nodes.some(({ answered }) => !answered)) throw new Error("a server did not answer");
  return nodes.map(({ holder }) => holder);
}
