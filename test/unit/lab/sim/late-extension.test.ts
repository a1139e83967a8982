/** C6: `extend()` with one late request for some servers, in every state of the servers, against the same call on time. */
import { expect, test } from "vitest";

import { LeaseLostError } from "../../../../src/index.ts";
import { Simulation } from "../../../../src/lab/sim/index.ts";
import { extent } from "../../../harness/extent.ts";

const WINDOW_MS = 100;

/** A server has the lock (g), lacks it (m) or is dead (f). With a capital, it is in quarantine. With a `*`, its request is late. */
const STATES = ["g", "g*", "m", "m*", "G", "G*", "M", "M*", "f"];

/** Every choice of `count` states, ignoring their order. */
function fleets(count: number, states = STATES): string[][] {
  if (count === 0) return [[]];
  return states.flatMap((state, from) =>
    fleets(count - 1, states.slice(from)).map((rest) => [state, ...rest]),
  );
}

/** "extended", the cause of the loss, or the name of another error. */
async function outcomeOf(fleet: string[]): Promise<string> {
  const sim = new Simulation({ seed: "late", nodes: fleet.length });
  sim.network.weather = { delayMsMin: 0.2, delayMsMax: 0.2, stormChance: 0, stormMs: 0 };
  const serversThat = (state: RegExp) => sim.servers.filter((_, index) => state.test(fleet[index]!));
  const client = sim.start("a", {
    mode: "quorum",
    ttlMs: 60_000,
    maxTtlMs: 60_000,
    clockWindowMs: WINDOW_MS,
    nodeTimeoutMs: 10 * WINDOW_MS,
  });
  await sim.run(client.locker.init());
  await sim.run(client.locker.ready());
  const lease = await sim.run(client.locker.acquire("k"));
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

  for (const server of serversThat(/m/i)) {
    // As after a DEL, which no counter shows.
    const { evictedKeys } = server.facts;
    server.evict();
    Object.assign(server.facts, { evictedKeys });
  }
  for (const server of serversThat(/f/)) {
    server.kill();
    client.disconnect(server.name);
  }
  await sim.pass(1);
  for (const server of serversThat(/\*/)) sim.network.path("a", server.name).cut();
  const outcome = lease.extend().then(
    () => "extended",
    (error: Error) => (error instanceof LeaseLostError ? error.lossCause : error.name),
  );
  await sim.pass(2 * WINDOW_MS);
  sim.network.healAll();
  return sim.run(outcome);
}

const WORST_FIRST = ["gone", "QuorumUnreachableError", "extended"];
const FLEETS = extent([3], [3, 5]).flatMap((count) => fleets(count));
const onTime = (fleet: string[]) => fleet.join(" ").replaceAll("*", "");

test.each([
  ["g m M", "extended"],
  ["g f f", "QuorumUnreachableError"],
  ["g m m", "gone"],
])("extend() on time on the servers %s: %s", async (servers, outcome) => {
  expect(await outcomeOf(servers.split(" "))).toBe(outcome);
});

test.each([...new Set(FLEETS.map(onTime))])(
  "extend() on the servers %s ends no worse if it is late",
  async (servers) => {
    const noWorse = WORST_FIRST.slice(WORST_FIRST.indexOf(await outcomeOf(servers.split(" "))));
    for (const fleet of FLEETS.filter((each) => onTime(each) === servers))
      expect(noWorse, fleet.join(" ")).toContain(await outcomeOf(fleet));
  },
);
