/** Injects the faults of a topology at random times, and ends each after a random time. They overlap freely. */
import type { Prng } from "../prng.ts";
import { MANDATE_MS, validityMs } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import type { SimSentinel } from "../replica-set.ts";
import type { SimServer } from "../server.ts";
import type { Timer } from "../virtual-clock.ts";
import { AddressDeployment } from "./address.ts";
import { ANNOUNCEMENT_MS_MAX, ClusterDeployment } from "./cluster.ts";
import type { Deployment } from "./deployment.ts";
import { dropIdleConnections, rotatePassword, turnConnectionsAway } from "./disruptions.ts";
import type { FailoverFault, OwnFault, Topology, TopologyFault } from "./kinds.ts";
import { SentinelDeployment } from "./sentinels.ts";
import { moveMsOf, quarantineOf, SERIES_QUARANTINES } from "./topology.ts";

/** Every run has this key, and most calls want it. */
const CONTENDED = "red";

export interface FaultTarget extends RunContext {
  readonly topology: Topology;
  readonly deployment: Deployment;
  /** The names of the live processes. */
  readonly clients: () => readonly string[];
  /** Kills one of these processes of the workload, and starts a new one with its name. */
  readonly restartOneOf: (names: readonly string[]) => void;
}

export class TopologyFaults {
  readonly #target: FaultTarget;
  readonly #prng: Prng;
  /** The ends of the faults that are on. */
  readonly #ends = new Map<() => void, Timer>();
  /** The faults that are still to come. */
  readonly #planned: Timer[] = [];
  #isHealed = false;

  constructor(target: FaultTarget, prng: Prng) {
    this.#target = target;
    this.#prng = prng;
  }

