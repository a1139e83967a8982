/** One seeded run: a faulty phase, then healing and recovery, then the check of its history. */
import { check, CHECKERS, type Property, UNCONDITIONAL, type Violation } from "../history/checkers.ts";
import { FencedStore } from "../history/fenced-store.ts";
import type { History } from "../history/history.ts";
import { checkProgress, PROGRESS_PROPERTIES, type ProgressProperty } from "../history/progress.ts";
import { Contender, type Role } from "./contender.ts";
import { type Variant, withVariants } from "./variants.ts";
import { Nemesis } from "./nemesis.ts";
import {
  drawPlan,
  endOfFaults,
  FENCES,
  optionsOfClient,
  paceOf,
  type Plan,
  recoveryMs,
  type Trait,
  withoutClockFaults,
} from "./plan.ts";
import { Prng } from "./prng.ts";
import { Recorder } from "./recorder.ts";
import { type Host, Simulation } from "./simulation.ts";
import { QUIET_AFTER_MS } from "./topologies/probes.ts";
import { TopologyRun } from "./topologies/topology-run.ts";
import { quarantineOf } from "./topologies/topology.ts";
import { type Site, Workload } from "./workload.ts";

export interface Run {
  readonly plan: Plan;
  readonly history: History;
  readonly violations: readonly Violation<Property | ProgressProperty>[];
  /** Without the plan's idle time. */
  readonly virtualMs: number;
}

/** `fixed` overrides parts of the drawn plan. */
export function planOf(seed: string, variants: readonly Variant[] = [], fixed?: Partial<Plan>): Plan {
  const prng = new Prng(seed);
  return withVariants({ ...drawPlan(seed, prng.fork("plan")), ...fixed }, variants, prng.fork("variants"));
}

/** A run that breaks an assumption is checked only for the unconditional properties. */
export function runSeed(seed: string, variants?: readonly Variant[], fixed?: Partial<Plan>): Promise<Run> {
  return new SwarmRun(planOf(seed, variants, fixed), new Prng(seed)).run();
}

const ALL = Object.keys(CHECKERS) as readonly Property[];

const RESTS_ON_FENCES: readonly Property[] = ["S2", "S3", "S4"];

function propertiesOf({ broken, unchecked }: Plan): readonly Property[] {
  if (broken.length === 0) return ALL.filter((property) => !unchecked.includes(property));
  return UNCONDITIONAL.filter((property) => !broken.includes(FENCES) || !RESTS_ON_FENCES.includes(property));
}

/** Only runs with probes record the facts for these. */
function progressOf({ topology, unchecked }: Plan): readonly ProgressProperty[] {
  return PROGRESS_PROPERTIES.filter(
    (property) => topology?.hasProbes === true && !unchecked.includes(property),
  );
}

/** After this time all locks have expired, and all pending releases have been given up. */
const GRACE_MS = 30_000;
/** L2 and L4 apply once the lockers have connected and measured the nodes' clocks. */
const WARM_UP_MS = 1_000;

/** A process of the run, with the lockers that it has created and those that will join late. */
interface Member extends Host {
  readonly lockers: Contender[];
  readonly late: readonly Role[];
}

class SwarmRun {
  readonly #plan: Plan;
  readonly #simulation: Simulation;
  readonly #prng: Prng;
  readonly #recorder: Recorder;
  readonly #site: Site;
  readonly #topology: TopologyRun | undefined;
  readonly #clients: Member[] = [];
  /** Processes that were shut down for a new list of nodes. */
  readonly #retired: Member[] = [];
  readonly #ready = new Set<Contender>();
  readonly #errors: Violation[] = [];
  #listChanges = 0;
  #starts = 0;

  constructor(plan: Plan, prng: Prng) {
    const simulation = new Simulation({ seed: plan.seed, nodes: plan.nodes * plan.shards + plan.spares });
    this.#plan = plan;
    this.#simulation = simulation;
    this.#prng = prng;
    this.#recorder = new Recorder(simulation);
    this.#site = {
      plan,
      simulation,
      recorder: this.#recorder,
      resource: new FencedStore(),
      contenders: () => this.#clients.flatMap(({ lockers }) => lockers.filter(({ isClosed }) => !isClosed)),
      isFaultyPhase: () => simulation.clock.now() < endOfFaults(plan),
    };
    this.#topology =
      plan.topology && new TopologyRun(plan.topology, this.#site, prng.fork("topology"), this.#report);
  }

