/** Servers behind one address, which a provider or a change of DNS moves. Open connections stay where they are (M5). */
import type { SimAdapter } from "../adapter.ts";
import type { Prng } from "../prng.ts";
import { MANDATE_MS } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import { SimReplicaSet } from "../replica-set.ts";
import type { Disk, SimServer } from "../server.ts";
import type { Simulation } from "../simulation.ts";
import { Deployment } from "./deployment.ts";
import type { Topology } from "./kinds.ts";
import { moveMsOf, quarantineOf } from "./topology.ts";

/** A replaced primary. */
interface Move {
  readonly from: SimServer;
  /** Until then, some new connections still reach it. */
  readonly until: number;
  readonly demoteAt: number;
  /** Whether a new connection of this process is one of those. */
  readonly isStale: (process: string) => boolean;
}

function publishAddress({ names, clock }: Simulation, resolveFor: (process: string) => SimServer): void {
  names.set(SimReplicaSet.BY_ADDRESS, (adapterTo, process) => {
    const through = async <T>(signal: AbortSignal, connect: (adapter: SimAdapter) => Promise<T>) => {
      // A process that has paused in this turn looks the address up when it resumes.
      if (process.localNow > clock.now()) await process.sleep(0);
      signal.throwIfAborted();
      return connect(adapterTo(resolveFor(process.name)));
    };
    return {
      name: SimReplicaSet.BY_ADDRESS,
      connectionName: "simulated",
      open: (terms) => through(terms.signal, (adapter) => adapter.open(terms)),
      knock: (terms) => through(terms.signal, (adapter) => adapter.knock(terms)),
    };
  });
}

/** Two servers without replicas. The name moves to the second for all processes at once, and the first goes on. */
export class MovingName extends Deployment {
  #named: SimServer;

  constructor(topology: Topology, run: RunContext, prng: Prng) {
    super(topology, run, prng);
    this.#named = run.simulation.server("n1");
    publishAddress(run.simulation, () => this.#named);
  }

  get primaries(): readonly SimServer[] {
    return [this.#named];
  }

  get isSettled(): boolean {
    return true;
  }

  failOver(): boolean {
    this.#named = this.simulation.server("n2");
    return true;
  }

  protected monitor(): void {}
}

/** A primary with two replicas. */
export class AddressDeployment extends Deployment {
  #primary: SimServer;
  #moves: Move[] = [];
  #downSince = Infinity;
  readonly #promotedAt = new Map<SimServer, number>();

  constructor(topology: Topology, run: RunContext, prng: Prng) {
    super(topology, run, prng);
    const { simulation } = run;
    this.#primary = simulation.server("n1");
    for (const replica of this.members.slice(1)) this.follow(replica, this.#primary);
    publishAddress(simulation, (process) => this.#resolveFor(process));
  }

  get primaries(): readonly SimServer[] {
    return [this.#primary];
  }

  get isSettled(): boolean {
    return this.#moves.length === 0 && !this.#isPrimaryDown;
  }

  failOver(): boolean {
    const demoteMs = this.prng.pick(this.topology.isRoutine ? [0, 3_000] : [0, 3_000, 30_000, 30_000]);
    // Either each connection takes its own way, as behind several proxies, or each process has its own DNS cache.
    const caches = this.prng.chance(0.3) ? undefined : this.prng.fork(`caches at ${this.now}`);
    const isStale = (process: string) => (caches?.fork(process) ?? this.prng).chance(0.5);
    return this.#move(this.prng.pick([0, 0.5, 0.99, 0.99]), demoteMs, isStale);
  }

  /** For the `stale` processes, the move takes as long as M5 allows. The old primary goes on until the new one grants locks. */
  moveSlowly(stale: readonly string[]): boolean {
    return this.#move(1, 1.5 * quarantineOf(this.ttlMs, this.topology), (process) => stale.includes(process));
  }

  /** `share`: of `addressMoveMs`. */
  #move(share: number, demoteMs: number, isStale: Move["isStale"]): boolean {
    const from = this.#primary;
    const replicas = this.members.filter(
      (server) => server.state === "up" && server.isReplica && !this.#staysBehind(server),
    );
    if (replicas.length === 0) return false;
    const [until, demoteAt] = [this.now + share * moveMsOf(this.topology), this.now + demoteMs];
    this.#primary = this.prng.pick(replicas);
    // M6 assumes that a count tells the probes from other programs, unless the old primary misses the promoted replica.
    if (!from.acknowledged.has(this.#primary.name)) from.hasNoisyKnocks = false;
    this.#moves = this.#moves.filter((move) => move.from !== this.#primary);
    this.#moves.push({ from, until, demoteAt, isStale });
    this.#downSince = Infinity;
    this.#promotedAt.set(this.#primary, this.now);
    this.promote(this.#primary);
    return true;
  }

  override restart(host: SimServer, disk: Disk): void {
    if (host.state !== "dead") return;
    // M5: without `addressMoveMs`, a new primary must show its promotion while a mandate for the old one can last. A restart erases it.
    const promotedAt = this.#promotedAt.get(host) ?? -Infinity;
    const isNew = this.now < promotedAt + moveMsOf(this.topology) + MANDATE_MS;
    const mustFollow = isNew && this.topology.options.addressMoveMs === undefined;
    if (mustFollow && host === this.#primary && !this.failOver()) {
      // No replica is up, so the provider makes one.
      const other = this.prng.pick(this.members.filter((server) => server !== host));
      super.restart(other, disk);
      other.resume();
      this.follow(other, host);
      this.failOver();
    }
    super.restart(host, disk);
    if (mustFollow) this.follow(host, this.#primary);
  }

  protected monitor(): void {
    this.#downSince = this.#isPrimaryDown ? Math.min(this.#downSince, this.now) : Infinity;
    if (this.#downSince + this.topology.downAfterMs <= this.now) this.failOver();
    for (const server of this.members) {
      const move = this.#moves.find(({ from }) => from === server);
      const isDue = server.isReplica ? !this.#staysBehind(server) : (move?.demoteAt ?? Infinity) <= this.now;
      if (isDue && this.reaches(server, this.#primary)) this.follow(server, this.#primary);
    }
    this.#moves = this.#moves.filter(({ from, until }) => until > this.now || !from.isReplica);
  }

  /** Whether this replica still follows a replaced primary, and will until that is demoted. */
  #staysBehind(replica: SimServer): boolean {
    const source = this.sourceOf(replica);
    const isWaiting = ({ from, demoteAt }: Move) => from === source && demoteAt > this.now;
    return this.topology.movesReplicasLate && this.#moves.some(isWaiting);
  }

  /** The provider watches the primary from where the replicas are. */
  get #isPrimaryDown(): boolean {
    return !this.members.some((server) => server !== this.#primary && this.reaches(server, this.#primary));
  }

  #resolveFor(process: string): SimServer {
    return (
      this.#moves.find(({ until, isStale }) => until > this.now && isStale(process))?.from ?? this.#primary
    );
  }
}
