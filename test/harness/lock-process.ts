/** Starts lock-client.ts. */
import { fileURLToPath } from "node:url";

import { type ClientProcess, spawnClient } from "../../lab/chaos/machine/processes.ts";

/** The options must survive JSON. The process prints no warning: ask it for its `alarms`. */
export function startLockProcess(options: object, env: Record<string, string> = {}): ClientProcess {
  const script = fileURLToPath(new URL("../../build/test/harness/lock-client.js", import.meta.url));
  return spawnClient(script, [JSON.stringify(options)], { NODE_NO_WARNINGS: "1", ...env });
}

/** Its warnings about other lists of nodes, and its `mixed-options` events. Each begins with its code or type. */
export async function alarmsOf(client: ClientProcess): Promise<string[]> {
  return (await client.call("alarms")) as string[];
}
