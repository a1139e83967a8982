/**
 * An operator who does one thing at a time, and waits for the servers to settle after it. Routine operations must cost no call (L5),
 * and no lease whose validity they fit into (L7). The others make the servers unfit until the operator has repaired them.
 */
import { endOfFaults } from "../plan.ts";
import type { Prng } from "../prng.ts";
import { MANDATE_MS, validityMs } from "../promised.ts";
import type { RunContext } from "../recorder.ts";
import type { Disk } from "../server.ts";
import { ClusterDeployment } from "./cluster.ts";
import { type Deployment, TICK_MS } from "./deployment.ts";
import { dropIdleConnections, rotatePassword, turnConnectionsAway } from "./disruptions.ts";
import type { Topology } from "./kinds.ts";
import type { Probes, Round } from "./probes.ts";
import { SentinelDeployment } from "./sentinels.ts";
import { documentedTimesOf, moveMsOf } from "./topology.ts";

interface Operation {
  readonly name: string;
  /** The processes that must get every lock meanwhile; default all. */
  readonly spares?: Round["mustSucceed"];
  /** The validity that a lease needs to outlive it; Infinity if none does. Default 0. */
  readonly needsMs?: number;
  /** The servers stay fit, so not even an event may report an outage. */
  readonly isHarmless?: true;
  readonly run: () => Promise<unknown>;
}

const EVERY_PROCESS = ["running", "idle", "new"] as const;
/** For a holder to notice a dead connection, reconnect, and have the server admitted. */
const REJOIN_MS = 1_500;
const RESTART_MS = 1_000;
const SILENT_CRASH_MS = 1_000;
/** The documented default of `waitMs` under `trust`. */
const TRUSTING_WAIT_MS = 10_000;

/** What the operator works with. */
export interface Stage extends RunContext {
  readonly topology: Topology;
  readonly deployment: Deployment;
  readonly probes: Probes;
  readonly sleep: (ms: number) => Promise<void>;
  readonly until: (isDone: () => boolean) => Promise<void>;
  /** Starts work that the next `probeRecovery` waits for. */
  readonly spawn: (work: Promise<unknown>) => void;
  /** Waits until the servers have settled, and probes during their quarantine and after it. */
  readonly probeRecovery: (isStillSteady?: boolean) => Promise<void>;
}

export class Operator {
  readonly #stage: Stage;
  readonly #prng: Prng;

  constructor(stage: Stage, prng: Prng) {
    this.#stage = stage;
    this.#prng = prng;
  }

