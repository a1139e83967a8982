/** Runs the demo's steps on simulated servers and processes, and on virtual time. */
import { ResourceState } from "../chaos/client/resource.ts";
import type { Simulation } from "../sim/simulation.ts";
import { demoClient } from "./demo-client.ts";
import { LOCKER_OPTIONS, type Stage } from "./stage.ts";

/** The steps take about 10 s of virtual time, so after this one of them is stuck. */
const LIMIT_MS = 60_000;
const POLL_MS = 5;

export function onSimulatedStage(
  simulation: Simulation,
  steps: (stage: Stage) => Promise<void>,
): Promise<void> {
  const { clock, servers } = simulation;
  const resource = new ResourceState(() => {});
  const stage: Stage = {
    description: "five simulated servers",
    nodes: servers.map((server) => ({
      kill: () => server.kill(),
      restartEmpty: () => server.start("nothing"),
    })),
    async init() {
      await using locker = simulation.start("operator", LOCKER_OPTIONS).locker;
      await locker.init();
    },
    startClient: (owner) =>
      demoClient({
        owner,
        openLocker: (observer) => simulation.start(owner, { ...LOCKER_OPTIONS, observer }).locker,
        resource,
        now: () => clock.now(),
      }),
    async until(find, what) {
      while (clock.now() < LIMIT_MS) {
        const found = await find();
        if (found !== undefined) return found;
        await new Promise<void>((resolve) => clock.at(clock.now() + POLL_MS, resolve));
      }
      throw new Error(`timed out after ${LIMIT_MS} ms of virtual time waiting until ${what}`);
    },
  };
  return simulation.run(steps(stage));
}
