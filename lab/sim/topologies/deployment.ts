/** Servers with their replication, and whatever replaces a primary. Subclasses decide when, and tell the clients in their own way. */
import type { Prng } from "../prng.ts";
import type { RunContext } from "../recorder.ts";
import type { Disk, SimServer } from "../server.ts";
import type { Simulation } from "../simulation.ts";
import type { Timer } from "../virtual-clock.ts";
import type { Topology } from "./kinds.ts";

/** How often replicas catch up and monitors look. A crash loses the writes since the last tick. */
export const TICK_MS = 100;
/** How often a replica reports its offset. */
const ACKNOWLEDGE_MS = 1_000;

export abstract class Deployment {
  /** Replicas that get no writes now. They can still be promoted. */
  readonly lagging: Set<SimServer> = new Set();
  /** R2: `ready()` and `nodes()` describe a cluster's primaries, and do not show the quarantine of a hash slot that has moved. */
  slotMovedAt: number = -Infinity;
  /** The servers that replicate one another, if any do. */
  readonly members: readonly SimServer[];
  /** The other nodes of a quorum, if one is replicated. */
  readonly bystanders: readonly SimServer[];
  protected readonly topology: Topology;
  protected readonly simulation: Simulation;
  protected readonly prng: Prng;
  readonly #run: RunContext;
  /** By replica: the server that it copies. */
  readonly #sources = new Map<SimServer, SimServer>();
  #ticker: Timer | undefined;

  constructor(topology: Topology, run: RunContext, prng: Prng) {
    this.topology = topology;
    this.simulation = run.simulation;
    this.prng = prng;
    this.#run = run;
    const { servers } = run.simulation;
    const bystanders = topology.kind === "standalone" ? 0 : run.plan.nodes - 1;
    this.members = servers.slice(0, servers.length - bystanders);
    this.bystanders = servers.slice(this.members.length);
    if (topology.hasOneReplicaAddress) for (const server of servers) server.replicaAddress = "sidecar";
  }

  /** The servers that should grant locks, by the latest failover. */
  abstract get primaries(): readonly SimServer[];

  /** Whether no failover is due, and all that name the primaries agree. */
  abstract get isSettled(): boolean;

  /** Replaces a primary that may still be running. False if that is not possible now. */
  abstract failOver(primary: SimServer): boolean;

  /** Detects failures, and spreads the news. */
  protected abstract monitor(): void;

  /** All processes that take connections. */
  get hosts(): readonly SimServer[] {
    return this.simulation.servers;
  }

  /** Whether every server that is no primary is a replica that has caught up. */
  get isReplicated(): boolean {
    const { primaries } = this;
    return primaries.reduce((sum, { replicas }) => sum + 1 + replicas, 0) === this.members.length;
  }

  /** A prefix for each group of keys that can fail by itself. */
  get keyTags(): readonly string[] {
    return [""];
  }

  /** The servers that replace one another, with this one. */
  groupOf(server: SimServer): readonly SimServer[] {
    return this.topology.kind !== "standalone" && this.members.includes(server) ? this.members : [server];
  }

  begin(): void {
    this.#replicate();
    this.monitor();
    this.tickAfter(TICK_MS);
  }

  tickAfter(ms: number): void {
    this.#ticker?.cancel();
    this.#ticker = this.simulation.clock.at(this.now + ms, () => this.begin());
  }

  close(): void {
    this.#ticker?.cancel();
  }

  /** If only the process dies, its host resets the connections. If the host dies, they fall silent. */
  kill(host: SimServer, isNoticed: boolean): void {
    if (isNoticed) host.resetConnections();
    host.kill();
  }

  /** A replica stays one, since its configuration file says so. A primary has no backlog until a replica connects. */
  restart(host: SimServer, disk: Disk): void {
    if (host.state !== "dead") return;
    host.start(disk);
    host.refuses = undefined;
    host.hasBacklog = false;
    host.acknowledged.clear();
    if (this.#sources.has(host)) host.demote();
  }

  protected get now(): number {
    return this.simulation.clock.now();
  }

  protected get ttlMs(): number {
    return this.#run.plan.ttlMs;
  }

  protected note(what: string, target: string): void {
    this.#run.recorder.fault(what, target);
  }

  protected reaches(one: SimServer, other: SimServer): boolean {
    if (one.state !== "up" || other.state !== "up") return false;
    return one === other || !this.simulation.network.path(one.name, other.name).isCut;
  }

  protected sourceOf(replica: SimServer): SimServer | undefined {
    return this.#sources.get(replica);
  }

  /** REPLICAOF. The replica keeps its data until it reaches its new primary. */
  protected follow(replica: SimServer, primary: SimServer): void {
    // The nemesis restarts a replica as a primary, as if its configuration file had not been rewritten.
    if (replica.isReplica && this.#sources.get(replica) === primary) return;
    this.#sources.set(replica, primary);
    // The copy replaces its data.
    if (!replica.isReplica)
      this.#run.recorder.add({ type: "memory-lost", node: replica.name, silentUntil: this.now });
    // The primary may still list a connection from before a partition.
    primary.acknowledged.delete(replica.name);
    replica.demote();
    this.#replicate();
  }

  /** REPLICAOF NO ONE, which changes nothing on a server that is a primary already. */
  protected promote(replica: SimServer): void {
    if (this.topology.isRoutine || this.prng.chance(0.5)) this.#replicate();
    this.note("promote", replica.name);
    if (!this.#sources.delete(replica)) return;
    replica.promote();
    replica.hasBacklog = true;
    this.#countReplicas();
  }

  #replicate(): void {
    for (const [replica, primary] of this.#links()) {
      if (!primary.hasBacklog) primary.renewReplicationId();
      primary.hasBacklog = replica.hasBacklog = true;
      replica.copyFrom(primary);
      if (!primary.acknowledged.has(replica.name) || this.now % ACKNOWLEDGE_MS < TICK_MS)
        primary.acknowledge(replica.name);
    }
    this.#countReplicas();
  }

  /** A primary goes on listing a replica that lags or is cut off, and even one that was promoted behind the cut. */
  #countReplicas(): void {
    const { network } = this.simulation;
    for (const primary of this.members) {
      primary.replicas = 0;
      for (const name of primary.acknowledged.keys()) {
        const replica = this.simulation.server(name);
        const hasLeft = replica.state === "dead" || this.#sources.get(replica) !== primary;
        if (primary.isReplica || (hasLeft && !network.path(name, primary.name).isCut))
          primary.acknowledged.delete(name);
      }
    }
    for (const [, primary] of this.#links()) primary.replicas++;
  }

  #links(): [replica: SimServer, primary: SimServer][] {
    return [...this.#sources].filter(
      ([replica, primary]) =>
        !primary.isReplica && !this.lagging.has(replica) && this.reaches(replica, primary),
    );
  }
}

/** Servers without replicas: one, or a quorum. */
export class Standalone extends Deployment {
  get primaries(): readonly SimServer[] {
    return this.simulation.servers;
  }

  get isSettled(): boolean {
    return this.primaries.every(({ state }) => state === "up");
  }

  failOver(): boolean {
    return false;
  }

  protected monitor(): void {}
}
