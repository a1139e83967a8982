/** Runs scenarios on simulated servers and a virtual clock. Unsupported faults, such as memory limits, are not run. */
import type { Condition } from "../../history/history.ts";
import { Prng } from "../../sim/prng.ts";
import { quorumOf } from "../../sim/promised.ts";
import type { SimServer } from "../../sim/server.ts";
import { type Client, Simulation } from "../../sim/simulation.ts";
import { type Participant, participant } from "../client/participant.ts";
import type { ResourceState } from "../client/resource.ts";
import type { Worker } from "../client/worker.ts";
import { castOf, numbered } from "../definition/cast.ts";
import { factsOf } from "../definition/faults.ts";
import { lockerOptionsOf, type PlannedOptions, silentMs } from "../definition/locker-options.ts";
import type { Fault, Scenario } from "../definition/scenario.ts";
import type { Stall } from "../machine/stalls.ts";
import { clientOf, Journal } from "../run/journal.ts";
import type { ClientNote } from "../run/notes.ts";
import type { Catch, Interception, LeftLock, World } from "../run/world.ts";
import { type Subject, subjectOf } from "../subject/subject.ts";

const KEY = "chaos";
/** A scenario that exceeds this is stuck. */
const LIMIT_MS = 600_000;
/** Until `continue`. */
const STOP_MS = 3_600_000;

interface Member {
  readonly client: Client;
  readonly work: Participant;
  readonly life: number;
  isAlive: boolean;
}

type ServerAction = (server: SimServer, amount: number) => void;
type ClientAction = (world: SimulatedWorld, index: number, amount: number) => void;

const restart = (disk: "everything" | "nothing" | "old-snapshot") => (server: SimServer) => {
  server.kill();
  server.start(disk);
};

const SERVER_ACTIONS: Partial<Record<Fault["do"], ServerAction>> = {
  kill: (server) => server.kill(),
  "restart empty": restart("nothing"),
  "keep a snapshot": (server) => server.takeSnapshot(),
  "restore the snapshot": restart("old-snapshot"),
  "replace by another server": restart("nothing"),
  pause: (server) => server.pause(),
  resume: (server) => server.resume(),
  flush: (server) => server.flush(),
  "flush scripts": (server) => server.forgetScripts(),
  "step the clock": (server, ms) => server.stepClock(ms),
  "run the clock at": (server, rate) => server.setClockRate(rate),
  "set the clock right": (server) => server.setClockRight(),
};

const CLIENT_ACTIONS: Partial<Record<Fault["do"], ClientAction>> = {
  stop: (world, index) => world.processOf(index)?.stop(STOP_MS),
  continue: (world, index) => world.processOf(index)?.continue(),
  block: (world, index, ms) => world.processOf(index)?.stop(ms),
  "step a client's clock": (world, index, ms) => world.processOf(index)?.stepWall(ms),
  "kill a client": (world, index) => world.kill(index),
  "start anew": (world, index) => world.startAnew(index),
};

/** The only simulated network faults are those that block a direction until healed. */
const DIRECTIONS: Partial<Record<Fault["do"], readonly ("up" | "down")[]>> = {
  cut: ["up", "down"],
  "drop requests": ["up"],
  "drop replies": ["down"],
  "hold requests": ["up"],
  "hold replies": ["down"],
};

export class SimulatedWorld implements World {
  readonly subject: Subject;
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  readonly journal: Journal = new Journal();
  readonly judgesWork: boolean;
  readonly troubles: string[] = [];
  readonly #scenario: Scenario;
  readonly #simulation: Simulation;
  readonly #prng: Prng;
  readonly #options: PlannedOptions;
  readonly #resource: ResourceState;
  /** No process stalls on a virtual clock. */
  readonly stalls: readonly Stall[] = [];
  readonly defects: string[] = [];
  readonly lastErrors: Map<string, string> = new Map<string, string>();
  readonly notes: readonly ClientNote[] = [];
  readonly #worker: Worker | undefined;
  readonly #members: Member[] = [];
  readonly #killed = new Set<string>();
  readonly #passing: Promise<void>[] = [];

