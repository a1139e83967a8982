/** The demo: a quorum under failures, and on real servers also a failover. */
import { hasChannelAcl } from "../chaos/servers/redis-binary.ts";
import { startReplicaSet } from "../chaos/servers/replica-set.ts";
import { Simulation } from "../sim/simulation.ts";
import { runsThroughFailover } from "./failover.ts";
import { survivesInQuorum } from "./quorum.ts";
import { onRealStage } from "./real-stage.ts";
import { onSimulatedStage } from "./simulated-stage.ts";
import { NODES } from "./stage.ts";
import { Timeline } from "./timeline.ts";

/** Resolves to whether every claim held. Rejects if no server binary is found. */
export async function demo(write: (line: string) => void, hasColours: boolean): Promise<boolean> {
  const timeline = new Timeline(write, hasColours);
  // Sentinels need seconds to find each other, so they start during the first part.
  const starting = hasChannelAcl() ? startReplicaSet(2, {}, true) : undefined;
  const started = starting?.catch(() => undefined);
  try {
    await onRealStage((stage) => survivesInQuorum(timeline, stage));
    if (starting === undefined)
      timeline.say("servers", "are too old for the failover, which needs Redis 6.2");
    else await runsThroughFailover(timeline, await starting);
  } finally {
    await (await started)?.stop();
  }
  return timeline.finish();
}

/** Needs no server binary. Resolves to whether every claim held. */
export async function simulatedDemo(write: (line: string) => void, hasColours: boolean): Promise<boolean> {
  const simulation = new Simulation({ seed: "demo", nodes: NODES });
  const timeline = new Timeline(write, hasColours, () => simulation.clock.now());
  write("The lock below is holdfast's own code. Its servers, processes, network and time are simulated.\n");
  await onSimulatedStage(simulation, (stage) => survivesInQuorum(timeline, stage));
  const isFine = timeline.finish();
  write("This ran on simulated servers, without the failover, which needs real ones.");
  return isFine;
}
