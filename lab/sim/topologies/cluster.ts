/**
 * A Redis Cluster of three primaries with one replica each. Every server has its own view of the elections, and learns from those that
 * it reaches. The cluster serves only a few hash slots, since a strict client admits every slot that is served (M8).
 */
import slotOf from "cluster-key-slot";

import type { ClientAdapter } from "../../../src/index.ts";
import type { Prng } from "../prng.ts";
import { quorumOf } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import { PORT } from "../replica-set.ts";
import { POOL } from "../semaphores.ts";
import type { Disk, Reply, SimServer } from "../server.ts";
import { Deployment } from "./deployment.ts";
import type { Topology } from "./kinds.ts";

const SHARDS = 3;
/** One key of each slot that is served. */
const TAGS = ["red", "blue", POOL, "amber"];
/** How long the winner of an election takes to tell the servers that it reaches. */
export const ANNOUNCEMENT_MS_MAX = 400;

/** The primary of a shard, and the election that made it so. */
interface Claim {
  readonly primary: SimServer;
  readonly epoch: number;
}

/** What one server knows. It survives a restart, in nodes.conf. */
interface View {
  readonly shard: number;
  epoch: number;
  /** By shard. */
  readonly claims: Claim[];
  /** When it last reached a majority of the primaries. */
  hadMajorityAt: number;
  /** The process that met the other servers. */
  readonly joinedAs: string;
  /** For a replica: since when it has missed its primary. */
  missedSince: number;
}

export class ClusterDeployment extends Deployment {
  readonly #views = new Map<SimServer, View>();
  /** By slot: its shard. */
  readonly #shards = new Map(TAGS.map((tag, index) => [slotOf(tag), index % SHARDS]));
  /** By shard: the latest claim. */
  readonly #claims: Claim[];
  /** The shards whose replica is counting votes, or announcing that it has won. */
  readonly #electing = new Set<number>();
  #epoch = SHARDS;

