/** Admits a scenario's new servers for clients that cannot be asked to do so, and would otherwise wait for a quarantine. */
import { createLocker } from "../../../src/index.ts";
import { MARKER_KEY } from "../../../src/node/key-names.ts";
import { replicationOf } from "../servers/replica-set.ts";
import type { ChaosNode } from "../servers/server-node.ts";
import type { ClientTerms } from "./terms.ts";

export async function declareNew(options: ClientTerms["locker"]): Promise<void> {
  await using temporary = createLocker(options);
  await temporary.init();
}

/** Only catches a hang. */
const ERASE_MS = 60_000;
/** A script, since a worker's locker may be writing the marker too. */
const ERASE = `return redis.call("SET", KEYS[1], (string.gsub(redis.call("GET", KEYS[1]), "restartGuard=[^|]*", "")))`;

/**
 * A marker names the options of the client that admitted its server, and a locker with other options reports `mixed-options`. Chaos cannot
 * know the options in a user's code, so its markers name none. A cluster has one for each slot.
 */
export async function eraseOptions(node: ChaosNode): Promise<void> {
  if (!(await replicationOf(node)).includes("role:master")) return;
  await node.connected(async (redis) => {
    const [sha, keys] = await Promise.all([redis.script("LOAD", ERASE), redis.keys(`${MARKER_KEY}*`)]);
    const markers = keys.filter((key) => key === MARKER_KEY || key.endsWith("}"));
    await redis.pipeline(markers.map((key) => ["evalsha", String(sha), 1, key])).exec();
  }, ERASE_MS);
}
