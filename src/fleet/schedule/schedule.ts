/**
 * The one timer of a fleet. It runs the steps that next-step.ts names, and decides nothing itself. It is on the clock of the process, so
 * that all lockers ask in one turn and share the readings.
 */
import type { Clock, Instant, Timer } from "../../clock/clock.ts";
import type { FleetNodeState } from "../../node/fleet.ts";
import type { Activity } from "./activity.ts";
import type { FleetTerms } from "../fleet.ts";
import { CHECK_UP_MS, type FleetFacts, nextSteps, staysActive, type Task } from "./next-step.ts";
import type { RedisNode } from "../redis-node.ts";

export interface ScheduledFleet {
  readonly nodes: readonly RedisNode[];
  readonly activity: Activity;
  /** As the last events gave them. */
  states(): readonly FleetNodeState[];
  /** Brings the states up to date, and then calls `plan`. */
  changed(): void;
}

type Plan = Map<Task, Instant>;

/** In place of a time: the task is running, and is planned again after its reply. */
const UNDER_WAY = -Infinity;

export class Schedule {
  readonly #fleet: ScheduledFleet;
  readonly #terms: FleetTerms;
  readonly #clock: Clock;
  readonly #plans: ReadonlyMap<RedisNode, Plan>;
  readonly #stopListening: () => void;
  #timer: Timer | undefined;
  #timerAt: Instant = Infinity;
  #clocks = { clockChecks: 0, fastestReadingMs: Infinity };
  #isClosed = false;

