/** The course of a scenario that is data: starts the work, injects the faults, heals them and checks the recovery. */
import slotOf from "cluster-key-slot";

import { CHECKERS, type Property, UNCONDITIONAL } from "../../history/checkers.ts";
import type { History } from "../../history/history.ts";
import { Prng } from "../../sim/prng.ts";
import { clusterNodeFor } from "../definition/cast.ts";
import { TRUSTED_SERVERS } from "../application/suite.ts";
import type { SubjectWorld } from "../subject/subject.ts";
import { correctGuesses } from "../wire/guesses.ts";
import { type Conduct, CUE_MS, type Play, POLL_MS, until } from "./conduct.ts";
import type { Course, Interruption } from "./course.ts";
import { Cues } from "./cues.ts";
import { factsOf, needsOperator, repairOf, REPAIRS, restarts } from "../definition/faults.ts";
import { outlastCalls } from "./failing-calls.ts";
import { type Progress, isAboutSafety, dependsOnFairness, mayBeMetLater, unmet } from "../judge/outcomes.ts";
import { LockWatch } from "./lock-watch.ts";
import { longestFree, STARVED_MS } from "../../history/overlaps.ts";
import { failureBy } from "../judge/evidence.ts";
import { duration } from "../report/words.ts";
import type { Cue, Fault, Scenario, Step } from "../definition/scenario.ts";
import type { UsedSettings } from "../results/result.ts";
import { Untested } from "./world.ts";

const AFTER_MS = 300;
/** The extra time, after the end of the scenario, in which its expectations may still come true. */
const EXPECTATION_GRACE_MS = 10_000;
/** How long other clients work on a holder's keys after its locks have expired. */
const TAKE_OVER_MS = 1_000;
/** A fault without a repair, such as a restart, is taken to last this much longer than it took. */
const INSTANT_FAULT_MS = 1_000;
const MORE_TIME = "raise --time-limit, or lower the TTL";

export class Steps implements Course {
  readonly #play: Play;
  readonly #conduct: Conduct;
  readonly #cues: Cues;
  readonly #locks: LockWatch;
  readonly #world: SubjectWorld;
  readonly #scenario: Scenario;
  readonly #stepsAt: number[] = [];
  /** Faults not yet repaired, each with the repair that it still needs. */
  readonly #activeFaults = new Map<Fault, Fault>();
  readonly #placed: { readonly fault: Fault; readonly from: number; to: number }[] = [];
  #pendingRepairs: Promise<void>[] = [];
  #startedAt: number;
  /** When the last fault had been repaired, had passed, or had struck if it needs no repair. */
  #healedAt: number | undefined;
  /** When the steps and the work after them had ended. */
  #playedAt = Infinity;
  /** In a Redis Cluster: the slot of the first lock that was caught. */
  #slot: number | undefined;

  constructor(world: SubjectWorld, scenario: Scenario, seed: string, deadline: number) {
    this.#cues = new Cues(world, new Prng(`${seed}/holds`).next());
    this.#conduct = world.subject.conduct;
    this.#locks = new LockWatch(world.journal, this.#conduct.validityMaxMs);
    const findings = { failures: [], warnings: new Set<string>(), notes: new Set<string>() };
    this.#play = { world, scenario, deadline, findings, locks: this.#locks, placed: this.#placed };
    this.#world = world;
    this.#scenario = scenario;
    this.#startedAt = world.now();
  }

