/** What a run on a topology has beside the workload: the deployment, its faults or its operator, and the probes. */
import { steadyAt, steadyTimesOf } from "../../history/steady.ts";
import type { Target } from "../fault-context.ts";
import type { Prng } from "../prng.ts";
import { MANDATE_MS } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import type { Host } from "../simulation.ts";
import { AddressDeployment, MovingName } from "./address.ts";
import { ClusterDeployment } from "./cluster.ts";
import { type Deployment, Standalone, TICK_MS } from "./deployment.ts";
import { TopologyFaults } from "./faults.ts";
import type { Topology } from "./kinds.ts";
import { watchLateNews } from "./late-news.ts";
import { Operator, type Stage } from "./operator.ts";
import { Probes } from "./probes.ts";
import { SentinelDeployment } from "./sentinels.ts";
import { documentedTimesOf } from "./topology.ts";

type DeploymentClass = new (topology: Topology, run: RunContext, prng: Prng) => Deployment;

export const DEPLOYMENTS: Readonly<Record<Topology["kind"], DeploymentClass>> = {
  standalone: Standalone,
  sentinel: SentinelDeployment,
  address: AddressDeployment,
  cluster: ClusterDeployment,
};

/** Far above any recovery: work that takes longer hangs. */
const LIMIT_MS = 3_600_000;
/** The clocks of a primary and its replica differ by less than B, as S2 assumes. */
const SKEW_MS_MAX = 200;

export class TopologyRun {
  readonly #topology: Topology;
  readonly #run: RunContext;
  readonly #prng: Prng;
  readonly #report: (error: unknown) => void;
  readonly #deployment: Deployment;
  readonly #spawned: Promise<unknown>[] = [];
  #begun:
    | {
        readonly stage: Stage | undefined;
        readonly faults: TopologyFaults;
        readonly clients: readonly Host[];
      }
    | undefined;
  #operating: Promise<void> | undefined;
  #lateNews: { readonly at: number; readonly faultEndedAt: number } | undefined;

  /** Call before any process starts. `report` gets the errors of background work. */
  constructor(topology: Topology, run: RunContext, prng: Prng, report: (error: unknown) => void) {
    this.#topology = topology;
    this.#run = run;
    this.#prng = prng;
    this.#report = report;
    const Chosen = topology.isUnrelated ? MovingName : DEPLOYMENTS[topology.kind];
    this.#deployment = new Chosen(topology, run, prng.fork("deployment"));
    this.#deployment.begin();
  }

  /** Nothing happens to the servers for this long. */
  rest(ms: number): void {
    this.#deployment.tickAfter(ms);
  }

