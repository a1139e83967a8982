/** What standard commands show of a server, whatever the library stores there. */
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";

type Server = Pick<ServerNode, "cli">;

/** The sorted names of all keys in database 0, except those given. */
export async function keysOn(node: Server, except: readonly string[] = []): Promise<string[]> {
  return ((await node.cli("KEYS", "*")) as string[]).filter((key) => !except.includes(key)).sort();
}

/** How many scripts the server has run without an error. */
export async function scriptsRun(node: Server): Promise<number> {
  const stats = String(await node.cli("INFO", "commandstats"));
  const counts = stats.matchAll(/^cmdstat_(?:eval|evalsha|fcall):calls=(\d+)(?:.*failed_calls=(\d+))?/gm);
  return counts.reduce((sum, [, calls, failed = 0]) => sum + Number(calls) - Number(failed), 0);
}
