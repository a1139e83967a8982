/** Injects and heals faults at random times. Records each data loss and the end of its quarantine for the checkers. */
import type { Condition } from "../history/history.ts";
import { ExtraFaults } from "./extra-faults.ts";
import type { Target } from "./fault-context.ts";
import type { Path } from "./network.ts";
import {
  type ClockFault,
  type Fault,
  isClockFault,
  isExtra,
  longestQuarantineMs,
  shortestQuarantineMs,
} from "./plan.ts";
import type { Prng } from "./prng.ts";
import type { WriteRefusal } from "./redis/commands.ts";
import type { Disk, SimServer } from "./server.ts";
import type { Host } from "./simulation.ts";
import type { Timer } from "./virtual-clock.ts";
import { WrongClocks } from "./wrong-clocks.ts";

export class Nemesis {
  readonly #target: Target;
  readonly #prng: Prng;
  readonly #extraFaults: ExtraFaults;
  readonly #wrongClocks: WrongClocks;
  /** The isolated servers, and whether each restarted while isolated. */
  readonly #startedUnseen = new Map<SimServer, boolean>();
  readonly #silentUntil = new Map<SimServer, number>();
  readonly #nextFaults = new Map<Fault, Timer>();
  /** By process name: how its bad link is repaired. */
  readonly #badLinks = new Map<string, () => void>();
  #isOn = true;