  begin({ clients, restart }: Pick<Target, "clients" | "restart">): void {
    const [topology, deployment, prng] = [this.#topology, this.#deployment, this.#prng];
    const context = { ...this.#run, topology, deployment };
    const stage = topology.hasProbes ? this.#beginProbes(context) : undefined;
    const names = () => [...clients.map(({ process }) => process.name), ...(stage?.probes.names ?? [])];
    const restartOneOf = (chosen: readonly string[]): void => {
      // A paused process is spared, because the history may already hold its next steps.
      const running = clients.filter(({ process }) => process.localNow <= context.simulation.clock.now());
      const client = running.find(({ process }) => chosen.includes(process.name));
      if (client !== undefined) restart(client);
    };
    const faults = new TopologyFaults({ ...context, clients: names, restartOneOf }, prng.fork("faults"));
    this.#begun = { stage, faults, clients };
    if (this.#run.plan.clockWindowMs === 0)
      for (const server of this.#run.simulation.servers) {
        if (topology.kind !== "standalone") server.stepClock(prng.between(0, SKEW_MS_MAX));
        server.setClockRate(1 + prng.fork(server.name).pick([-1, 1, 1]) * topology.serverDrift);
      }
    faults.begin();
  }

  #beginProbes(context: Pick<Stage, keyof RunContext | "topology" | "deployment">): Stage {
    const [topology, prng] = [this.#topology, this.#prng];
    const probes = new Probes(context, prng.fork("probes"));
    const stage: Stage = {
      ...context,
      probes,
      sleep: (ms) => this.#sleep(ms),
      until: (isDone) => this.#until(isDone),
      spawn: (work) => this.#spawn(work),
      probeRecovery: (isStillSteady = false) => this.#probeRecovery(probes, isStillSteady),
    };
    const { settleMs } = documentedTimesOf(this.#run.plan, topology);
    // The servers were declared new, so they have no quarantine.
    if (topology.isRoutine)
      this.#run.recorder.add({ type: "steady", isFit: true, settleMs, returnMs: settleMs });
    if (this.#run.plan.isStrict)
      watchLateNews(this.#run.simulation, this.#deployment, (usedAt) => this.#noteLateNews(usedAt));
    probes.run().catch(this.#report);
    if (topology.isRoutine)
      this.#operating = new Operator(stage, prng.fork("operator")).work().catch(this.#report);
    else this.#spawn(this.#sleep(prng.between(0, this.#run.plan.faultyMs)).then(() => probes.round()));
    return stage;
  }

  /**
   * M2: a quiet or paused process tells only now that it used another server during the last fault. The quarantine begins again, and so do
   * the times of L5. A server counts as used until its last mandate ends. Later claims get no such allowance.
   */
  #noteLateNews(usedAt: number): void {
    const { recorder, simulation, plan } = this.#run;
    const now = simulation.clock.now();
    const steady = steadyAt(steadyTimesOf(recorder.events), now);
    if (steady?.isFit !== true) return;
    const faultEndedAt = steady.from === this.#lateNews?.at ? this.#lateNews.faultEndedAt : steady.from;
    if (usedAt >= faultEndedAt + MANDATE_MS) return;
    this.#lateNews = { at: now, faultEndedAt };
    recorder.add({ type: "steady", isFit: true, ...documentedTimesOf(plan, this.#topology) });
  }

  /** Ends the faults, or lets the operator finish. */
  async heal(): Promise<void> {
    this.#begun?.faults.heal();
    if (this.#operating !== undefined) await this.#run.simulation.run(this.#operating, LIMIT_MS);
  }

  /** After the faults. The operator has probed after each operation. */
  async probeRecovery(): Promise<void> {
    const { simulation } = this.#run;
    const { stage, clients = [] } = this.#begun ?? {};
    if (this.#topology.isRoutine) return;
    if (stage === undefined) return simulation.run(this.#until(() => this.#deployment.isSettled));
    const resumed = this.#until(() =>
      clients.every(({ process }) => process.localNow <= simulation.clock.now()),
    );
    await simulation.run(
      resumed.then(() => stage.probeRecovery()),
      LIMIT_MS,
    );
  }

  async close(): Promise<void> {
    this.#deployment.close();
    await this.#begun?.stage?.probes.close();
  }

  async #probeRecovery(probes: Probes, isStillSteady: boolean): Promise<void> {
    const times = documentedTimesOf(this.#run.plan, this.#topology);
    await this.#until(() => this.#deployment.isSettled);
    if (!isStillSteady) this.#run.recorder.add({ type: "steady", isFit: true, ...times });
    const early = this.#sleep(this.#prng.between(0, times.returnMs));
    const hasMovedSlot = this.#run.simulation.clock.now() < this.#deployment.slotMovedAt + times.returnMs;
    const waitMs = hasMovedSlot ? undefined : this.#prng.pick([0, 0, undefined] as const);
    this.#spawn(early.then(() => probes.round({ waitMs })));
    await this.#sleep(times.returnMs);
    await Promise.all([...this.#spawned.splice(0), probes.round({ waitMs: 0 })]);
  }

  #spawn(work: Promise<unknown>): void {
    this.#spawned.push(work.catch(this.#report));
  }

  #sleep(ms: number): Promise<void> {
    const { clock } = this.#run.simulation;
    return new Promise((resolve) => clock.at(clock.now() + ms, resolve));
  }

  async #until(isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isDone(); waitedMs += TICK_MS) {
      if (waitedMs > LIMIT_MS / 10) throw new Error("bug: the simulated servers do not settle");
      await this.#sleep(TICK_MS);
    }
  }
}
