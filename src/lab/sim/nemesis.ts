/**
 * The nemesis of a swarm run injects faults at random moments and heals them after a random time. It records the facts that the checkers
 * need: when a node lost its memory, and until when that node must be silent.
 */
import type { Condition } from "../history/history.ts";
import type { WriteRefusal } from "../../node/node-state.ts";
import { Misfortunes } from "./misfortunes.ts";
import type { Path } from "./network.ts";
import { type Fault, isExtra, silenceMs } from "./plan.ts";
import type { Prng } from "./prng.ts";
import type { RunContext } from "./recorder.ts";
import type { Disk, SimServer } from "./server.ts";
import type { Host } from "./simulation.ts";
import { WrongClocks } from "./wrong-clocks.ts";

export interface Target extends RunContext {
  /** The live processes. */
  readonly clients: readonly Host[];
  /** Kills the process and starts a new one with its name. */
  readonly restart: (client: Host) => void;
}

/** The offset of a right clock, as a part of the window, and its rate. */
const RIGHT_CLOCK = 0.25;
const RIGHT_RATE = 0.0003;

export class Nemesis {
  readonly #target: Target;
  readonly #prng: Prng;
  readonly #misfortunes: Misfortunes;
  readonly #wrongClocks: WrongClocks;
  /** The servers that are cut off, and whether they were started meanwhile. */
  readonly #startedUnseen = new Map<SimServer, boolean>();
  readonly #silentUntil = new Map<SimServer, number>();
  #isOn = true;