  constructor(target: Target, prng: Prng) {
    this.#target = target;
    this.#prng = prng;
    const later = (run: () => void, ms?: number) => this.#later(run, ms);
    this.#wrongClocks = new WrongClocks({ ...target, prng, later });
    this.#extraFaults = new ExtraFaults({
      ...target,
      prng: prng.fork("extra faults"),
      later,
      lostData: (server) => this.#lostData(server),
    });
  }

  begin(): void {
    for (const server of this.#target.simulation.servers) this.#wrongClocks.setNearlyRight(server);
    for (const [fault, meanMs] of this.#target.plan.faults) {
      // The workload injects this fault, when a client makes a call.
      if (fault !== "stop a client in a call") this.#planNext(fault, meanMs);
    }
  }

  /** Ends all faults; servers that are down come back with all their data. */
  heal(): void {
    this.#isOn = false;
    for (const timer of this.#nextFaults.values()) timer.cancel();
    const { simulation, clients, plan } = this.#target;
    for (const repair of this.#badLinks.values()) repair();
    simulation.network.healAll();
    simulation.network.weather = { ...plan.delays, stormChance: 0 };
    for (const server of simulation.servers) this.#repair(server);
    this.#extraFaults.heal();
    for (const { process } of clients) process.hesitate = () => 0;
  }

  #repair(server: SimServer): void {
    this.#resume(server);
    this.#reconnect(server);
    server.refuses = undefined;
    this.#wrongClocks.repair(server);
    if (server.state === "dead") this.#start(server, "everything");
  }

  #planNext(fault: Fault, meanMs: number): void {
    const { clock } = this.#target.simulation;
    const timer = clock.at(clock.now() + this.#prng.between(0, 2 * meanMs), () => {
      this.#inject(fault);
      this.#planNext(fault, meanMs);
    });
    this.#nextFaults.set(fault, timer);
  }

  /** Runs after a random delay, unless the run has healed by then. */
  #later(
    run: () => void,
    ms: number = this.#prng.pick([50, 300, 1_000, 3_000]) * this.#prng.next() * 2,
  ): void {
    const { clock } = this.#target.simulation;
    clock.at(clock.now() + ms, () => this.#isOn && run());
  }

  #inject(fault: Fault): void {
    if (isExtra(fault)) this.#extraFaults.inject(fault);
    else if (fault.includes("client") || fault === "hesitate") this.#disruptClient(fault);
    else if (fault === "storm") this.#storm();
    else if (fault === "isolate a majority") this.#isolateMajority();
    else this.#disruptServer(fault);
  }

  /** In the worst failovers, the clock that matters is that of the next primary. It is among the first servers. */
  #victimsOf(fault: Fault): readonly SimServer[] {
    const { plan, simulation } = this.#target;
    const isAimed = fault === "step a clock between commands" && (plan.topology?.series.length ?? 0) > 0;
    return isAimed && this.#prng.chance(0.8)
      ? simulation.servers.slice(1, 1 + plan.spares)
      : simulation.servers;
  }

  #disruptServer(fault: Fault): void {
    const server = this.#prng.pick(this.#victimsOf(fault));
    this.#target.recorder.fault(fault, server.name);
    switch (fault) {
      case "kill":
      case "kill, back with everything":
        return this.#kill(server, "everything");
      case "kill, back with nothing":
        return this.#kill(server, "nothing");
      case "kill, back with an old snapshot":
        server.takeSnapshot();
        return this.#later(() => this.#kill(server, "old-snapshot"));
      case "stop a server":
        return this.#pause(server);
      case "fail over":
        return this.#failOver(server, "everything");
      case "fail over with loss":
        return this.#failOver(server, this.#prng.pick(["nothing", "old-snapshot"]));
      case "flush":
        server.flush();
        return this.#lostData(server);
      case "script flush":
        return server.forgetScripts();
      case "fill the memory":
        return this.#refuse(server, "growth");
      case "refuse all writes":
        return this.#refuse(server, "everything");
      default:
        return this.#disruptNetworkOrClock(fault, server);
    }
  }

  #disruptNetworkOrClock(fault: Fault, server: SimServer): void {
    const { network } = this.#target.simulation;
    const client = this.#prng.pick(this.#target.clients);
    const { process } = client;
    const requests = network.path(process.name, server.name);
    const replies = network.path(server.name, process.name);
    switch (fault) {
      case "cut both ways":
        return this.#cut(requests, replies);
      case "cut requests":
        return this.#cut(requests);
      case "cut replies":
        return this.#cut(replies);
      case "isolate a server":
        return this.#isolate([server]);
      case "disconnect":
        return client.disconnect(server.name);
      case "disconnect a listener":
        return client.deafen(server.name);
      default:
        if (isClockFault(fault)) this.#disruptClock(fault, server);
    }
  }

  #cut(...paths: Path[]): void {
    for (const path of paths) path.cut();
    this.#later(() => paths.forEach((path) => path.heal()));
  }

  #disruptClock(fault: ClockFault, server: SimServer): void {
    if (this.#wrongClocks.disrupt(fault, server))
      this.#mustBeSilentUntil(server, this.#target.simulation.clock.now());
    if (fault !== "restart with a wrong clock") return;
    // So quickly that the locks which it forgets are still young.
    server.resetConnections();
    this.#kill(server, "nothing", this.#prng.between(0, this.#target.plan.unitMs / 4));
  }

  #disruptClient(fault: Fault): void {
    const client = this.#prng.pick(this.#target.clients);
    const { process } = client;
    this.#target.recorder.fault(fault, process.name);
    const ms = this.#prng.pick([0.02, 0.5, 2]) * this.#target.plan.ttlMs * this.#prng.next();
    switch (fault) {
      case "stop a client":
        return process.stop(ms);
      case "suspend a client":
        return process.suspend(ms);
      case "hesitate":
        return this.#hesitate(client, ms);
      case "give a client a bad link":
        return this.#spoilLink(process.name);
      case "step a client's wall clock":
        return process.stepWall(this.#prng.pick([50, 1_000, 3_600_000]) * this.#prng.between(-1, 1));
      default:
        // A paused process is spared, because the history may already hold its next steps.
        if (process.localNow <= this.#target.simulation.clock.now()) this.#target.restart(client);
    }
  }

  /**
   * One link is cut, or slow in one direction, until the process gets its next bad link. That outlasts a restart of the process. A cut keeps
   * its locks on a bare majority and its reading of that clock old, and a slow direction shifts every reading.
   */
  #spoilLink(client: string): void {
    const { simulation, plan } = this.#target;
    const { network } = simulation;
    const { name: server } = this.#prng.pick(simulation.servers);
    const [requests, replies] = [network.path(client, server), network.path(server, client)];
    const slow = this.#prng.pick([requests, replies, replies, undefined, undefined]);
    this.#badLinks.get(client)?.();
    if (slow === undefined) network.cut(client, server);
    else slow.delayMs = 2 * plan.unitMs;
    this.#badLinks.set(client, () => {
      requests.delayMs = replies.delayMs = 0;
      network.heal(client, server);
    });
  }

  /** Pauses the process at random clock reads. */
  #hesitate({ process }: Host, ms: number): void {
    const chance = this.#prng.pick([0.001, 0.01, 0.05]);
    process.hesitate = () => (this.#prng.chance(chance) ? ms : 0);
    this.#later(() => (process.hesitate = () => 0));
  }

  #storm(): void {
    const { network } = this.#target.simulation;
    this.#target.recorder.fault("storm", "network");
    network.weather = { ...network.weather, stormChance: 0.3, stormMs: this.#target.plan.ttlMs };
    this.#later(() => (network.weather = this.#target.plan.delays));
  }

  #isolateMajority(): void {
    const { servers } = this.#target.simulation;
    const some = servers.filter(() => this.#prng.chance(0.7));
    this.#target.recorder.fault("isolate a majority", some.map(({ name }) => name).join(" "));
    this.#isolate(some);
  }

  #isolate(servers: readonly SimServer[]): void {
    const { network } = this.#target.simulation;
    const names = this.#target.clients.map(({ process }) => process.name);
    const each = (act: (client: string, server: string) => void) =>
      names.forEach((client) => servers.forEach((server) => act(client, server.name)));
    each((client, server) => network.cut(client, server));
    this.#condition(servers, "cut off", true);
    for (const server of servers)
      if (!this.#startedUnseen.has(server)) this.#startedUnseen.set(server, false);
    this.#later(() => {
      each((client, server) => network.heal(client, server));
      servers.forEach((server) => this.#reconnect(server));
    });
  }

  /** A quarantine begins only when a client can reach the server. */
  #reconnect(server: SimServer): void {
    this.#condition([server], "cut off", false);
    const isNew = this.#startedUnseen.get(server) === true;
    this.#startedUnseen.delete(server);
    if (isNew && server.state !== "dead") this.#quarantined(server);
  }

  #refuse(server: SimServer, refuses: WriteRefusal): void {
    server.refuses = refuses;
    this.#later(() => (server.refuses = undefined));
  }

  #pause(server: SimServer): void {
    server.pause();
    this.#condition([server], "hung", true);
    this.#later(() => this.#resume(server));
  }

  #resume(server: SimServer): void {
    server.resume();
    this.#condition([server], "hung", false);
  }

  /** L2 and L4 need to know when each node could vote. */
  #condition(servers: readonly SimServer[], condition: Condition, isOn: boolean): void {
    const { plan, recorder } = this.#target;
    if (plan.hasPace)
      for (const { name } of servers) recorder.add({ type: "condition", target: name, condition, isOn });
  }

  #kill(server: SimServer, disk: Disk, forMs?: number): void {
    if (server.state === "dead") return;
    server.kill();
    this.#condition([server], "down", true);
    this.#later(() => this.#start(server, disk), forMs);
  }

  #start(server: SimServer, disk: Disk): void {
    if (server.state !== "dead") return;
    server.start(disk);
    if (disk !== "everything") this.#lostData(server);
    if (this.#startedUnseen.has(server)) this.#startedUnseen.set(server, true);
    this.#quarantined(server);
  }

  /** The strict guard quarantines every restarted server, whatever data it kept. */
  #quarantined(server: SimServer): void {
    const { plan, simulation } = this.#target;
    const { clock } = simulation;
    this.#condition([server], "down", false);
    this.#condition([server], "hung", false);
    if (!plan.hasPace) return;
    this.#condition([server], "quarantined", true);
    const silentMs = 1.1 * longestQuarantineMs(plan) + 4 * plan.clockWindowMs;
    const end = clock.now() + silentMs;
    this.#silentUntil.set(server, end);
    clock.at(end, () => {
      // Another restart may have moved the end.
      if (this.#silentUntil.get(server) === end) this.#condition([server], "quarantined", false);
    });
  }

  #failOver(server: SimServer, disk: Disk): void {
    if (server.state === "dead") return;
    server.failOver(disk);
    if (disk !== "everything") this.#lostData(server);
  }

  /** S10: the node must not vote while a lock that it lost may still be valid. */
  #lostData(server: SimServer): void {
    const { plan, simulation } = this.#target;
    const now = simulation.clock.now();
    if (plan.isStrict && !this.#wrongClocks.isWrong(server))
      this.#mustBeSilentUntil(server, now + shortestQuarantineMs(plan) - plan.clockWindowMs);
  }

  /** A wrong clock cancels the deadline: the node may vote early, but that vote never counts with a correct node's (C2). */
  #mustBeSilentUntil({ name }: SimServer, silentUntil: number): void {
    this.#target.recorder.add({ type: "memory-lost", node: name, silentUntil, mayExtend: true });
  }
}
