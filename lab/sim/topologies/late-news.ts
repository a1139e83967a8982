/** M2: notices a process that comes to a primary from another server of its group, which it has used in this primary's time. */
import { MANDATE_MS } from "../promised.ts";
import type { ObservedCommand, SimServer } from "../server.ts";
import type { Simulation } from "../simulation.ts";
import type { Deployment } from "./deployment.ts";

/** Calls `told` at that process's first write, with the time of its last command on the other server. */
export function watchLateNews(
  { clock, servers }: Simulation,
  deployment: Deployment,
  told: (usedAt: number) => void,
): void {
  /** By process and server: its last command there while that was a primary, and its last write. */
  const [usedAt, wroteAt] = [new Map<string, number>(), new Map<string, number>()];
  const note = (server: SimServer, { client, writes }: ObservedCommand): void => {
    if (server.isReplica) return;
    const pair = `${client} ${server.name}`;
    usedAt.set(pair, clock.now());
    if (writes.length === 0) return;
    const others = deployment.groupOf(server).filter((other) => other !== server);
    const elsewhereAt = Math.max(...others.map(({ name }) => usedAt.get(`${client} ${name}`) ?? -Infinity));
    const isNews =
      elsewhereAt > (wroteAt.get(pair) ?? -Infinity) && elsewhereAt + MANDATE_MS > server.primarySince;
    wroteAt.set(pair, clock.now());
    if (isNews) told(elsewhereAt);
  };
  for (const server of servers) {
    const after = (command: ObservedCommand) => note(server, command);
    server.watchers.push(() => after);
  }
}
