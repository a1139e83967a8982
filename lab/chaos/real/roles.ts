/** Follows the roles in a primary with replicas by asking the servers, since Sentinels change them without a step of the scenario. */
import type { Journal } from "../run/journal.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { type ReplicaSet, replicationOf } from "../servers/replica-set.ts";

const LOOK_MS = 250;

interface Watcher {
  readonly journal: Journal;
  sleep(ms: number): Promise<void>;
}

/** Records replicas as `demoted`, and calls `switched` with the name of each new primary. Rejects when the world closes. */
export async function watchRoles(
  set: ReplicaSet,
  world: Watcher,
  switched: (primary: string) => void,
): Promise<never> {
  const watchRole = async (node: ReplicaSet["nodes"][number], index: number): Promise<never> => {
    for (; ; await world.sleep(LOOK_MS)) {
      const role = node.state === "up" ? /role:(\w+)/.exec(await replicationOf(node))?.[1] : undefined;
      if (role !== undefined)
        world.journal.condition(monotonicMs(), `n${index + 1}`, "demoted", role !== "master");
    }
  };
  const watchPrimary = async (): Promise<never> => {
    for (let known = 0; ; await world.sleep(LOOK_MS)) {
      const primary = await set.primary();
      const index = set.nodes.findIndex((node) => node === primary);
      if (index !== known) switched(`n${index + 1}`);
      known = index;
    }
  };
  return Promise.race([watchPrimary(), ...set.nodes.map(watchRole)]);
}