  async work(): Promise<void> {
    const { plan, simulation, sleep } = this.#stage;
    const operations = [...this.#onConnections(), ...this.#onServers(), ...this.#onSentinels()];
    do {
      // Some processes fall idle meanwhile.
      await sleep(this.#prng.between(15_000, 25_000));
      await this.#perform(this.#prng.pick(operations));
    } while (simulation.clock.now() < endOfFaults(plan));
  }

  async #perform(operation: Operation): Promise<void> {
    const { plan, until, deployment } = this.#stage;
    await (plan.sectionsAtOnce > 0 ? this.#underLoad(operation) : this.#whileIdle(operation));
    await until(() => deployment.isReplicated);
  }

  async #underLoad(operation: Operation): Promise<void> {
    const { plan, probes, sleep, probeRecovery } = this.#stage;
    const { spares = EVERY_PROCESS, needsMs = 0 } = operation;
    // A lease is extended after a third of its ttl, and aborts 5% before its end.
    const leftMs = validityMs(plan.ttlMs, plan.clockWindowMs) - (1 / 3 + 0.05) * plan.ttlMs;
    const release = plan.isStrict && needsMs < leftMs ? await probes.holdThroughout() : undefined;
    // The operation may come at any point between two extensions.
    await sleep(this.#prng.between(TICK_MS, plan.ttlMs / 3));
    const meanwhile = [300, 8_000].map(async (withinMs) => {
      await sleep(this.#prng.between(0, withinMs));
      await probes.round({ mustSucceed: spares, waitMs: this.#prng.chance(0.5) ? 0 : undefined });
    });
    await this.#run(operation);
    await Promise.all([...meanwhile, probeRecovery(operation.isHarmless)]);
    await release?.();
  }

  async #whileIdle(operation: Operation): Promise<void> {
    const { probes, sleep, probeRecovery } = this.#stage;
    await this.#run(operation);
    await sleep(this.#prng.between(5_000, 30_000));
    await probes.round({ mustSucceed: EVERY_PROCESS, waitMs: operation.isHarmless === true ? 0 : undefined });
    await probeRecovery(operation.isHarmless);
  }

  async #run({ name, isHarmless, run }: Operation): Promise<void> {
    this.#stage.recorder.add({
      type: "fault",
      fault: name,
      target: "by the operator",
      ...(isHarmless && { isHarmless }),
    });
    await run();
  }

  #onConnections(): Operation[] {
    const stage = this.#stage;
    const spares = ["running"] as const;
    return [
      {
        name: "reset idle connections",
        isHarmless: true,
        run: async () => dropIdleConnections(stage, "reset"),
      },
      {
        name: "drop idle connections silently",
        isHarmless: true,
        run: async () => dropIdleConnections(stage, "silence"),
      },
      { name: "rotate the password", spares, run: () => this.#outage(rotatePassword(stage)) },
      { name: "reach maxclients", spares, run: () => this.#outage(turnConnectionsAway(stage)) },
    ];
  }

  #onServers(): Operation[] {
    const { deployment, topology, plan } = this.#stage;
    const primary = () => this.#prng.pick(deployment.primaries);
    const failoverMs = topology.kind === "standalone" ? 0 : MANDATE_MS + 2 * moveMsOf(topology);
    // A quorum needs no vote of a restarted server.
    const afterMs = plan.mode === "quorum" ? -Infinity : failoverMs + REJOIN_MS;
    const restarts = (["everything", "nothing"] as const).map((disk) => ({
      name: `restart the primary with ${disk}`,
      needsMs: RESTART_MS + afterMs,
      run: () => this.#crash(this.#prng.between(0, Math.min(RESTART_MS, topology.downAfterMs / 2)), disk),
    }));
    if (topology.kind === "standalone") return restarts;
    const failover = {
      name: "fail over as planned",
      needsMs: afterMs,
      run: async () => deployment.failOver(primary()),
    };
    // L5 covers only a crash that is repaired within the default wait. A guard makes that wait longer.
    const outlastsWait = !plan.isStrict && topology.downAfterMs + moveMsOf(topology) >= TRUSTING_WAIT_MS;
    const crash = {
      name: "kill the primary",
      ...(outlastsWait && { spares: [] }),
      needsMs: topology.downAfterMs + SILENT_CRASH_MS + afterMs,
      run: () => this.#crash(topology.downAfterMs + this.#prng.between(500, 3_000), "nothing"),
    };
    const resharding = deployment instanceof ClusterDeployment && {
      name: "move a slot",
      needsMs: Infinity,
      run: async () => deployment.moveSlot(),
    };
    return [failover, failover, crash, crash, ...restarts, ...(resharding ? [resharding] : [])];
  }

  async #crash(forMs: number, disk: Disk): Promise<void> {
    const { deployment, sleep } = this.#stage;
    const primary = this.#prng.pick(deployment.primaries);
    deployment.kill(primary, this.#prng.chance(0.5));
    await sleep(forMs);
    deployment.restart(primary, disk);
  }

  #onSentinels(): Operation[] {
    const { deployment, topology } = this.#stage;
    if (!(deployment instanceof SentinelDeployment)) return [];
    const outage = { spares: [], needsMs: Infinity };
    const operations: Operation[] = [
      { name: "reset the Sentinels", run: () => this.#resetSentinels(deployment) },
      { name: "add and remove a Sentinel", run: () => this.#addAndRemoveSentinel(deployment) },
      { name: "restart the Sentinels without their files", run: () => this.#restartSentinels(deployment) },
      { name: "stop most Sentinels", ...outage, run: () => this.#stopSentinels(deployment) },
    ];
    if (!topology.hasService) return operations;
    return [
      ...operations,
      { name: "replace and reset the Sentinels", run: () => this.#replaceSentinels(deployment, true) },
      {
        name: "replace the Sentinels, and reset them late",
        ...outage,
        run: () => this.#replaceSentinels(deployment, false),
      },
    ];
  }

  async #settled(): Promise<void> {
    const { deployment, until, sleep } = this.#stage;
    await until(() => deployment.isSettled);
    await sleep(this.#prng.between(0, 3_000));
  }

  async #resetSentinels(deployment: SentinelDeployment): Promise<void> {
    for (const sentinel of deployment.sentinels) {
      this.#stage.recorder.add({ type: "repaired", action: `resets ${sentinel.name}` });
      deployment.reset(sentinel);
      await this.#settled();
    }
  }

  async #addAndRemoveSentinel(deployment: SentinelDeployment): Promise<void> {
    const added = deployment.add();
    await this.#settled();
    deployment.remove(added);
    await this.#resetSentinels(deployment);
  }

  /** As in a StatefulSet without volumes: each keeps its address, and gets a new ID. */
  async #restartSentinels(deployment: SentinelDeployment): Promise<void> {
    for (const sentinel of deployment.sentinels) {
      deployment.kill(sentinel, this.#prng.chance(0.5));
      await this.#stage.sleep(this.#prng.between(0, 3_000));
      deployment.reconfigure(sentinel, this.#prng.pick(deployment.primaries));
      deployment.restart(sentinel, "nothing");
      await this.#settled();
    }
  }

  /** As in a Deployment: each gets a new address. Without resets, the dead ones are half of all that the Sentinels count. */
  async #replaceSentinels(deployment: SentinelDeployment, resetsEachTime: boolean): Promise<void> {
    for (const sentinel of deployment.sentinels) {
      deployment.add();
      await this.#settled();
      deployment.remove(sentinel);
      await (resetsEachTime ? this.#resetSentinels(deployment) : this.#settled());
    }
    if (resetsEachTime) return;
    await this.#outage(() => {});
    await this.#resetSentinels(deployment);
  }

  #stopSentinels(deployment: SentinelDeployment): Promise<void> {
    const stopped = deployment.sentinels.slice(1);
    for (const sentinel of stopped) deployment.kill(sentinel, this.#prng.chance(0.5));
    return this.#outage(() => stopped.forEach((sentinel) => deployment.restart(sentinel, "everything")));
  }

  /** Compares what the processes say with what they can do (R2), and then ends the outage. */
  async #outage(end: () => void): Promise<void> {
    const { plan, topology, recorder, probes, sleep, spawn } = this.#stage;
    const times = documentedTimesOf(plan, topology);
    recorder.add({ type: "steady", isFit: false, ...times });
    await sleep(times.settleMs + this.#prng.between(0, 5_000));
    spawn(probes.round({ waitMs: 0 }));
    await sleep(this.#prng.between(10_000, 15_000));
    recorder.fault("end the outage", "by the operator");
    end();
  }
}