  constructor(target: Target, prng: Prng) {
    this.#target = target;
    this.#prng = prng;
    const { wrongClocksAtOnce, ttlMs, clockWindowMs } = target.plan;
    this.#wrongClocks = new WrongClocks(wrongClocksAtOnce, ttlMs / 10 + 3 * clockWindowMs);
    this.#misfortunes = new Misfortunes({
      ...target,
      prng: prng.fork("misfortunes"),
      later: (run) => this.#later(run),
      lostMemory: (server) => this.#lostMemory(server),
    });
  }

  begin(): void {
    for (const server of this.#target.simulation.servers) this.#setClockNearlyRight(server);
    for (const [fault, meanMs] of this.#target.plan.faults) {
      // The workload injects this fault, when a client makes a call.
      if (fault !== "stop a client in a call") this.#planNext(fault, meanMs);
    }
  }

  /** Ends all faults; servers that are down come back with all their data. */
  heal(): void {
    this.#isOn = false;
    const { simulation, clients, plan } = this.#target;
    simulation.network.healAll();
    simulation.network.weather = { ...plan.weather, stormChance: 0 };
    for (const server of simulation.servers) this.#repair(server);
    this.#misfortunes.heal();
    for (const { process } of clients) process.hesitate = () => 0;
  }

  #repair(server: SimServer): void {
    this.#resume(server);
    this.#reconnect(server);
    server.refuses = undefined;
    // A right clock is not stepped: even a small step would be one fault more for a client that is slewed at the limit. But its rate is right from now
    // on, as NTP sees to: where ttls are long, it would leave the window before the end of the run.
    if (this.#wrongClocks.isWrong(server)) server.setClockRight();
    else server.setClockRate(1);
    if (server.state === "dead") this.#start(server, "everything");
  }

  #planNext(fault: Fault, meanMs: number): void {
    const { clock } = this.#target.simulation;
    clock.at(clock.now() + this.#prng.between(0, 2 * meanMs), () => {
      if (!this.#isOn) return;
      this.#inject(fault);
      this.#planNext(fault, meanMs);
    });
  }

  /** Runs after a random time, unless everything was healed before. */
  #later(run: () => void): void {
    const { clock } = this.#target.simulation;
    const ms = this.#prng.pick([50, 300, 1_000, 3_000]) * this.#prng.next() * 2;
    clock.at(clock.now() + ms, () => this.#isOn && run());
  }

  #inject(fault: Fault): void {
    if (isExtra(fault)) this.#misfortunes.inject(fault);
    else if (fault.includes("client") || fault === "hesitate") this.#harmClient(fault);
    else if (fault === "storm") this.#storm();
    else if (fault === "isolate a majority") this.#isolateMajority();
    else this.#harmServer(fault);
  }

  #harmServer(fault: Fault): void {
    const server = this.#prng.pick(this.#target.simulation.servers);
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
        return this.#lostMemory(server);
      case "script flush":
        return server.forgetScripts();
      case "fill the memory":
        return this.#refuse(server, "growth");
      case "refuse all writes":
        return this.#refuse(server, "everything");
      default:
        return this.#harmNetworkOrClock(fault, server);
    }
  }

  #harmNetworkOrClock(fault: Fault, server: SimServer): void {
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
        return this.#harmClock(fault, server);
    }
  }

  #cut(...paths: Path[]): void {
    for (const path of paths) path.cut();
    this.#later(() => paths.forEach((path) => path.heal()));
  }

  #harmClock(fault: Fault, server: SimServer): void {
    const { clock, servers } = this.#target.simulation;
    // Of several fleets, the first has wrong clocks.
    const isOfFirst = servers.indexOf(server) < this.#target.plan.nodes;
    if (!isOfFirst || !this.#wrongClocks.begin(server, clock.now())) {
      if (!this.#wrongClocks.isWrong(server)) this.#setClockNearlyRight(server);
      return;
    }
    this.#mustBeSilentUntil(server, clock.now());
    if (fault === "clock rate") server.setClockRate(this.#prng.between(0.5, 2));
    else server.stepClock(this.#prng.pick([20, 200, 2_000, 20_000, 3_600_000]) * this.#prng.between(-1, 1));
    if (fault === "clock there and back" && this.#prng.chance(0.5)) server.expire();
    this.#later(() => {
      this.#setClockNearlyRight(server);
      this.#wrongClocks.end(server, clock.now());
    });
  }

  #harmClient(fault: Fault): void {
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
      case "step a client's wall clock":
        return process.stepWall(this.#prng.pick([50, 1_000, 3_600_000]) * this.#prng.between(-1, 1));
      default:
        // A paused process is spared, because the history may already hold its next steps.
        if (process.localNow <= this.#target.simulation.clock.now()) this.#target.restart(client);
    }
  }

  /** For a while, the process stands still at some of its clock reads. */
  #hesitate({ process }: Host, ms: number): void {
    const chance = this.#prng.pick([0.001, 0.01, 0.05]);
    process.hesitate = () => (this.#prng.chance(chance) ? ms : 0);
    this.#later(() => (process.hesitate = () => 0));
  }

  #storm(): void {
    const { network } = this.#target.simulation;
    this.#target.recorder.fault("storm", "network");
    network.weather = { ...network.weather, stormChance: 0.3, stormMs: this.#target.plan.ttlMs };
    this.#later(() => (network.weather = this.#target.plan.weather));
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

  /** A quarantine begins when a client meets the server, and not while none can. */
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

  /** Records the conditions of nodes for the checkers of the pace, which need to know whether a node could vote. */
  #condition(servers: readonly SimServer[], condition: Condition, isOn: boolean): void {
    const { plan, recorder } = this.#target;
    if (plan.hasPace)
      for (const { name } of servers) recorder.add({ type: "condition", target: name, condition, isOn });
  }

  #kill(server: SimServer, disk: Disk): void {
    if (server.state === "dead") return;
    server.kill();
    this.#condition([server], "down", true);
    this.#later(() => this.#start(server, disk));
  }

  #start(server: SimServer, disk: Disk): void {
    if (server.state !== "dead") return;
    server.start(disk);
    if (disk !== "everything") this.#lostMemory(server);
    if (this.#startedUnseen.has(server)) this.#startedUnseen.set(server, true);
    this.#quarantined(server);
  }

  /** Strict clients treat a new process as a new memory, whatever is on its disk: silent for the longest ttl. */
  #quarantined(server: SimServer): void {
    const { plan, simulation } = this.#target;
    const { clock } = simulation;
    this.#condition([server], "down", false);
    this.#condition([server], "hung", false);
    if (!plan.hasPace) return;
    this.#condition([server], "quarantined", true);
    const silentMs = 1.1 * Math.max(...plan.maxTtlMs) + 4 * plan.clockWindowMs;
    const end = clock.now() + silentMs;
    this.#silentUntil.set(server, end);
    clock.at(end, () => {
      // A server that was started again since has a later end.
      if (this.#silentUntil.get(server) === end) this.#condition([server], "quarantined", false);
    });
  }

  #failOver(server: SimServer, disk: Disk): void {
    if (server.state === "dead") return;
    server.failOver(disk);
    if (disk !== "everything") this.#lostMemory(server);
  }

  /** S10: the forgotten locks may be valid for so long. */
  #lostMemory(server: SimServer): void {
    const { plan, simulation } = this.#target;
    const now = simulation.clock.now();
    if (plan.isStrict && !this.#wrongClocks.isWrong(server))
      this.#mustBeSilentUntil(server, now + silenceMs(plan) - plan.clockWindowMs);
  }

  /** A node with a wrong clock may vote early, to a client that knows no other clock. The vote then counts with no right clock (C4). */
  #mustBeSilentUntil({ name }: SimServer, silentUntil: number): void {
    this.#target.recorder.add({ type: "memory-lost", node: name, silentUntil });
  }

  #setClockNearlyRight(server: SimServer): void {
    server.setClockRight();
    const { clockWindowMs } = this.#target.plan;
    server.stepClock(this.#prng.between(-RIGHT_CLOCK, RIGHT_CLOCK) * clockWindowMs);
    server.setClockRate(1 + this.#prng.between(-RIGHT_RATE, RIGHT_RATE));
  }
}
