/** What can happen to the connections of any topology, as a fault or as an operator's work. */
import type { RunContext } from "../recorder.ts";
import type { Deployment } from "./deployment.ts";

interface Target extends RunContext {
  readonly deployment: Deployment;
}

/** Above the 5 s between the check-ups of a locker in use. */
const IDLE_MS = 10_000;

/** A server or proxy resets an idle connection. A NAT forgets it, and tells neither side. */
export function dropIdleConnections({ deployment, simulation }: Target, how: "reset" | "silence"): void {
  for (const { connections } of deployment.hosts)
    for (const connection of connections)
      if (simulation.clock.now() - connection.usedAt > IDLE_MS) connection[how]();
}

/** The servers are at `maxclients`, until the returned function is called. */
export function turnConnectionsAway({ simulation }: Target): () => void {
  const setFull = (isFull: boolean) => simulation.servers.forEach((server) => (server.isFull = isFull));
  setFull(true);
  return () => setFull(false);
}

/** The servers get a new password. The processes in `late`, by default all, get it only when the returned function is called. */
export function rotatePassword({ simulation, recorder }: Target, late?: readonly string[]): () => void {
  const password = `password of ${simulation.clock.now()}`;
  for (const server of simulation.servers) server.password = password;
  simulation.passwordOf = (process) => (late === undefined || late.includes(process) ? "outdated" : password);
  if (late !== undefined) recorder.add({ type: "repaired", action: "gives some processes the new password" });
  return () => {
    simulation.passwordOf = () => simulation.server("n1").password;
    recorder.add({ type: "repaired", action: "gives the processes the new password" });
  };
}