  constructor(fleet: ScheduledFleet, terms: FleetTerms) {
    this.#fleet = fleet;
    this.#terms = terms;
    this.#clock = terms.servers.clock(terms.times.unref);
    this.#plans = new Map(fleet.nodes.map((node) => [node, new Map()]));
    this.#stopListening = fleet.activity.onWake(() => {
      for (const plan of this.#plans.values()) plan.delete("check-up");
      for (const node of fleet.nodes) node.wake();
      this.plan();
    });
    terms.watchSchedule?.(() => [...this.neglected(), ...this.#outdatedPermits()]);
    this.plan();
  }

  /** Call when a fact of next-step.ts may have changed. It never postpones a step, so no stream of changes can starve one. */
  plan(): void {
    if (this.#isClosed) return;
    const [fleet, now] = [this.#facts(), this.#clock.coarseNow()];
    let first = Infinity;
    for (const [node, plan] of this.#plans) {
      const quarantineLeftMs = fleet.states[node.guard.index]?.quarantine?.remainingMs;
      const steps = nextSteps({ ...node.stepFacts(), quarantineLeftMs }, fleet, now);
      for (const [task, at] of Object.entries(steps) as [Task, Instant | undefined][])
        if (at !== undefined && isSooner(task, at, plan.get(task))) plan.set(task, at);
      for (const at of plan.values()) if (at !== UNDER_WAY) first = Math.min(first, at);
    }
    if (first >= this.#timerAt) return;
    this.#timer?.cancel();
    this.#timerAt = first;
    this.#timer = this.#clock.at(first, () => this.#run());
  }

  /** Call before `plan`. `former`: the states until now. The end of a quarantine needs check-ups too (G3). */
  noteNewStates(former: readonly FleetNodeState[]): void {
    const facts = this.#facts();
    this.#noteClocks(0);
    if (staysActive(facts) || staysActive({ ...facts, states: former })) this.#fleet.activity.use();
  }

  close(): void {
    this.#isClosed = true;
    this.#stopListening();
    this.#timer?.cancel();
  }

  #run(): void {
    const { activity } = this.#fleet;
    const now = Math.max(this.#timerAt, this.#clock.coarseNow());
    this.#timerAt = -Infinity; // Until it is reset below, `plan` sets no timer.
    if (staysActive(this.#facts())) activity.use();
    const due = [...this.#plans].map(([node, plan]) => ({ node, plan, tasks: takeDue(plan, now) }));
    const isDue = (task: Task) => due.some(({ tasks }) => tasks.has(task));
    const checkUp = isDue("check-up") ? activity.dueCheck() : "none";
    const readsAll = checkUp === "full" || isDue("clocks");
    if (readsAll) this.#noteClocks(this.#clocks.clockChecks + 1);
    for (const { node, plan, tasks } of due) {
      // This reading serves for both.
      if (readsAll) for (const task of ["clocks", "quarantine"] as const) plan.delete(task);
      this.#runTasks(node, plan, tasks, checkUp);
    }
    this.#timerAt = Infinity;
    // A quarantine ends without an event of its own.
    if (readsAll || isDue("quarantine")) this.#fleet.changed();
    else this.plan();
  }

  #runTasks(node: RedisNode, plan: Plan, tasks: ReadonlySet<Task>, checkUp: "full" | "rare" | "none"): void {
    if (checkUp === "full") node.checkFully();
    else if (checkUp === "rare") node.checkQuietly();
    else if (tasks.has("clocks") || tasks.has("quarantine")) node.checkMarker();
    if (tasks.has("distance")) void this.#await(plan, "distance", node.reread());
    if (tasks.has("mandate")) node.renewMandate();
    if (tasks.has("releases")) node.repeatReleases();
    if (tasks.has("replicas")) void this.#await(plan, "replicas", node.checkReplicas());
  }

  #noteClocks(clockChecks: number): void {
    const readings = this.#fleet.nodes.flatMap(({ guard }) => guard.status.server ?? []);
    const fastestReadingMs = Math.min(...readings.map(({ askedAt, answeredAt }) => answeredAt - askedAt));
    this.#clocks = { clockChecks, fastestReadingMs };
  }

  async #await(plan: Plan, task: Task, reply: Promise<void>): Promise<void> {
    plan.set(task, UNDER_WAY);
    await reply;
    plan.delete(task);
    this.#fleet.changed();
  }

  #facts(): FleetFacts {
    const { safety, servers } = this.#terms;
    return {
      states: this.#fleet.states(),
      admits: safety.access !== "reader",
      isQuiet: this.#fleet.activity.phase === "quiet",
      staleAfterMs: safety.staleAfterMs,
      ...this.#clocks,
      nextBeat: (periodMs) => servers.nextBeat(periodMs),
    };
  }

  /**
   * The connected nodes that have no vote, need no operator, and have no step that could change this. For a refused mandate that must be a
   * question to the authority; otherwise a check-up will do, since every step is planned again after it.
   */
  neglected(): string[] {
    if (this.#isClosed || !this.#facts().admits) return [];
    const soon = this.#clock.coarseNow() + CHECK_UP_MS + 1;
    return [...this.#plans].flatMap(([node, plan]) => {
      const { kind, withholds, needsOperator, detail } = node.standing();
      const isUnderWay = kind === "recovering" || withholds === "unreachable" || node.isAskingAuthority;
      if (kind === "votes" || isUnderWay || needsOperator) return [];
      const task = node.stepFacts().mandate === "retry" ? "mandate" : "check-up";
      const isPlanned = this.#timerAt <= soon && (plan.get(task) ?? Infinity) <= soon;
      return isPlanned ? [] : [`${node.name} has no next ${task}: ${detail}`];
    });
  }

  /** The nodes that have kept a permit without a vote (G21). */
  #outdatedPermits(): string[] {
    return [...this.#plans.keys()].flatMap((node) => {
      const { withholds = "quarantined", detail } = node.standing();
      return node.isPermitted && withholds !== "quarantined" ? `${node.name} has a permit: ${detail}` : [];
    });
  }
}

/** A planned check-up keeps its time until the locker wakes, although the first connection of a process moves the beat. */
function isSooner(task: Task, at: Instant, planned: Instant | undefined): boolean {
  return planned === undefined || (at < planned && task !== "check-up");
}

function takeDue(plan: Plan, now: Instant): ReadonlySet<Task> {
  const due = new Set([...plan].flatMap(([task, at]) => (at !== UNDER_WAY && at <= now ? [task] : [])));
  for (const task of due) plan.delete(task);
  return due;
}
