/**
 * A primary with two replicas, and the Sentinels that watch it. Each Sentinel has its own view, and learns from the hello messages of
 * those that it reaches. Unlike real ones, two Sentinels that force a failover never choose the same epoch.
 */
import type { Prng } from "../prng.ts";
import { quorumOf } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import { sentinelDialler, SimReplicaSet, SimSentinel } from "../replica-set.ts";
import type { Disk, SimServer } from "../server.ts";
import { Deployment, TICK_MS } from "./deployment.ts";
import type { Topology } from "./kinds.ts";

const SENTINELS = 3;
/** How many Sentinels must find the primary down. */
const QUORUM = 2;
const HELLO_MS = 2_000;
/** A Sentinel waits four hello periods before it corrects a server with the wrong role or primary. */
const CORRECTION_MS = 4 * HELLO_MS;
/** The address in front of all Sentinels. */
const SERVICE = "sentinels";

/** What one Sentinel has observed. */
interface Watch {
  downSince: number;
  helloAt: number;
  /** By server: since when it has not followed this Sentinel's primary. */
  readonly strayedAt: Map<SimServer, number>;
}

export class SentinelDeployment extends Deployment {
  /** The Sentinels that an operator has not removed. */
  readonly #watches = new Map<SimSentinel, Watch>();
  readonly #byName = new Map<string, SimSentinel>();
  /** The chance that a leader tells the others at once, and not with its next hello. */
  readonly #promptChance = this.prng.fork("hellos").pick([0.3, 1]);
  #primary: SimServer;
  #epoch = 0;

