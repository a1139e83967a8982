/** S5: a new process, next to every server, asks for the keys of a lease just before its validity ends. */
import { optionsOfClient, type Plan } from "./plan.ts";
import type { Simulation } from "./simulation.ts";

/** It starts this long before the end, to connect. */
export const RIVAL_START_MS = 100;
/** It asks this long before the end, which is some dozen of its round trips. */
export const RIVAL_LEAD_MS = 0.01;

export interface Rivalry {
  readonly keyPrefix: string;
  readonly keys: readonly string[];
  readonly until: number;
  /** Whether the lease still ends then. */
  readonly isDue: () => boolean;
}

/** Resolves to whether it got a key in time, or to undefined if it had no reason to ask. */
export async function rivalGets(
  simulation: Simulation,
  plan: Plan,
  { keyPrefix, keys, until, isDue }: Rivalry,
): Promise<boolean | undefined> {
  const { clock, network } = simulation;
  const name = `rival${network.nearby.size + 1}`;
  network.nearby.add(name);
  const locker = simulation.startHost(name).createLocker({ ...optionsOfClient(plan, 0, 0), keyPrefix });
  const reach = (instant: number) => new Promise<void>((resolve) => clock.at(instant, resolve));
  await reach(until - RIVAL_LEAD_MS);
  let hasWon = isDue() ? false : undefined;
  const ask = async (key: string): Promise<void> => {
    const lease = await locker.tryAcquire(key);
    if (lease !== undefined && clock.now() < until && isDue()) hasWon = true;
    await lease?.release();
  };
  if (isDue()) void Promise.allSettled(keys.map(ask));
  await reach(until);
  void locker.close();
  return hasWon;
}