  /** `worker`: the module of the scenario, if it has one. */
  constructor(scenario: Scenario, seed: string, worker?: Worker) {
    this.subject = subjectOf(scenario);
    this.#worker = worker;
    this.judgesWork = worker !== undefined;
    this.#scenario = scenario;
    this.#options = lockerOptionsOf(scenario);
    this.#prng = new Prng(seed);
    this.#simulation = new Simulation({ seed, nodes: castOf(scenario).nodes });
    this.nodes = this.#simulation.servers.map(({ name }) => name);
    this.clients = numbered("c", castOf(scenario).clients);
    this.#resource = this.journal.resource(() => this.now());
  }

  now(): number {
    return this.#simulation.clock.now();
  }

  sleep(ms: number): Promise<void> {
    const { clock } = this.#simulation;
    return new Promise((resolve) => clock.at(clock.now() + ms, resolve));
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.#simulation.run(work, LIMIT_MS);
  }

  async begin(): Promise<void> {
    this.clients.forEach((_, index) => this.#start(index));
    const [first] = this.#members;
    await first?.client.locker.init();
    await Promise.all(this.#members.map(({ client }) => client.locker.ready()));
    for (const { work } of this.#members) work.begin();
  }

  inflict(fault: Fault): Promise<void> {
    this.journal.fault(this.now(), fault);
    if ("nodes" in fault) for (const node of fault.nodes) this.#harmNode(`n${node}`, fault);
    else for (const client of fault.clients) this.#harmClient(client - 1, fault);
    return Promise.resolve();
  }

  async passed(): Promise<void> {
    await Promise.all(this.#passing);
  }

  intercept(): Interception {
    throw new Error("a simulated connection cannot hold back one request");
  }

  catchHolder(): Catch {
    throw new Error("a simulated client cannot be caught in a hold");
  }

  untilPrimary(): Promise<void> {
    throw new Error("simulated servers have no replicas");
  }

  async rest(): Promise<void> {
    await Promise.all(this.#living().map(({ work }) => work.end()));
  }

  async confirm(waitMs: number): Promise<void> {
    await Promise.all(this.#living().map(({ work }) => work.confirm(waitMs)));
  }

  holders(): Promise<(string | undefined)[]> {
    return Promise.resolve(this.#simulation.servers.map((server) => server.get(KEY)));
  }

  /** The plain key may outlast its lock, so a locker reads the servers. */
  async locksLeft(): Promise<LeftLock[]> {
    const { locker } = this.#simulation.start("inspector", { readOnly: true });
    const { nodes } = await locker.inspect(KEY).finally(() => locker.close());
    const locks = nodes.flatMap(({ node, holder }) =>
      holder === undefined ? [] : [{ node, key: KEY, holder }],
    );
    return locks.filter(({ holder }) => !this.#killed.has(clientOf(holder)));
  }

  async close(): Promise<void> {
    await Promise.all(this.#living().map(({ client }) => client.locker.close()));
  }

  /** @internal */
  processOf(index: number): Client["process"] | undefined {
    return this.#members[index]?.client.process;
  }

  /** @internal */
  kill(index: number): void {
    const member = this.#members[index];
    if (member === undefined) return;
    member.client.crash();
    member.isAlive = false;
    void member.work.end();
    const { name } = member.client.process;
    this.#killed.add(name);
    this.journal.add({ at: this.now(), type: "crashed", client: name });
  }

  /** @internal */
  startAnew(index: number): void {
    this.#start(index).begin();
  }

  #start(index: number): Participant {
    const name = this.clients[index] ?? "";
    const life = (this.#members[index]?.life ?? 0) + 1;
    const { mode: _, addressMoveMs: _moveMs, ...options } = this.#options;
    const client = this.#simulation.start(name, {
      ...options,
      observer: (event) => work.heard(event),
    });
    const prng = this.#prng.fork(`${name} ${life}`);
    const work: Participant = participant(
      {
        name,
        number: index + 1,
        key: KEY,
        work: this.#scenario.work,
        servers: this.nodes,
        locker: client.locker,
        resource: this.#resource,
        ledger: {
          client: name,
          life,
          now: () => client.process.localNow,
          record: (event) => this.journal.add(event),
          quorum: quorumOf(this.nodes.length),
          ttlMs: options.ttlMs,
          clockWindowMs: options.clockWindowMs,
          nameOf: (address) => address.replace(/:.*$/, ""),
        },
        now: () => this.now(),
        sleep: (ms) => client.process.sleep(ms),
        random: () => prng.next(),
        refused: (words) => this.lastErrors.set(name, words),
        defective: (words) => this.defects.push(words),
      },
      this.#worker,
    );
    this.#members[index] = { client, work, life, isAlive: true };
    return work;
  }

  #harmNode(node: string, fault: Fault): void {
    const { forgets } = factsOf(fault);
    const server = this.#simulation.server(node);
    const hasDisk = this.#scenario.cluster?.aof === true;
    const at = this.now();
    if (fault.do === "restart") restart(hasDisk ? "everything" : "nothing")(server);
    SERVER_ACTIONS[fault.do]?.(server, amountOf(fault));
    this.#harmNetwork(server, fault);
    this.#noteConditions(node, fault);
    const hasLostData = forgets === "always" || (forgets === "disk" && !hasDisk);
    if (hasLostData && this.#options.restartGuard !== "trust")
      this.journal.add({ at, type: "memory-lost", node, silentUntil: at + silentMs(this.#options) });
  }

  #noteConditions(target: string, fault: Fault): void {
    const { condition, cures = [], passes } = factsOf(fault);
    const note = (each: Condition, isOn: boolean) => this.journal.condition(this.now(), target, each, isOn);
    if (condition !== undefined) note(condition, true);
    for (const each of cures) note(each, false);
    if (passes && condition)
      this.#passing.push(this.sleep(amountOf(fault)).then(() => note(condition, false)));
  }

  #harmNetwork(server: SimServer, fault: Fault): void {
    const { network } = this.#simulation;
    const clients = "clients" in fault ? (fault.clients ?? []).map((client) => `c${client}`) : this.clients;
    for (const client of clients) {
      if (fault.do === "heal the network") network.heal(client, server.name);
      if (DIRECTIONS[fault.do]?.includes("up")) network.path(client, server.name).cut();
      if (DIRECTIONS[fault.do]?.includes("down")) network.path(server.name, client).cut();
    }
  }

  #harmClient(index: number, fault: Fault): void {
    CLIENT_ACTIONS[fault.do]?.(this, index, amountOf(fault));
    this.#noteConditions(`c${index + 1}`, fault);
  }

  #living(): Member[] {
    return this.#members.filter(({ isAlive }) => isAlive);
  }
}

function amountOf(fault: Fault): number {
  if ("rate" in fault) return fault.rate ?? 1;
  return "ms" in fault ? (fault.ms ?? 0) : 0;
}

export function simulationObstacleTo(scenario: Scenario): string | undefined {
  const { steps, locker } = scenario;
  const { notSimulated } = subjectOf(scenario);
  if (notSimulated !== undefined) return notSimulated;
  if (steps.some(({ once }) => once !== undefined && "holds" in once))
    return "a simulated client cannot be caught in a hold";
  if (locker?.mode === "single") return "simulated clients use a quorum";
  if (steps.some(({ once }) => once !== undefined && "primary" in once))
    return "simulated servers have no replicas";
  if (locker?.mode === "cluster") return "a Redis Cluster cannot be simulated";
  if (steps.some(({ once }) => once !== undefined && "node" in once))
    return "a simulated connection cannot hold back one message";
  const known = new Set(["restart", ...Object.keys({ ...SERVER_ACTIONS, ...CLIENT_ACTIONS, ...DIRECTIONS })]);
  const unknown = steps.find(({ fault }) => !known.has(fault.do));
  return unknown === undefined ? undefined : `simulated servers do not know the fault "${unknown.fault.do}"`;
}