  async run(): Promise<Run> {
    const { plan, simulation, recorder, contenders } = this.#site;
    const { clock, network, servers } = simulation;
    recorder.add({ type: "promised", promises: [...propertiesOf(plan), ...progressOf(plan)] });
    network.weather = plan.delays;
    for (const server of servers) Object.assign(server, { noticeWeather: plan.noticeFaults, replicas: 1 });
    for (let index = 0; index < plan.clients; index++) this.#start(index);
    const [first] = contenders();
    // Its observer may block the process at any time in the faulty phase.
    if (plan.isDeclared && first !== undefined)
      await simulation.run(first.locker.init(), endOfFaults(plan) + recoveryMs(plan)).catch(this.#report);
    if (plan.idleMs > 0) await this.#idle();
    const target = { ...this.#site, clients: this.#clients, restart: (host: Host) => this.#restart(host) };
    const nemesis = new Nemesis(target, this.#prng.fork("nemesis"));
    if (plan.hasPace) clock.at(clock.now() + WARM_UP_MS, () => recorder.add(paceOf(plan, simulation)));
    nemesis.begin();
    this.#topology?.begin(target);
    for (const client of this.#clients) this.#begin(client);
    this.#planNextList();
    await simulation.pass(Math.max(0, endOfFaults(plan) - clock.now()));
    await this.#topology?.heal().catch(this.#report);
    nemesis.heal();
    recorder.add({ type: "healed" });
    await this.#topology?.probeRecovery().catch(this.#report);
    await this.#recover().catch(this.#report);
    await this.#close().catch(this.#report);
    const history = recorder.history();
    const violations = [
      ...check(history, propertiesOf(plan)),
      ...checkProgress(history, progressOf(plan)),
      ...this.#errors,
    ];
    return { plan, history, violations, virtualMs: clock.now() - plan.idleMs };
  }

  /** An idle process reads its clock every second, 86,400 times a day. So it runs only until it may have become quiet, and is then stopped. */
  async #idle(): Promise<void> {
    const simulation = this.#simulation;
    await simulation.pass(this.#prng.fork("idle").between(0, QUIET_AFTER_MS));
    const ms = this.#plan.idleMs - simulation.clock.now();
    for (const { process } of this.#clients) process.stop(ms);
    this.#topology?.rest(ms);
    await simulation.pass(ms);
  }

  /** Rolls out the next list of nodes, once every lock taken under the previous list has expired. */
  #planNextList(): void {
    const next = this.#plan.lists[this.#listChanges + 1];
    const { clock } = this.#simulation;
    if (next === undefined) return;
    clock.at(clock.now() + this.#plan.maxTtlMs, () => {
      const old = this.#site.contenders();
      if (!this.#site.isFaultyPhase()) return;
      if (!old.every((each) => this.#ready.has(each))) return this.#planNextList();
      this.#listChanges++;
      this.#recorder.fault("change the list", next.join(" "));
      this.#retired.push(...this.#clients);
      for (const index of this.#clients.keys()) this.#begin(this.#start(index));
      Promise.all(old.map((each) => each.close())).then(() => this.#planNextList(), this.#report);
    });
  }

  /** The lockers of process `c1` are named `c1`, `c1b`, `c1c`. */
  #start(index: number): Member {
    const plan = this.#plan;
    const prng = this.#prng.fork(`client ${index} start ${this.#starts++}`);
    const name = `c${index + 1}${this.#listChanges === 0 ? "" : `.${this.#listChanges}`}`;
    const host = this.#simulation.startHost(name, clockRateOf(prng.between(-DRIFT_MAX, DRIFT_MAX), plan));
    const options = optionsOfClient(plan, index, this.#listChanges);
    const roles = Array.from({ length: plan.lockersPerClient }, (_, rank): Role => {
      const suffix = rank === 0 ? "" : (10 + rank).toString(36);
      // Every process has a locker at the start, and one that stays to the end.
      const traits = prng
        .some(plan.traits, 0.35)
        .filter((each) => each !== ["joins late", "closes early"][rank]);
      return { name: name + suffix, index, options, traits, prng: prng.fork(suffix) };
    });
    const late = roles.filter(({ traits }) => traits.includes("joins late"));
    const client = (this.#clients[index] = { ...host, lockers: [], late });
    for (const role of roles) if (!late.includes(role)) this.#join(client, role);
    return client;
  }

  #join(client: Member, role: Role): Contender {
    const contender = new Contender(client, role, this.#site);
    const { lists, faultyMs } = this.#plan;
    const noteReady = () => this.#ready.add(contender);
    client.lockers.push(contender);
    if (lists.length > 0) contender.locker.ready({ timeoutMs: faultyMs }).then(noteReady, () => {});
    return contender;
  }

  #begin(client: Member): void {
    for (const contender of client.lockers) this.#work(client, contender);
    for (const role of client.late)
      this.#later(client, role, "joins late", () => this.#work(client, this.#join(client, role)));
  }

  #work(client: Member, contender: Contender): void {
    const { role } = contender;
    // Further lockers run one section at a time, which keeps runs short.
    const isFirst = contender === client.lockers[0];
    for (let section = 0; section < (isFirst ? this.#plan.sectionsAtOnce : 1); section++) {
      const purpose = `work ${role.index} section ${section} start ${this.#starts}`;
      const prng = (isFirst ? this.#prng : role.prng).fork(purpose);
      new Workload(contender, this.#site, prng).run().catch(this.#report);
    }
    if (role.traits.includes("closes early"))
      this.#later(client, role, "closes early", () => void contender.close().catch(this.#report));
  }

  /** Runs at a random time in the rest of the faulty phase, unless the process has ended. */
  #later(client: Member, { name, prng }: Role, trait: Trait, run: () => void): void {
    client.process.after(prng.next() * Math.max(0, endOfFaults(this.#plan) - client.process.localNow), () => {
      if (!this.#site.isFaultyPhase() || !this.#clients.includes(client)) return;
      this.#recorder.fault(`a locker ${trait}`, name);
      run();
    });
  }

  #restart(host: Host): void {
    const index = this.#clients.findIndex((each) => each === host);
    const { clock } = this.#simulation;
    for (const { log } of this.#clients[index]?.lockers ?? []) log.add({ type: "crashed" });
    host.crash();
    const next = this.#start(index);
    clock.at(clock.now() + 1, () => this.#begin(next));
  }

  async #recover(): Promise<void> {
    const { ttlMs, topology } = this.#plan;
    // A long `addressMoveMs` outlasts everything else.
    const waitMs = Math.max(recoveryMs(this.#plan), topology ? quarantineOf(ttlMs, topology) : 0);
    const confirm = (each: Contender) => new Workload(each, this.#site, this.#prng).confirm(waitMs);
    const confirmed = Promise.all(this.#site.contenders().map(confirm));
    await this.#simulation.run(confirmed, 3 * waitMs * this.#plan.keys.length);
  }

  async #close(): Promise<void> {
    const { clock } = this.#simulation;
    const all = [...this.#retired, ...this.#clients].flatMap(({ lockers }) => lockers);
    await this.#simulation.run(
      Promise.all([...all.map((each) => each.close()), this.#topology?.close()]),
      GRACE_MS,
    );
    await this.#simulation.pass(GRACE_MS);
    if (clock.pending > 0) throw new Error(`${clock.pending} timers are left after all lockers closed`);
  }

  /** Reports an error that no property covers, as a violation. */
  readonly #report = (error: unknown): void => {
    const detail = error instanceof Error ? (error.stack ?? error.message) : String(error);
    this.#errors.push({ property: "run", at: this.#simulation.clock.now(), detail });
  };
}

/** In runs without faults of node clocks, one client in ten is slewed at chrony's default maximum rate. */
function clockRateOf(drift: number, { clockSpread, faults }: Plan): number {
  if (clockSpread > DRIFT_MAX) return 1 + (drift / DRIFT_MAX) * clockSpread;
  const mayBeSlewed = withoutClockFaults(faults).size === faults.size;
  return mayBeSlewed && drift < SLEWED_BELOW ? 1 - CHRONY_SLEW : 1 + drift;
}

const DRIFT_MAX = 0.003;
const SLEWED_BELOW = -0.0024;
const CHRONY_SLEW = 0.083333;
