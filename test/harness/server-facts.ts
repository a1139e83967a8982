/** What standard commands show of a server, whatever the library stores there. */
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";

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

/** Deletes every key whose name contains the text, except those given. */
export async function deleteKeysWith(
  node: Server,
  text: string,
  except: readonly string[] = [],
): Promise<void> {
  for (const key of await keysOn(node, except)) if (key.includes(text)) await node.cli("DEL", key);
}

/** Resolves once the clients have stored what they store beside their calls: the server has run no script for 20 polls in a row. */
export async function untilAtRest(node: Server): Promise<void> {
  let [last, polls] = [-1, 0];
  const isAtRest = async () => {
    const count = await scriptsRun(node);
    [last, polls] = [count, count === last ? polls + 1 : 0];
    return polls >= 20;
  };
  await waitFor(isAtRest, { what: "the server is at rest", pollMs: 25 });
}

/** For how many whole seconds no locker has sent these servers a command. NaN if none is connected. */
export async function idleSeconds(nodes: readonly Server[]): Promise<number> {
  const lists = await Promise.all(nodes.map((node) => node.cli("CLIENT", "LIST")));
  const seconds = lists.join("\n").match(/(?<= name=holdfast:.* idle=)\d+/g);
  return seconds === null ? NaN : Math.min(...seconds.map(Number));
}

/** A locker in use checks its servers every 5 s (docs/performance.md), so one that is silent for longer has slowed down. */
export const QUIET_S = 7;

export async function untilIdleFor(seconds: number, nodes: readonly Server[]): Promise<void> {
  const isIdle = async () => (await idleSeconds(nodes)) >= seconds;
  await waitFor(isIdle, { what: `the lockers are idle for ${seconds} s`, pollMs: 250, timeoutMs: 120_000 });
}