  begin(): void {
    const { faults, series } = this.#target.topology;
    for (const [fault, meanMs] of faults) this.#planNext(fault, meanMs);
    series.forEach((fault, index) => {
      const at = (index * SERIES_QUARANTINES + this.#prng.between(0.1, 0.3)) * this.#quarantineMs;
      this.#after(at, () => this.#inject(fault));
    });
  }

  heal(): void {
    this.#isHealed = true;
    for (const timer of this.#planned) timer.cancel();
    for (const [end, timer] of this.#ends) {
      timer.cancel();
      end();
    }
  }

  #planNext(fault: TopologyFault, meanMs: number): void {
    this.#after(this.#prng.between(0, 2 * meanMs), () => {
      this.#inject(fault);
      this.#planNext(fault, meanMs);
    });
  }

  #after(ms: number, run: () => void): void {
    const { clock } = this.#target.simulation;
    this.#planned.push(clock.at(clock.now() + ms, run));
  }

  /** By default, some faults outlast the quarantine of the next primary. */
  #until(
    end: () => void,
    ms: number = this.#prng.pick([0.1, 0.5, 1.5, 3]) * this.#prng.next() * this.#quarantineMs,
  ): void {
    const { clock } = this.#target.simulation;
    const once = (): void => {
      this.#ends.delete(once);
      end();
    };
    this.#ends.set(once, clock.at(clock.now() + ms, once));
  }

  get #quarantineMs(): number {
    return quarantineOf(this.#target.plan.ttlMs, this.#target.topology);
  }

  #inject(fault: TopologyFault): void {
    const { deployment, recorder } = this.#target;
    const primary = this.#prng.pick(deployment.primaries);
    if (isOfSentinels(fault)) {
      if (deployment instanceof SentinelDeployment) this.#disruptSentinels(fault, deployment);
      return;
    }
    recorder.fault(fault, primary.name);
    if (fault === "move the name") return this.#moveName(primary);
    if (isOfAddress(fault)) return this.#moveAddress(fault, primary);
    if (isOfCluster(fault)) return this.#disruptCluster(fault, primary);
    this.#disruptServers(fault, primary);
  }

  #disruptCluster(fault: OwnFault<"cluster">, primary: SimServer): void {
    const { deployment } = this.#target;
    if (!(deployment instanceof ClusterDeployment)) return;
    if (fault === "move a slot") deployment.moveSlot();
    else if (fault === "lose an election") deployment.loseElection(primary);
    else deployment.failOver(primary, (winner) => this.#cutOffWinner(winner, primary));
  }

  /** M7: the winner takes some servers or none to its side of a partition. Clients reach both sides, and one of them starts meanwhile. */
  #cutOffWinner(winner: SimServer, old: SimServer): void {
    if (this.#isHealed) return;
    const prng = this.#prng;
    const others = this.#hostsBut(winner);
    const side = prng.some(others, prng.pick([0, 0.2, 0.5]));
    const rest = others.filter((name) => !side.includes(name));
    const forMs = prng.between(1, 2) * this.#quarantineMs;
    this.#after(prng.pick([0, 0, ANNOUNCEMENT_MS_MAX]) * prng.next(), () =>
      this.#cut([winner.name, ...side], rest, forMs),
    );
    const rivals = this.#target.clients().filter((name) => name !== this.#holderOn(old));
    this.#after(prng.between(0, forMs / 4), () => this.#target.restartOneOf(rivals));
  }

  #disruptServers(fault: FailoverFault, primary: SimServer): void {
    const { deployment } = this.#target;
    const replicas = deployment.members.filter((each) => !deployment.primaries.includes(each));
    // Without replicas, no fault needs one.
    const replica = this.#prng.pick(replicas.length > 0 ? replicas : [primary]);
    switch (fault) {
      case "fail over as planned":
        return void deployment.failOver(primary);
      case "fail over several times":
        return this.#failOverAgain(deployment.primaries.indexOf(primary), this.#prng.int(2, 4));
      case "fail over and leave clients behind":
        return this.#leaveClientsBehind(primary);
      case "kill the primary":
        return this.#kill(primary);
      case "restart the primary":
        return this.#kill(primary, this.#prng.between(0, 2 * this.#target.topology.downAfterMs));
      case "pause the primary":
        return this.#pause(primary);
      case "isolate the primary":
        return this.#cut([primary.name], [...this.#hostsBut(primary), ...this.#someClients()]);
      case "kill a replica":
        return this.#kill(replica);
      case "let a replica lag":
        deployment.lagging.add(replica);
        return this.#until(() => deployment.lagging.delete(replica));
      case "drop idle connections":
        return dropIdleConnections(this.#target, this.#prng.pick(["reset", "silence"]));
      case "turn new connections away":
        return this.#until(turnConnectionsAway(this.#target));
      case "rotate the password":
        return this.#until(rotatePassword(this.#target));
    }
  }

  #failOverAgain(shard: number, times: number): void {
    const { deployment } = this.#target;
    const primary = deployment.primaries[shard];
    if (times === 0 || primary === undefined) return;
    deployment.failOver(primary);
    this.#after(this.#prng.pick([0.02, 0.3, 1]) * this.#quarantineMs * this.#prng.next(), () =>
      this.#failOverAgain(shard, times - 1),
    );
  }

  /**
   * The worst case for the mandate: the old primary goes on, and some clients reach nothing else, or only the Sentinel that stayed with
   * it. Their requests may reach it late.
   */
  #leaveClientsBehind(primary: SimServer): void {
    const { deployment } = this.#target;
    const prng = this.#prng;
    const clients = this.#leftBehind(primary);
    const stale =
      deployment instanceof SentinelDeployment && prng.chance(0.5)
        ? [prng.pick(deployment.sentinels).name]
        : [];
    this.#strand([primary.name, ...stale, ...clients], prng.between(1.2, 1.8) * this.#quarantineMs);
    // The replicas lack what the old primary grants meanwhile.
    this.#after(prng.pick([0, 0, 500]) * prng.next(), () => deployment.failOver(primary));
    const rivals = clients.filter((name) => name !== this.#holderOn(primary));
    if (prng.chance(0.7))
      this.#after(prng.between(0.1, 0.35) * MANDATE_MS, () => this.#delayRequests(rivals, primary));
  }

  /** Cuts these servers and processes off from all other servers, except for as many bystanders as they need for a quorum. */
  #strand(names: readonly string[], forMs: number): void {
    const { hosts, bystanders } = this.#target.deployment;
    const rest = hosts.filter((host) => host !== bystanders[0] && !names.includes(host.name));
    this.#cut(
      names,
      rest.map(({ name }) => name),
      forMs,
    );
  }

  /** M2, M3: the Sentinels change sides in a partition, and name the old primary again before any of them has demoted it. */
  #failOverThereAndBack(deployment: SentinelDeployment): void {
    const [old] = deployment.primaries;
    if (old === undefined) return;
    const stranded = this.#leftBehind(old);
    // A last mandate for the other primary then outlasts its quarantine, and a lease on the old one may still be valid.
    const awayMs = this.#quarantineMs - this.#prng.between(0.5, 1) * MANDATE_MS;
    this.#strand([old.name, ...stranded], awayMs);
    deployment.failOver();
    this.#after(awayMs, () => {
      const others = this.#target.clients().filter((name) => !stranded.includes(name));
      const [next = old] = deployment.primaries;
      this.#strand([next.name, ...others], this.#quarantineMs);
      deployment.failOverTo(old);
    });
  }

  /** M3: the requests leave under a mandate, and arrive when the lock that was in their way has expired. */
  #delayRequests(clients: readonly string[], primary: SimServer): void {
    const { simulation, plan } = this.#target;
    const paths = clients.map((client) => simulation.network.path(client, primary.name));
    const heal = () => paths.forEach((path) => path.heal());
    const healWhenFree = (): void => (this.#isTakenOn(primary) ? this.#after(20, healWhenFree) : heal());
    for (const path of paths) path.cut();
    this.#until(heal, plan.ttlMs);
    healWhenFree();
  }

  /** M5: a rival starts at once. It has never seen the old server, so it takes the new one for one that has restarted. */
  #moveName(old: SimServer): void {
    const { deployment, restartOneOf, clients } = this.#target;
    const holder = this.#holderOn(old);
    const [rival = "", ...others] = clients().filter((name) => name !== holder);
    deployment.failOver(old);
    restartOneOf([rival]);
    // A client that learns of the move lengthens the quarantine, which would hide a mandate that lasts too long.
    if (this.#prng.chance(0.5)) this.#delayRequests(others, old);
  }

  #moveAddress(fault: OwnFault<"address">, old: SimServer): void {
    const { deployment, topology, restartOneOf, clients } = this.#target;
    if (!(deployment instanceof AddressDeployment)) return;
    if (fault === "move the address while logins are refused") return this.#refuseLogins(old, deployment);
    const stale = this.#leftBehind(old);
    deployment.moveSlowly(stale);
    const [next = old] = deployment.primaries;
    if (fault === "move the address slowly") {
      // Once they reach the new primary, they start its quarantine again (M2).
      if (this.#prng.chance(0.5)) this.#cut(stale, [next.name], 1.2 * this.#quarantineMs);
      return;
    }
    // As a pod of a StatefulSet does, it comes back at once, as a primary. A process that starts now sees no sign of replication.
    const downMs = this.#prng.between(0, moveMsOf(topology) / 20);
    const isOld = fault === "restart the old primary during the move";
    this.#kill(isOld ? old : next, downMs);
    this.#after(downMs, () => restartOneOf(clients().filter((name) => stale.includes(name) === isOld)));
  }

  /** M6: some clients keep the old password. So does a monitor, whose attempts the old primary counts too. */
  #refuseLogins(old: SimServer, deployment: AddressDeployment): void {
    const end = rotatePassword(this.#target, this.#leftBehind(old));
    const forMs = 2 * this.#quarantineMs;
    this.#until(end, forMs);
    old.hasNoisyLogins = old.hasNoisyKnocks = this.#prng.chance(0.7);
    this.#until(() => (old.hasNoisyLogins = old.hasNoisyKnocks = false), forMs);
    this.#after(this.#prng.between(0, MANDATE_MS), () => deployment.moveSlowly(this.#someClients()));
  }

  /** M2: clients admit the new primary long before a majority names it. Others hear only that majority, and then no Sentinel at all. */
  #failOverAlone(leader: SimSentinel, deployment: SentinelDeployment): void {
    const others = deployment.sentinels.filter((each) => each !== leader).map(({ name }) => name);
    const [old = leader] = deployment.primaries;
    const clients = this.#leftBehind(old);
    const aloneMs = this.#prng.between(0.5, 1) * this.#quarantineMs;
    this.#cut([leader.name], others, aloneMs);
    this.#cut([leader.name], [old.name, ...clients], aloneMs + this.#quarantineMs);
    const beyondQuorum = deployment.bystanders.slice(1).map(({ name }) => name);
    this.#cut(clients, beyondQuorum, aloneMs + this.#quarantineMs);
    deployment.failOverBy(leader);
    this.#after(aloneMs, () => this.#cut([old.name, ...clients], others, this.#quarantineMs));
  }

  #disruptSentinels(fault: OwnFault<"sentinel">, deployment: SentinelDeployment): void {
    const sentinel = this.#prng.pick(deployment.sentinels);
    this.#target.recorder.fault(fault, sentinel.name);
    switch (fault) {
      case "let one Sentinel fail over alone":
        return this.#failOverAlone(sentinel, deployment);
      case "let the Sentinels fail over there and back":
        return this.#failOverThereAndBack(deployment);
      case "kill a Sentinel":
        return this.#kill(sentinel);
      case "pause a Sentinel":
        return this.#pause(sentinel);
      case "isolate a Sentinel":
        return this.#cut([sentinel.name], this.#hostsBut(sentinel));
      case "cut a client off from Sentinels":
        return this.#cut(
          this.#someClients(),
          this.#prng.some(deployment.sentinels, 0.6).map(({ name }) => name),
        );
      default:
        // M4 assumes that Sentinels which forget a failover, and those that never learned of it, are no majority.
        if (deployment.isSettled) this.#changeSentinels(fault, sentinel, deployment);
    }
  }

  #changeSentinels(fault: OwnFault<"sentinel">, sentinel: SimSentinel, deployment: SentinelDeployment): void {
    const extra = deployment.sentinels[3];
    if (fault === "reset a Sentinel") return deployment.reset(sentinel);
    if (fault === "restart a Sentinel with its first configuration") {
      this.#kill(sentinel);
      return deployment.reconfigure(sentinel, this.#target.simulation.server("n1"));
    }
    if (extra === undefined) return void deployment.add();
    deployment.remove(extra);
    for (const each of deployment.sentinels) deployment.reset(each);
  }

  #kill(host: SimServer, forMs?: number): void {
    const { deployment } = this.#target;
    if (host.state === "dead") return;
    if (this.#prng.chance(0.3)) host.takeSnapshot();
    deployment.kill(host, this.#prng.chance(0.5));
    const disk = this.#prng.pick(["everything", "everything", "nothing", "old-snapshot"] as const);
    this.#until(() => deployment.restart(host, disk), forMs);
  }

  #pause(host: SimServer): void {
    host.pause();
    this.#until(() => host.resume());
  }

  #cut(some: readonly string[], others: readonly string[], forMs?: number): void {
    const { network } = this.#target.simulation;
    const pairs = some.flatMap((one) => others.map((other) => [one, other] as const));
    for (const [one, other] of pairs) network.cut(one, other);
    this.#until(() => pairs.forEach(([one, other]) => network.heal(one, other)), forMs);
  }

  #hostsBut(host: SimServer): string[] {
    return this.#target.deployment.hosts.filter((each) => each !== host).map(({ name }) => name);
  }

  /** The holder of the contended key, or its rivals, or any processes. */
  #leftBehind(primary: SimServer): string[] {
    const owner = this.#holderOn(primary);
    const clients = this.#target.clients();
    const holder = clients.filter((name) => name === owner);
    const rivals = clients.filter((name) => name !== owner);
    return holder.length > 0 && this.#prng.chance(0.8)
      ? this.#prng.pick([holder, rivals])
      : this.#someClients();
  }

  /** The process whose lease has the contended key on this server. */
  #holderOn(server: SimServer): string | undefined {
    return this.#target.recorder.leases.get(server.get(CONTENDED) ?? "")?.process;
  }

  /** The plain key may outlast its lock, which ends shortly after the lease. */
  #isTakenOn(server: SimServer): boolean {
    const { recorder, simulation, plan } = this.#target;
    const value = server.get(CONTENDED);
    const marginMs = plan.ttlMs - validityMs(plan.ttlMs, plan.clockWindowMs);
    return (
      value !== undefined &&
      simulation.clock.now() <= (recorder.leases.get(value)?.until ?? Infinity) + marginMs
    );
  }

  #someClients(): string[] {
    return this.#prng.some(this.#target.clients(), 0.4);
  }
}

function isOfSentinels(fault: TopologyFault): fault is OwnFault<"sentinel"> {
  return fault.includes("Sentinel");
}

function isOfCluster(fault: TopologyFault): fault is OwnFault<"cluster"> {
  return fault.includes("slot") || fault.includes("election");
}

function isOfAddress(fault: TopologyFault): fault is OwnFault<"address"> {
  return fault.includes("the move") || fault.includes("the address");
}
