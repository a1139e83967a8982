/** Primaries that can be replaced. Nothing happens in them by itself: a story says who learns of a failover, and when. */
import slotOf from "cluster-key-slot";

import type { ClientAdapter } from "../../../src/index.ts";
import type { SimServer } from "../../../lab/sim/index.ts";
import { PORT, SimReplicaSet } from "../../../lab/sim/replica-set.ts";
import { KEY } from "../support/site.ts";
import { type Options, Scene } from "./scene.ts";

export interface Deployment {
  readonly scene: Scene;
  /** The primary of the key, and its replica. */
  readonly old: SimServer;
  readonly next: SimServer;
  /** The hosts from which a client can learn of a failover. */
  readonly informed: readonly SimServer[];
  /** Tells all of them that this server is the primary. The other one goes on as before. */
  readonly name: (primary: SimServer) => void;
}

export function behindSentinels(options: Options, count = 3) {
  const scene = new Scene(2, { mode: "single", knows: [SimReplicaSet.BY_SENTINEL], ...options });
  const { sentinels } = new SimReplicaSet(scene.simulation, count);
  const [old, next] = scene.servers;
  for (const sentinel of sentinels) sentinel.know(sentinels.filter((other) => other !== sentinel));
  let epoch = 0;
  const name = (primary: SimServer) => {
    epoch++;
    for (const sentinel of sentinels) sentinel.switchTo(primary, epoch);
  };
  return { scene, old, next, informed: [next, ...sentinels], name, sentinels };
}

/** `stale` has the processes whose new connections still reach the old primary. */
export function behindAddress(options: Options, servers = 2) {
  const scene = new Scene(servers, { mode: "single", knows: ["address"], ...options });
  const [old, next] = scene.servers;
  const stale = new Set<string>();
  let addressed = old;
  for (const server of scene.servers) {
    server.hasBacklog = true;
    if (server !== old) server.demote(old);
  }
  scene.simulation.names.set("address", (adapterTo, process) => {
    const adapter = () => adapterTo(stale.has(process.name) ? old : addressed);
    return {
      name: "address",
      connectionName: "simulated",
      open: (terms) => adapter().open(terms),
      knock: (terms) => adapter().knock(terms),
    };
  });
  const name = (primary: SimServer) => void (addressed = primary);
  return { scene, old, next, informed: [next], name, stale };
}

/** n1 to n3 are primaries. n1 serves the key's slot among others, and n4 is its replica. Few slots are served, since each costs time. */
export function inCluster(options: Options) {
  const scene = new Scene(4, { mode: "cluster", knows: [`n1:${PORT}`, `n2:${PORT}`], ...options });
  const [old, n2, n3, next] = scene.servers;
  const slot = slotOf(KEY);
  /** By server: what it believes of n1's shard, and of the key's slot if that has left the shard. */
  const views = new Map<SimServer, { primary: SimServer; epoch: number; movedTo?: SimServer }>();
  let epoch = 3;
  for (const server of scene.servers) {
    const { runId } = server.facts;
    views.set(server, { primary: old, epoch });
    const owners = () => {
      const { primary, movedTo = primary } = views.get(server)!;
      return new Map([
        [1, n2],
        [2, n3],
        [slot, movedTo],
        [slot + 1, primary],
        [16_382, n2],
        [16_383, n2],
      ]);
    };
    const info = () => [
      "cluster_state:ok",
      `cluster_current_epoch:${views.get(server)!.epoch}`,
      `cluster_my_epoch:${views.get(server)!.primary === server ? views.get(server)!.epoch : 1}`,
      `cluster_stats_messages_meet_received:${Number(server.facts.runId === runId)}`,
    ];
    server.hasBacklog = true;
    server.cluster = {
      describe: (subcommand) => {
        if (subcommand === "INFO") return { value: `${info().join("\r\n")}\r\n` };
        if (subcommand !== "SLOTS") return { error: `ERR unknown subcommand '${subcommand}'` };
        return { value: [...owners()].map(([each, owner]) => [each, each, [owner.name, PORT]]) };
      },
      refusalOf: (key) => {
        const owner = owners().get(slotOf(key));
        if (owner === undefined) return "CLUSTERDOWN Hash slot not served";
        return owner === server ? undefined : `MOVED ${slotOf(key)} ${owner.name}:${PORT}`;
      },
    };
    scene.simulation.names.set(`${server.name}:${PORT}`, (adapterTo) => {
      const at = (host: string): ClientAdapter => ({
        name: `${host}:${PORT}`,
        connectionName: "simulated",
        open: (terms) => adapterTo(scene.simulation.server(host)).open(terms),
        at,
      });
      return at(server.name);
    });
  }
  next.demote(old);
  const tell = (servers: readonly SimServer[], primary: SimServer) => {
    epoch++;
    for (const server of servers) views.set(server, { primary, epoch });
  };
  /** The slot goes to n2, with its keys unless `losesKeys`. */
  const moveSlot = (losesKeys = false) => {
    (losesKeys ? next : n2).importSlot(slot, old);
    epoch++;
    for (const server of scene.servers) views.set(server, { primary: old, epoch, movedTo: n2 });
  };
  const name = (primary: SimServer) => tell([primary, n2, n3], primary);
  return { scene, old, next, informed: [next, n2, n3], name, tell, moveSlot };
}

export function failOver({ next, name }: Deployment): void {
  next.promote();
  name(next);
}

/** A failover after which the new primary restarts, so that it shows no promotion. */
export function failOverAndRestart(deployment: Deployment): void {
  failOver(deployment);
  deployment.scene.restart(deployment.next, "everything");
  deployment.next.hasBacklog = false;
}