  async play(): Promise<void> {
    const world = this.#world;
    await world.begin();
    this.#startedAt = world.now();
    await this.#conduct.begin?.(this.#play);
    let place = 0;
    for (const step of this.#scenario.steps) {
      await this.#repeat(step, place);
      place = world.journal.length;
    }
    await world.sleep(this.#scenario.afterMs ?? AFTER_MS);
    await Promise.all(this.#pendingRepairs);
    if (this.#conduct.lingerMs > 0) await world.sleep(this.#conduct.lingerMs);
    // A slow machine gets time to meet the expectations that can still be met.
    await until(
      world,
      EXPECTATION_GRACE_MS,
      () => unmet(this.#progress(world.journal.history())).length === 0,
    );
    await world.passed();
    await this.#heal();
    await this.#conduct.finish(this.#play, this.#playedAt);
  }

  #progress(history: History): Progress {
    return { scenario: this.#scenario, history, stepsAt: this.#stepsAt };
  }

  observed({ timeout, obstacle, unplaced }: Interruption): ReturnType<Course["observed"]> {
    const { world, findings } = this.#play;
    if (timeout !== undefined) findings.failures.push(timeout);
    correctGuesses(world.journal);
    const history = world.journal.history();
    const course = this.#progress(history.filter(({ at }) => at < this.#playedAt));
    const isStarved = this.#wasStarvedByChance(course);
    const played = { scenario: this.#scenario, history, faults: this.#placed, unplaced, isStarved };
    const {
      untested,
      unlucky,
      starved,
      warnings = [],
      notes = [],
      ...shown
    } = this.#world.subject.standard.coverage(played, world);
    const doubt = obstacle ?? starved;
    const scenario = withGuardsOf(shown.used, this.#scenario);
    const promises = promisesOf(scenario, shown.used);
    world.journal.add({ at: this.#startedAt, type: "promised", promises });
    world.defects.push(...unmet(course, isAboutSafety));
    return {
      ...shown,
      scenario,
      startedAt: this.#startedAt,
      promises,
      waits: [...findings.failures, ...unmet(course, mayBeMetLater)],
      unmet: unmet(course, (outcome) => !mayBeMetLater(outcome) && !isAboutSafety(outcome)),
      untested: doubt === undefined ? untested : undefined,
      doubt: doubt ?? untested ?? (findings.failures.length === 0 ? unlucky : undefined),
      warnings: [...findings.warnings, ...warnings],
      notes: [...findings.notes, ...notes],
    };
  }

  /** Few locks are fair, so one client may get no turn by chance. */
  #wasStarvedByChance(course: Progress): boolean {
    if (this.#play.findings.failures.length > 0) return this.#cues.isUnlucky;
    const free = longestFree(course.history, this.#playedAt);
    const isStarved = free === undefined || free.to - free.from >= STARVED_MS;
    const unlucky = unmet(course, dependsOnFairness).length;
    return !isStarved && unlucky > 0 && unlucky === unmet(course).length;
  }

  async #repeat(step: Step, place: number): Promise<void> {
    const world = this.#world;
    const { times = 1, withinMs = 0 } = step.repeat ?? {};
    const began = world.now();
    this.#stepsAt.push(await this.#runStep(step, place, this.#cueMs()));
    for (let taken = 1; taken < times; taken++) {
      const spentMs = world.now() - began;
      const spareMs = withinMs - spentMs - spentMs / taken;
      if (spareMs <= 0) {
        if (taken < times / 2)
          this.#play.findings.notes.add(
            `there was time for only ${taken} of its ${times} faults: lower the TTL, or raise --time-limit`,
          );
        return;
      }
      try {
        await this.#runStep(
          step,
          world.journal.length,
          Math.max(CUE_MS, Math.min(this.#cueMs(), Math.round(spareMs))),
        );
      } catch (error) {
        // The program may have run out of work.
        if (error instanceof Untested) return;
        throw error;
      }
    }
  }

  /** For a holder that was caught, a pause began when it froze, however late the signal comes. */
  #beganAt(once: Step["once"], fault: Step["fault"]): number | undefined {
    const isFrozen =
      once !== undefined && "holds" in once && fault.do === "stop" && fault.clients.length === 0;
    return isFrozen ? this.#cues.frozenAt : undefined;
  }

  /** Resolves to the time of the fault. */
  async #runStep(
    { once, afterMs = 0, fault: given, forMs, untilExpiry, untilFailure }: Step,
    place: number,
    cueMs: number,
  ): Promise<number> {
    const world = this.#world;
    const kept = once && (await this.#cues.await(this.#aimedCue(once), place, cueMs));
    if (once !== undefined && "holds" in once) await this.#findSlot();
    const fault = this.#aimedFault(given);
    await world.sleep(afterMs);
    await this.#inflict(fault, this.#beganAt(once, given));
    const at = world.now();
    kept?.release();
    const repair = repairOf(fault);
    if (untilExpiry === true) {
      await this.#untilExpiry(forMs);
      if (repair !== undefined) await this.#inflict(repair);
      // What a resumed holder does next must not be cut off by the next fault.
      await world.sleep(AFTER_MS);
    } else if (untilFailure !== undefined) await this.#untilFailure(fault, forMs, untilFailure);
    else if (forMs !== undefined && repair !== undefined) {
      const undoing = this.#repairLater(fault, forMs);
      // `play` awaits this later; avoid an unhandled rejection until then.
      undoing.catch(() => {});
      this.#pendingRepairs.push(undoing);
    }
    return at;
  }

  get #holder(): string {
    return `c${this.#cues.holder}`;
  }

  async #findSlot(): Promise<void> {
    if (this.#scenario.locker?.mode !== "cluster" || this.#slot !== undefined) return;
    const end = this.#world.now() + CUE_MS;
    // The holder has reported its lock before it froze, but the report may not have been read yet.
    do await this.#world.sleep(POLL_MS);
    while (this.#locks.keyOf(this.#holder) === undefined && this.#world.now() < end);
    this.#slot = slotOf(this.#locks.keyOf(this.#holder) ?? "");
  }

  /** The server that a scenario means by this number. */
  #node(number: number): number {
    return this.#slot === undefined ? number : clusterNodeFor(this.#slot, number);
  }

  #aimedCue(cue: Cue): Cue {
    if ("primary" in cue) return { primary: this.#node(cue.primary) };
    return "node" in cue ? { ...cue, node: this.#node(cue.node) } : cue;
  }

  /** An empty list of clients stands for the caught holder. */
  #aimedFault(fault: Fault): Fault {
    return {
      ...fault,
      ...("clients" in fault && fault.clients?.length === 0 && { clients: [this.#cues.holder] }),
      ...("nodes" in fault && { nodes: fault.nodes.map((number) => this.#node(number)) }),
    } as Fault;
  }

  /** Waits until the caught holder's locks have expired and other clients have had their turn, but no longer than `limitMs`. */
  async #untilExpiry(limitMs = Infinity): Promise<void> {
    const world = this.#world;
    await world.sleep(POLL_MS);
    const leftMs = Math.max(0, this.#locks.expiryOf(this.#holder) - world.now());
    if (leftMs > limitMs)
      this.#play.findings.notes.add(
        `the fault ended after ${duration(limitMs)}, before the lock had expired: ${MORE_TIME}`,
      );
    const waitMs = Math.min(leftMs + TAKE_OVER_MS, limitMs);
    if (world.now() + waitMs > this.#play.deadline)
      throw new Untested(
        `the fault must last ${duration(waitMs)}, which is past the time limit`,
        MORE_TIME,
        ":",
      );
    await world.sleep(waitMs);
  }

  async #untilFailure(
    fault: Fault,
    leastMs = 0,
    { withinMs, otherwise }: NonNullable<Step["untilFailure"]>,
  ): Promise<void> {
    const { world, locks, findings } = this.#play;
    const lasting = { failure: failureBy(fault), leastMs, withinMs, endsWaits: needsOperator(fault) };
    const gap = await outlastCalls(this.#play, this.#cues, lasting);
    const repair = repairOf(fault);
    if (repair !== undefined) await this.#inflict(repair);
    if (gap === undefined) return;
    if (otherwise === undefined) return void findings.notes.add(gap);
    // A locker that is still reconnecting would take the next fault for a part of this one, and wait.
    const repairedAt = world.now();
    await until(world, this.#cueMs(), () => Math.max(locks.grantedAt, locks.refusedAt) > repairedAt);
    await world.sleep(TAKE_OVER_MS);
    const next = this.#aimedFault(otherwise);
    await this.#inflict(next);
    await this.#untilFailure(next, 0, { withinMs: 2 * withinMs });
  }

  #cueMs(): number {
    return this.#conduct.cueMs(this.#play);
  }

  async #inflict(fault: Fault, from = this.#world.now()): Promise<void> {
    const world = this.#world;
    const place = world.journal.length;
    await world.inflict(fault);
    const now = world.now();
    const repaired = this.#endFaults(fault, now);
    this.#noteChange(fault, repaired, place);
    const repair = repairOf(fault);
    if (repair !== undefined) this.#activeFaults.set(fault, repair);
    if (repaired.some((other) => repairOf(other)?.do === fault.do) || REPAIRS.has(fault.do)) return;
    const ms = factsOf(fault).passes && "ms" in fault ? (fault.ms ?? 0) : 0;
    this.#placed.push({ fault, from, to: repair ? Infinity : now + ms + INSTANT_FAULT_MS });
  }

  /** Returns the faults that need no repair after `done`. */
  #endFaults(done: Fault, now: number): Fault[] {
    const repaired: Fault[] = [];
    for (const [fault, needed] of this.#activeFaults) {
      const left = leftOf(needed, done);
      if (left === undefined) repaired.push(fault);
      else this.#activeFaults.set(fault, left);
    }
    for (const fault of repaired) this.#activeFaults.delete(fault);
    for (const placed of this.#placed) if (repaired.includes(placed.fault)) placed.to = now;
    return repaired;
  }

  /** `place`: the length of the journal before the fault. */
  #noteChange(fault: Fault, repaired: readonly Fault[], place: number): void {
    const world = this.#world;
    // A repair may find nothing left to do, as when a paused node was restarted meanwhile.
    const isNeedless =
      REPAIRS.has(fault.do) &&
      repaired.every((other) => factsOf(other).condition !== undefined) &&
      world.journal.countSince(place, ({ type }) => type === "condition") === 0;
    if (!isNeedless) this.#healedAt = world.now();
    // `play` awaits this too, and reports its rejection.
    if (factsOf(fault).passes)
      world.passed().then(
        () => (this.#healedAt = world.now()),
        () => {},
      );
  }

  async #repairLater(fault: Fault, ms: number): Promise<void> {
    await this.#world.sleep(ms);
    await this.#repair(fault);
  }

  async #repair(fault: Fault): Promise<void> {
    const repair = this.#activeFaults.get(fault);
    if (repair !== undefined) await this.#inflict(repair);
  }

  async #heal(): Promise<void> {
    for (const fault of Array.from(this.#activeFaults.keys())) await this.#repair(fault);
    this.#playedAt = this.#world.now();
    if (this.#healedAt !== undefined) this.#world.journal.add({ at: this.#healedAt, type: "healed" });
  }
}

/** Only the run shows whether a program's code trusts its servers. The built-in load has the scenario's options. */
export function withGuardsOf(used: UsedSettings | undefined, scenario: Scenario): Scenario {
  const { breaks, ...expect } = scenario.expect;
  const guards: readonly unknown[] = used?.restartGuards ?? [scenario.locker?.restartGuard];
  return breaks === TRUSTED_SERVERS && !guards.includes("trust") ? { ...scenario, expect } : scenario;
}

/** The properties whose assumptions the scenario respects. The locks of another library are only guessed from its commands. */
function promisesOf({ expect }: Scenario, used: UsedSettings | undefined): readonly Property[] {
  if (used?.library === "other") return [];
  return expect.breaks === undefined
    ? (Object.keys(CHECKERS) as Property[]).filter(isObserved)
    : UNCONDITIONAL;
}

/** Real servers do not tell which nodes would grant to others, or what every node answered to extensions. */
function isObserved(property: Property): boolean {
  return property !== "S5" && property !== "S8";
}

/** What remains to do of a repair after `done`. Other repairs can be repeated, but a second restart would be a new fault. */
function leftOf(repair: Fault, done: Fault): Fault | undefined {
  if (repair.do === "restart" && restarts(done) && "nodes" in done) {
    const nodes = repair.nodes.filter((node) => !done.nodes.includes(node));
    return nodes.length > 0 ? { ...repair, nodes } : undefined;
  }
  return repair.do === done.do && covers(done, repair) ? undefined : repair;
}

/** Whether a repair covers all targets of a fault; a network fault without clients covers every client. */
function covers(repair: Targets, fault: Targets): boolean {
  return (["nodes", "clients"] as const).every(
    (kind) => repair[kind] === undefined || fault[kind]?.every((target) => repair[kind]?.includes(target)),
  );
}

type Targets = Partial<Record<"nodes" | "clients", readonly number[]>>;
