/** What the rolling restart and the replacements of docs/operations.md cost a service under load. */
import { describe, expect, test } from "vitest";

import { Simulation, type SimLockerOptions } from "../../lab/sim/index.ts";
import { REPLACEMENTS, STEP_WAIT_MS, stepsOf } from "../harness/maintenance-steps.ts";
import { type Cost, NO_COST, startLoad } from "../harness/steady-load.ts";

/** The default. */
const TTL_MS = 10_000;
/** Like holdfast/redlock on several servers, it quarantines a server for longer than it relies on a lease. */
const LONG_QUARANTINE = { maxTtlMs: 2 * TTL_MS };
const FACADE = { guardsAsRedlock: true };

/** The first `inUse` servers are declared new. */
async function startServers(nodes: number, inUse: number) {
  const simulation = new Simulation({ seed: 1, nodes });
  const names = simulation.servers.map(({ name }) => name);
  const { locker } = simulation.start("init", { knows: names.slice(0, inUse) });
  await simulation.run(locker.init());
  await simulation.run(locker.close());
  return { simulation, names };
}

/** One process of the service, under load. */
async function deploy(simulation: Simulation, options: SimLockerOptions, extras?: typeof FACADE) {
  const alarms: string[] = [];
  simulation.warn = (_, message) => void alarms.push(message);
  const host = simulation.startHost(`service ${simulation.clock.now()}`);
  const locker = host.createLocker(
    {
      ...options,
      observer: (event) => {
        if (event.type === "mixed-options") alarms.push(event.others);
      },
    },
    extras,
  );
  simulation.warn = () => {};
  const { clock } = simulation;
  const pause = (ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve) => {
      const end = () => {
        signal.removeEventListener("abort", end);
        timer.cancel();
        resolve();
      };
      const timer = clock.at(clock.now() + (signal.aborted ? 0 : ms), end);
      signal.addEventListener("abort", end);
    });
  const load = await simulation.run(startLoad(locker, TTL_MS, pause));
  const exit = async (): Promise<Cost> => {
    const cost = await simulation.run(load.stop());
    await simulation.run(locker.close());
    return cost;
  };
  return { locker, alarms, exit };
}

/** What `holdfast ok-to-stop --wait` waits for: all servers have voted for a second, for a client with the longest quarantine. */
async function okToStop(simulation: Simulation, options: SimLockerOptions): Promise<void> {
  const { locker } = simulation.start("ok-to-stop", options);
  do await simulation.pass(100);
  while (locker.nodes().some(({ state }) => state !== "admitted"));
  await simulation.pass(1_000);
  await simulation.run(locker.close());
}

describe.each([3, 5])("%i servers", { tags: ["slow"] }, (size) => {
  async function rollingRestart(pace: (simulation: Simulation) => Promise<void>): Promise<Cost[]> {
    const { simulation } = await startServers(size, size);
    const services = [await deploy(simulation, {}), await deploy(simulation, LONG_QUARANTINE, FACADE)];
    for (const server of simulation.servers) {
      server.kill();
      server.start("nothing");
      await pace(simulation);
    }
    await simulation.pass(TTL_MS); // A lease that the last restart has cost ends within this time.
    const costs: Cost[] = [];
    for (const service of services) costs.push(await service.exit());
    return costs;
  }

  test("a rolling restart at the manual's pace costs no call and no lease", async () => {
    expect(await rollingRestart((simulation) => okToStop(simulation, LONG_QUARANTINE))).toEqual([
      NO_COST,
      NO_COST,
    ]);
  });

  test("a rolling restart that doesn't wait for the quarantines fails calls", async () => {
    for (const { failedCalls } of await rollingRestart((simulation) => simulation.pass(500)))
      expect(failedCalls).not.toEqual([]);
  });

  test.each(REPLACEMENTS)("the steps of %j cost no call and no lease", async (heading, isDead) => {
    const { simulation, names } = await startServers(size + 1, size);
    let knows = names.slice(0, -1);
    const services = [await deploy(simulation, { knows })];
    const costs: Cost[] = [];
    if (isDead) simulation.server("n1").kill();
    for (const step of stepsOf(heading, "n1", `n${size + 1}`)) {
      if (step.does === "run") await okToStop(simulation, { knows });
      else if (step.does === "roll out") {
        knows = step.change(knows);
        const [old, next] = [services.at(-1)!, await deploy(simulation, { knows })];
        services.push(next);
        // Each generation in turn holds a lock that the other wants.
        for (const [holder, rival] of [
          [old, next],
          [next, old],
        ] as const)
          expect(
            await simulation.run(holder.locker.using("shared", () => rival.locker.tryAcquire("shared"))),
          ).toBeUndefined();
        costs.push(await old.exit());
        await simulation.pass(TTL_MS + STEP_WAIT_MS);
      } else simulation.server("n1").kill();
    }
    await simulation.pass(TTL_MS); // A lease that the last step has cost ends within this time.
    costs.push(await services.at(-1)!.exit());

    expect(knows).toEqual(names.slice(1));
    expect(costs).toEqual([NO_COST, NO_COST, NO_COST]);
    expect(
      services.flatMap(({ alarms }) => alarms).filter((text) => text.includes("may not overlap")),
    ).toEqual([]);
  });
});
