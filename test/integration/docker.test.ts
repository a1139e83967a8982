/** Faults and scenarios on servers in containers. `npm run test:docker` runs this file, or reports that no engine is available. */
import { afterEach, describe, expect, test } from "vitest";

import { RealWorld } from "../../lab/chaos/real/real-world.ts";
import { SCENARIOS } from "../../lab/chaos/scenarios/index.ts";
import type { Servers } from "../../lab/chaos/servers/server-node.ts";
import { play } from "../chaos/play.ts";
import { MISSING_MS, Verdicts } from "../chaos/verdicts.ts";
import { dockerUnavailable, startDockerCluster } from "../harness/docker-cluster.ts";

const why = await dockerUnavailable();
const NAMES = [
  "two-of-five-killed",
  "restart-empty",
  "all-restart-empty",
  "paused-majority",
  "flushed",
  "cut-from-a-majority",
  "holder-killed",
];
const FOR_CONTAINERS: Record<string, object> = {
  // The silence counts from the last restart, which can come seconds after the first. The first quarantines must outlast it.
  "all-restart-empty": { locker: { ttlMs: 6_000 } },
};

describe.skipIf(why !== undefined)(
  `servers in containers${why === undefined ? "" : ` (not run: ${why})`}`,
  () => {
    let servers: Servers | undefined;
    afterEach(() => servers?.stop());

    test("a containerised server can be killed, restarted on the same port and paused", async () => {
      servers = await startDockerCluster(1);
      const [node] = servers.nodes;
      await node?.cli("SET", "k", "v");
      await node?.kill();
      await expect(node?.cli("PING")).rejects.toThrow();
      await node?.start();
      expect(await node?.dump()).toEqual({});
      await node?.pause();
      await expect(node?.connected((redis) => redis.ping(), 300)).rejects.toThrow(
        "did not answer within 300 ms",
      );
      await node?.resume();
      expect(await node?.cli("PING")).toBe("PONG");
    });

    const verdicts = new Verdicts();

    test.for(NAMES)("the scenario %s passes on containerised servers", async (name, { skip }) => {
      const reason = await verdicts.play([name], () => playInContainers(name));
      skip(reason !== undefined, reason);
    });

    test("each scenario was judged", { timeout: MISSING_MS }, async () => {
      expect(await verdicts.missing()).toEqual({});
    });
  },
);

function playInContainers(name: string): Promise<string | undefined> {
  const found = SCENARIOS.find((each) => each.name === name);
  if (found === undefined) throw new Error(`there is no scenario ${name}`);
  const scenario = { ...found, ...FOR_CONTAINERS[name] };
  return play(new RealWorld(scenario, "docker", { start: startDockerCluster }), scenario, "docker");
}