  constructor(topology: Topology, run: RunContext, prng: Prng) {
    super(topology, run, prng);
    const { simulation } = run;
    this.#primary = simulation.server("n1");
    for (const replica of this.members.slice(1)) this.follow(replica, this.#primary);
    const first = Array.from({ length: SENTINELS }, () => this.add());
    for (const sentinel of first) sentinel.know(first.filter((other) => other !== sentinel));
    const listed = topology.hasService ? [SERVICE] : first.map(({ name }) => name);
    simulation.names.set(SimReplicaSet.BY_SENTINEL, (adapterTo) =>
      sentinelDialler(listed, (_role, { host }, terms) => adapterTo(this.#hostAt(host)).open(terms)),
    );
  }

  get sentinels(): readonly SimSentinel[] {
    return [...this.#watches.keys()];
  }

  get primaries(): readonly SimServer[] {
    return [this.#primary];
  }

  override get hosts(): readonly SimServer[] {
    return [...this.simulation.servers, ...this.sentinels];
  }

  get isSettled(): boolean {
    const { sentinels } = this;
    const isInformed = (sentinel: SimSentinel) =>
      sentinel.epoch === this.#epoch &&
      !this.#findsPrimaryDown(sentinel) &&
      sentinels.every((other) => other === sentinel || sentinel.peers.includes(other));
    return sentinels.every(isInformed);
  }

  /** SENTINEL FAILOVER, which needs no other Sentinel. */
  failOver(): boolean {
    return this.failOverTo(undefined);
  }

  /** `next`: the server with the best priority, if any has one. */
  failOverTo(next: SimServer | undefined): boolean {
    const { sentinels } = this;
    // An operator asks one that reaches a replica.
    const first = this.prng.int(0, sentinels.length - 1);
    return [...sentinels.slice(first), ...sentinels].some((leader) => this.failOverBy(leader, next));
  }

  failOverBy(leader: SimSentinel, next?: SimServer): boolean {
    return leader.state === "up" && this.#lead(leader, next);
  }

  /** Starts a Sentinel at a new address. Its configuration names the present primary. */
  add(): SimSentinel {
    const name = `s${this.#byName.size + 1}`;
    const sentinel = new SimSentinel(name, this.simulation.clock, this.prng.fork(name));
    sentinel.downAfterMs = this.topology.downAfterMs;
    sentinel.switchTo(this.#primary, 0);
    this.#byName.set(name, sentinel);
    this.#watches.set(sentinel, this.#newWatch());
    return sentinel;
  }

  /** The others count it until they are reset. */
  remove(sentinel: SimSentinel): void {
    this.kill(sentinel, true);
    this.#watches.delete(sentinel);
  }

  /** SENTINEL RESET: it forgets the other Sentinels until their next hello. */
  reset(sentinel: SimSentinel): void {
    sentinel.know([]);
  }

  /** A dead Sentinel loses its configuration file, and will start from one that names this primary. */
  reconfigure(sentinel: SimSentinel, primary: SimServer): void {
    sentinel.id = `${sentinel.name}-${this.prng.hex(8)}`;
    sentinel.switchTo(primary, 0);
    sentinel.know([]);
  }

  override restart(host: SimServer, disk: Disk): void {
    if (host instanceof SimSentinel && !this.#watches.has(host)) return;
    super.restart(host, disk);
  }

  protected monitor(): void {
    for (const [sentinel, watch] of this.#watches) {
      if (sentinel.state !== "up") {
        Object.assign(watch, this.#newWatch());
        continue;
      }
      if (watch.helloAt <= this.now) this.#sayHello(sentinel, watch);
      if (this.#findsPrimaryDown(sentinel)) {
        watch.downSince = Math.min(watch.downSince, this.now);
        if (this.#winsElection(sentinel)) this.#lead(sentinel);
      } else {
        watch.downSince = Infinity;
        this.#correctServers(sentinel, watch);
      }
    }
  }

  #hostAt(host: string): SimServer {
    if (host !== SERVICE) return this.#byName.get(host) ?? this.simulation.server(host);
    const running = this.sentinels.filter(({ state }) => state !== "dead");
    return this.prng.pick(running.length > 0 ? running : this.sentinels);
  }

  #newWatch(): Watch {
    return { downSince: Infinity, helloAt: this.now + this.prng.between(0, HELLO_MS), strayedAt: new Map() };
  }

  #findsPrimaryDown(sentinel: SimSentinel): boolean {
    const { primary } = sentinel;
    return primary === undefined || primary.isReplica || !this.reaches(sentinel, primary);
  }

  #sayHello(sentinel: SimSentinel, watch: Watch): void {
    const { primary, epoch } = sentinel;
    watch.helloAt = this.now + HELLO_MS;
    if (primary === undefined) return;
    if (this.reaches(sentinel, primary)) sentinel.primaryRunId = primary.facts.runId;
    for (const other of this.sentinels) {
      if (other === sentinel || !this.reaches(sentinel, other)) continue;
      if (!other.peers.includes(sentinel)) other.know([...other.peers, sentinel]);
      if (other.epoch < epoch) this.#switch(other, primary, epoch);
    }
  }

  #switch(sentinel: SimSentinel, primary: SimServer, epoch: number): void {
    this.note("name a primary", `${sentinel.name} names ${primary.name} at epoch ${epoch}`);
    sentinel.switchTo(primary, epoch);
    this.#watches.set(sentinel, this.#newWatch());
  }

  #winsElection(sentinel: SimSentinel): boolean {
    const isSure = (each: SimSentinel) =>
      each.primary === sentinel.primary &&
      (this.#watches.get(each)?.downSince ?? Infinity) + each.downAfterMs <= this.now;
    if (!isSure(sentinel)) return false;
    const voters = [sentinel, ...sentinel.peers].filter((each) => this.reaches(sentinel, each));
    return voters.filter(isSure).length >= QUORUM && voters.length >= quorumOf(sentinel.peers.length + 1);
  }

  /** The choice includes a former primary that no Sentinel has demoted yet. The old primary goes on until one does. */
  #lead(leader: SimSentinel, preferred?: SimServer): boolean {
    const others = this.members.filter((each) => each !== leader.primary && this.reaches(leader, each));
    if (others.length === 0) return false;
    const next = others.find((each) => each === preferred) ?? this.prng.pick(others);
    this.promote(next);
    next.resetConnections();
    [this.#primary, this.#epoch] = [next, this.#epoch + 1];
    this.#switch(leader, next, this.#epoch);
    for (const replica of others) if (replica.isReplica) this.follow(replica, next);
    const watch = this.#watches.get(leader);
    const isPrompt = this.topology.isRoutine || this.prng.chance(this.#promptChance);
    if (watch !== undefined && isPrompt) watch.helloAt = this.now + TICK_MS / 2;
    return true;
  }

  #correctServers(sentinel: SimSentinel, { strayedAt }: Watch): void {
    const { primary } = sentinel;
    for (const server of this.members) {
      const isStray =
        server !== primary && this.sourceOf(server) !== primary && this.reaches(sentinel, server);
      const since = strayedAt.get(server) ?? this.now;
      if (isStray) strayedAt.set(server, since);
      else strayedAt.delete(server);
      if (!isStray || primary === undefined || this.now < since + CORRECTION_MS) continue;
      this.follow(server, primary);
      server.resetConnections();
    }
  }
}
