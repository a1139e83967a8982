/** Admits a scenario's new servers for clients that cannot be asked to do so, and would otherwise wait for a quarantine. */
import { createLocker } from "../../../src/index.ts";
import { forgetOptions } from "../../../src/for-lab.ts";
import { replicationOf } from "../servers/replica-set.ts";
import type { ChaosNode } from "../servers/server-node.ts";
import type { ClientTerms } from "./terms.ts";

export async function declareNew(options: ClientTerms["locker"]): Promise<void> {
  await using temporary = createLocker(options);
  await temporary.init();
}

/** Only catches a hang. */
const ERASE_MS = 60_000;

/** Chaos cannot know the options in a user's code, and its own must not cause a `mixed-options` event there. */
export async function eraseOptions(node: ChaosNode): Promise<void> {
  if (!(await replicationOf(node)).includes("role:master")) return;
  await node.connected((redis) => forgetOptions((...words) => redis.call(...words)), ERASE_MS);
}
