/** A simulated quorum that holds a lease, with each server in a chosen state. */
import { expect } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";
import { endLock } from "./sim-world.ts";

export const WINDOW_MS = 100;
export const NODE_TIMEOUT_MS = 10 * WINDOW_MS;
export const SLOW_REPLY_MS = 4 * NODE_TIMEOUT_MS;

/**
 * A server has the lock (g), lacks it (m) or is dead (f). With a capital, it is in quarantine. With a `*`, its request is late. With a
 * `~`, its replies are slow: by default, they come after every timeout.
 */
const STATES = ["g", "g*", "g~", "m", "m*", "m~", "G", "G*", "M", "M*", "f"];

/** Every choice of `count` states, ignoring their order. */
export function fleets(count: number, states = STATES): string[][] {
  if (count === 0) return [[]];
  return states.flatMap((state, from) =>
    fleets(count - 1, states.slice(from)).map((rest) => [state, ...rest]),
  );
}

/** The delays of `*` and `~` count from the moment at which this resolves. */
export async function leaseOn(fleet: string[], slowReplyMs = SLOW_REPLY_MS) {
  const sim = new Simulation({ seed: "late", nodes: fleet.length });
  sim.network.weather = { delayMsMin: 0.2, delayMsMax: 0.2, stormChance: 0, stormMs: 0 };
  const serversThat = (state: RegExp) => sim.servers.filter((_, index) => state.test(fleet[index]!));
  const client = sim.start("a", {
    mode: "quorum",
    ttlMs: 60_000,
    quarantineTtlMs: 60_000,
    clockWindowMs: WINDOW_MS,
    nodeTimeoutMs: NODE_TIMEOUT_MS,
  });
  await sim.run(client.locker.init());
  await sim.run(client.locker.ready());
  const lease = await sim.run(client.locker.acquire("k", { autoExtend: false }));
  await sim.pass(10);
  for (const server of serversThat(/[GM]/)) {
    server.kill();
    server.start("everything");
    client.disconnect(server.name);
    await sim.pass(1_000);
  }
  await sim.run(lease.extend());
  await sim.pass(10);
  const inQuarantine = client.locker.nodes().map(({ state }) => state === "quarantined");
  expect(inQuarantine).toEqual(fleet.map((state) => /[GM]/.test(state)));

  for (const server of serversThat(/m/i)) endLock(server, "k");
  for (const server of serversThat(/f/)) {
    server.kill();
    client.disconnect(server.name);
  }
  await sim.pass(1);
  const delay = (from: string, to: string, ms: number) => {
    const path = sim.network.path(from, to);
    path.cut();
    sim.clock.at(sim.clock.now() + ms, () => path.heal());
  };
  for (const { name } of serversThat(/\*/)) delay("a", name, 2 * WINDOW_MS);
  for (const { name } of serversThat(/~/)) delay(name, "a", slowReplyMs);
  return { sim, locker: client.locker, lease };
}