  constructor(topology: Topology, run: RunContext, prng: Prng) {
    super(topology, run, prng);
    const { simulation } = run;
    this.#claims = simulation.servers
      .slice(0, SHARDS)
      .map((primary, shard) => ({ primary, epoch: shard + 1 }));
    simulation.servers.forEach((server, index) => {
      const claims = [...this.#claims];
      const view = {
        shard: index % SHARDS,
        epoch: SHARDS,
        claims,
        joinedAs: server.facts.runId,
        hadMajorityAt: 0,
        missedSince: Infinity,
      };
      this.#views.set(server, view);
      server.cluster = {
        describe: (subcommand) => this.#describe(server, view, subcommand),
        refusalOf: (key) => this.#refusalOf(server, view, slotOf(key)),
      };
    });
    for (const [server, view] of this.#views) this.#takeRole(server, view);
    for (const { name } of simulation.servers)
      simulation.names.set(`${name}:${PORT}`, (adapterTo) => {
        const at = (host: string): ClientAdapter => ({
          name: `${host}:${PORT}`,
          connectionName: "simulated",
          open: (terms) => adapterTo(simulation.server(host)).open(terms),
          at,
        });
        return at(name);
      });
  }

  get primaries(): readonly SimServer[] {
    return this.#claims.map(({ primary }) => primary);
  }

  get isSettled(): boolean {
    const isInformed = ([server, view]: [SimServer, View]) =>
      view.epoch === this.#epoch &&
      view.claims.every((claim, shard) => claim === this.#claims[shard]) &&
      this.#isOk(view) &&
      this.primaries.every((primary) => this.reaches(server, primary));
    return this.#electing.size === 0 && [...this.#views].every(isInformed);
  }

  override groupOf(server: SimServer): readonly SimServer[] {
    return this.members.filter((other) => this.#views.get(other)?.shard === this.#views.get(server)?.shard);
  }

  override get keyTags(): readonly string[] {
    return TAGS.map((tag) => `{${tag}}`);
  }

  /** CLUSTER FAILOVER FORCE: an election without a word to the primary. `won` is called before the winner announces itself. */
  failOver(primary: SimServer, won?: (winner: SimServer) => void): boolean {
    return this.#replicasOf(primary).some(([replica, view]) =>
      this.#runForElection(replica, view, true, won),
    );
  }

  /** An election whose candidate never gets its votes. Its number then belongs to no server. */
  loseElection(primary: SimServer): void {
    for (const [replica, view] of this.#replicasOf(primary)) this.#runForElection(replica, view, false);
  }

  /** Moves a slot with its keys, as resharding does while all servers agree. The receiver takes a new epoch without an election. */
  moveSlot(): boolean {
    const served = [...this.#shards];
    const [slot, from] = this.prng.pick(
      served.filter(([own, shard]) => served.some(([other, its]) => other !== own && its === shard)),
    );
    const to = (from + this.prng.int(1, SHARDS - 1)) % SHARDS;
    const [source, primary] = [this.primaries[from], this.primaries[to]];
    if (!this.isSettled || source === undefined || primary === undefined) return false;
    primary.importSlot(slot, source);
    this.#shards.set(slot, to);
    this.slotMovedAt = this.now;
    const claim = (this.#claims[to] = { primary, epoch: ++this.#epoch });
    for (const server of this.#views.keys()) this.#learn(server, to, claim);
    return true;
  }

  /** A server that starts serves nothing until it has reached a majority. */
  override restart(host: SimServer, disk: Disk): void {
    const view = this.#views.get(host);
    if (host.state === "dead" && view !== undefined) view.hadMajorityAt = -Infinity;
    super.restart(host, disk);
  }

  protected monitor(): void {
    for (const [server, view] of this.#views) {
      if (server.state !== "up") continue;
      for (const [other, its] of this.#views) if (this.reaches(server, other)) this.#hear(server, view, its);
      if (this.#reachedPrimaries(server, view).length >= quorumOf(SHARDS)) view.hadMajorityAt = this.now;
      const primary = view.claims[view.shard]?.primary ?? server;
      const isMissed = !this.reaches(server, primary);
      view.missedSince = isMissed ? Math.min(view.missedSince, this.now) : Infinity;
      if (view.missedSince + this.topology.downAfterMs <= this.now) this.#runForElection(server, view, true);
    }
  }

  #replicasOf(primary: SimServer): [SimServer, View][] {
    return [...this.#views].filter(([server]) => this.sourceOf(server) === primary);
  }

  #reachedPrimaries(server: SimServer, { claims }: View): SimServer[] {
    return claims.map(({ primary }) => primary).filter((primary) => this.reaches(server, primary));
  }

  #hear(server: SimServer, view: View, other: View): void {
    view.epoch = Math.max(view.epoch, other.epoch);
    other.claims.forEach((claim, shard) => this.#learn(server, shard, claim));
  }

  #learn(server: SimServer, shard: number, claim: Claim): void {
    const view = this.#views.get(server);
    if (view === undefined || claim.epoch <= (view.claims[shard]?.epoch ?? 0)) return;
    view.claims[shard] = claim;
    view.epoch = Math.max(view.epoch, claim.epoch);
    this.#takeRole(server, view);
  }

  #takeRole(server: SimServer, { claims, shard }: View): void {
    const primary = claims[shard]?.primary ?? server;
    if (primary !== server) this.follow(server, primary);
  }

  /** Every voter learns the number of the election. The replica may count the votes seconds later. */
  #runForElection(replica: SimServer, view: View, wins: boolean, won?: (winner: SimServer) => void): boolean {
    const { clock } = this.simulation;
    const { shard } = view;
    const voters = this.primaries.filter((primary) => this.reaches(replica, primary));
    if (this.#electing.has(shard) || voters.length < quorumOf(SHARDS)) return false;
    const claim = { primary: replica, epoch: ++this.#epoch };
    this.note("hold an election", `${replica.name} at epoch ${claim.epoch}`);
    for (const [server, its] of this.#views)
      if (server === replica || voters.includes(server)) its.epoch = claim.epoch;
    if (!wins) return false;
    const { isRoutine } = this.topology;
    const countedAt = this.now + (isRoutine ? 1 : this.prng.pick([1, 1, 300, 3_000]));
    const { starts } = replica;
    this.#electing.add(shard);
    clock.at(countedAt, () => {
      if (replica.state !== "up" || replica.starts !== starts || !this.#mayFailOver(replica, shard))
        return void this.#electing.delete(shard);
      this.promote(replica);
      this.#claims[shard] = claim;
      this.#learn(replica, shard, claim);
      won?.(replica);
      clock.at(this.now + (isRoutine ? 1 : this.prng.between(0, ANNOUNCEMENT_MS_MAX)), () =>
        this.#announce(shard, claim),
      );
    });
    return true;
  }

  /** M7 assumes that before a shard fails over, its two servers know the other shards' primaries, and those know its present one. */
  #mayFailOver(replica: SimServer, shard: number): boolean {
    const knows = (server: SimServer | undefined, its: number) =>
      server !== undefined && this.#views.get(server)?.claims[its]?.primary === this.primaries[its];
    return this.primaries.every(
      (other, its) =>
        its === shard || (knows(replica, its) && knows(this.primaries[shard], its) && knows(other, shard)),
    );
  }

  #announce(shard: number, claim: Claim): void {
    for (const server of this.#views.keys())
      if (this.reaches(claim.primary, server)) this.#learn(server, shard, claim);
    this.#electing.delete(shard);
  }

  /** A server that is cut off goes on for `cluster-node-timeout`. With faults that is long, so that only the mandate stops it. */
  #isOk({ hadMajorityAt }: View): boolean {
    return this.now - hadMajorityAt <= (this.topology.isRoutine ? this.topology.downAfterMs : 15_000);
  }

  #describe(server: SimServer, view: View, subcommand: string): Reply {
    const { epoch, claims, shard } = view;
    if (subcommand === "SLOTS")
      return {
        value: [...this.#shards].map(([slot, its]) => [slot, slot, ...this.#addressesOf(its, view)]),
      };
    if (subcommand !== "INFO") return { error: `ERR unknown subcommand '${subcommand}' on ${server.name}` };
    const state = this.#isOk(view) ? "ok" : "fail";
    const met = server.facts.runId === view.joinedAs ? "cluster_stats_messages_meet_received:1\r\n" : "";
    return {
      value: `cluster_state:${state}\r\ncluster_current_epoch:${epoch}\r\ncluster_my_epoch:${claims[shard]?.epoch}\r\n${met}`,
    };
  }

  /** The primary of a shard first. */
  #addressesOf(shard: number, { claims }: View): (string | number | undefined)[][] {
    const primary = claims[shard]?.primary;
    const replicas = [...this.#views].filter(([server, view]) => view.shard === shard && server !== primary);
    return [primary, ...replicas.map(([replica]) => replica)].map((server) => [server?.name, PORT]);
  }

  #refusalOf(server: SimServer, view: View, slot: number): string | undefined {
    const owner = view.claims[this.#shards.get(slot) ?? -1]?.primary;
    if (owner === undefined) return "CLUSTERDOWN Hash slot not served";
    if (!this.#isOk(view)) return "CLUSTERDOWN The cluster is down";
    return owner === server ? undefined : `MOVED ${slot} ${owner.name}:${PORT}`;
  }
}
