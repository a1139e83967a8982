/** Runs a scenario: starts the work, injects the faults, heals them, checks recovery and judges the history. */
import { leadMs, quarantineMs } from "../../clock/validity.ts";
import { CHECKERS, type Property, UNCONDITIONAL } from "../history/checkers.ts";
import { eventsOf, type History, type HistoryEvent } from "../history/history.ts";
import { remedyOf } from "./faults.ts";
import { lockerOptionsOf } from "./locker-options.ts";
import { type Course, isLuck, isPatient, unmet } from "./outcomes.ts";
import { clientOf } from "./journal.ts";
import { longestFree, STARVED_MS } from "../history/overlaps.ts";
import type { PlayedScenario } from "./result.ts";
import type { Cue, Fault, Scenario, Step } from "./scenario.ts";
import { type EventCue, type Interception, NoServers, type WireCue, type World } from "./world.ts";
import { judge } from "./verdict.ts";
import { Defect } from "./worker.ts";
import { messageOf } from "../../text.ts";

/** The timeout for a cue, in addition to the time left on a user's lock. */
const CUE_MS = 10_000;
const AFTER_MS = 300;
/** A user's lock may fail only after the repair, when a resumed holder releases another client's lock. */
const OWN_MS = 1_000;
/** The extra time, after the end of the scenario, in which its expectations may still come true. */
const LATE_MS = 10_000;
const LOOK_MS = 100;
/** Pending releases are sent again as soon as a node is back. */
const SETTLE_MS = 2_000;
/** The expiry of a longer lock is not waited for. */
const LOCK_MS_MAX = 60_000;

export async function runIn(world: World, scenario: Scenario, seed: string): Promise<PlayedScenario> {
  const run = new Run(world, scenario);
  try {
    await run.play();
  } catch (error) {
    if (error instanceof NoServers) run.obstacle = error.message;
    (error instanceof Defect ? world.defects : run.failures).push(messageOf(error));
  } finally {
    await world.close();
  }
  return run.result(seed);
}

class Run {
  readonly failures: string[] = [];
  /** Why the scenario could not begin. */
  obstacle: string | undefined;
  readonly #world: World;
  readonly #scenario: Scenario;
  readonly #stepsAt: number[] = [];
  /** Faults not yet repaired. */
  readonly #standing = new Set<Fault>();
  #undoing: Promise<void>[] = [];
  #startedAt: number;
  #healedAt = Infinity;
  /** A fault never came, since other clients had all the turns. */
  #isUnlucky = false;

  constructor(world: World, scenario: Scenario) {
    this.#world = world;
    this.#scenario = scenario;
    this.#startedAt = world.now();
  }

  async play(): Promise<void> {
    const world = this.#world;
    await world.begin();
    this.#startedAt = world.now();
    world.journal.add({ at: this.#startedAt, type: "promised", promises: this.#promises() });
    let place = 0;
    for (const step of this.#scenario.steps) {
      await this.#take(step, place);
      place = world.journal.length;
    }
    await world.sleep(this.#scenario.afterMs ?? AFTER_MS);
    await Promise.all(this.#undoing);
    if (this.#hasOwnWork) await world.sleep(OWN_MS);
    await this.#untilMet();
    await world.passed();
    await this.#heal();
    await world.rest();
    await world.confirm(this.#recoveryMs());
    await this.#settle();
  }

  get #hasOwnWork(): boolean {
    const { module, command } = this.#scenario.work;
    return module !== undefined || command !== undefined;
  }

  /** Gives a slow machine time to meet the expectations that can still be met. */
  async #untilMet(): Promise<void> {
    const { journal } = this.#world;
    const end = this.#world.now() + LATE_MS;
    const isMet = () => unmet(this.#course(journal.history())).length === 0;
    while (!isMet() && this.#world.now() < end) await this.#world.sleep(LOOK_MS);
  }

  #course(history: History): Course {
    return { scenario: this.#scenario, history, stepsAt: this.#stepsAt };
  }

  result(seed: string): PlayedScenario {
    const course = this.#course(this.#world.journal.history().filter(({ at }) => at < this.#healedAt));
    const isUnlucky = this.#hasOwnWork && this.#hadNoLuck(course);
    return judge(this.#world, {
      scenario: this.#scenario,
      seed,
      startedAt: this.#startedAt,
      promises: this.#promises(),
      waits: [...this.failures, ...unmet(course, isPatient)],
      unmet: unmet(course, (outcome) => !isPatient(outcome)),
      doubt: this.obstacle ?? (isUnlucky ? "a client got no turn: others were always first" : undefined),
    });
  }

  /** Few locks are fair, so one client may get no turn by chance. */
  #hadNoLuck(course: Course): boolean {
    if (this.failures.length > 0) return this.#isUnlucky;
    const free = longestFree(course.history, this.#healedAt);
    const isStarved = free === undefined || free.to - free.from >= STARVED_MS;
    const unlucky = unmet(course, isLuck).length;
    return !isStarved && unlucky > 0 && unlucky === unmet(course).length;
  }

  async #take(step: Step, place: number): Promise<void> {
    const { once, afterMs = 0, fault, forMs } = step;
    const kept = await this.#await(once, place);
    await this.#world.sleep(afterMs);
    await this.#inflict(fault);
    this.#stepsAt.push(this.#world.now());
    kept?.release();
    const remedy = remedyOf(fault);
    if (forMs === undefined || remedy === undefined) return;
    const undoing = this.#undoLater(fault, remedy, forMs);
    // `play` awaits this later; avoid an unhandled rejection until then.
    undoing.catch(() => {});
    this.#undoing.push(undoing);
  }

  async #await(cue: Cue | undefined, place: number): Promise<Interception | undefined> {
    if (cue === undefined) return undefined;
    if ("node" in cue) return this.#intercept(cue);
    const happening = cue.has === "every node" ? this.#hasEveryNode(cue.client) : this.#happens(cue, place);
    const client = `c${cue.client}`;
    try {
      await this.#within(happening, client, `client ${cue.client} has ${cue.has}`);
    } catch (error) {
      if (
        cue.has === "acquired" &&
        this.#world.journal.countSince(place, ({ type }) => type === "acquired") > 0
      )
        this.#isUnlucky = true;
      throw error;
    }
    return undefined;
  }

  async #hasEveryNode(client: number): Promise<void> {
    const end = this.#world.now() + CUE_MS;
    const isOwn = (holder: string | undefined) => holder !== undefined && clientOf(holder) === `c${client}`;
    while (this.#world.now() < end && !(await this.#world.holders()).every(isOwn))
      await this.#world.sleep(LOOK_MS);
  }

  async #intercept(cue: WireCue): Promise<Interception> {
    const interception = this.#world.intercept(cue);
    const happens =
      "hears" in cue
        ? `client ${cue.client} hears ${cue.hears} from node ${cue.node}`
        : `client ${cue.client} sends a request to ${cue.request} to node ${cue.node}`;
    try {
      await this.#within(interception.caught, `c${cue.client}`, happens);
    } catch (error) {
      interception.release();
      throw error;
    }
    return interception;
  }

  #happens({ client, has, times = 1 }: EventCue, place: number): Promise<void> {
    const { journal } = this.#world;
    const type = has === "asked" ? "acquiring" : has;
    const isIt = (event: HistoryEvent) =>
      event.type === type && "client" in event && event.client === `c${client}`;
    return new Promise((resolve) => {
      const look = () => {
        if (journal.countSince(place, isIt) < times) return;
        stop();
        resolve();
      };
      const stop = journal.listen(look);
      look();
    });
  }

  async #within(happening: Promise<void>, who: string, what: string): Promise<void> {
    const ms = CUE_MS + (this.#hasOwnWork ? Math.max(0, Math.round(this.#lockLeftMs())) : 0);
    const late = this.#world.sleep(ms).then(() => "late");
    if ((await Promise.race([happening, late])) === "late")
      throw new Error(`waited ${ms} ms in vain for this: ${what}${this.#world.lastErrors.get(who) ?? ""}`);
  }

  async #inflict(fault: Fault): Promise<void> {
    await this.#world.inflict(fault);
    if (remedyOf(fault) !== undefined) this.#standing.add(fault);
    for (const other of this.#standing)
      if (remedyOf(other)?.do === fault.do && covers(fault, other)) this.#standing.delete(other);
  }

  async #undoLater(fault: Fault, remedy: Fault, ms: number): Promise<void> {
    await this.#world.sleep(ms);
    if (this.#standing.has(fault)) await this.#inflict(remedy);
  }

  async #heal(): Promise<void> {
    for (const fault of Array.from(this.#standing)) {
      const remedy = remedyOf(fault);
      if (remedy !== undefined && this.#standing.has(fault)) await this.#inflict(remedy);
    }
    this.#healedAt = this.#world.now();
    this.#world.journal.add({ at: this.#healedAt, type: "healed" });
  }

  async #settle(): Promise<void> {
    const world = this.#world;
    const end = world.now() + SETTLE_MS;
    let left = await world.locksLeft();
    for (; left.length > 0 && world.now() < end; left = await world.locksLeft())
      await world.sleep(LOOK_MS / 2);
    for (const lock of left) world.journal.add({ at: world.now(), type: "left-behind", ...lock });
  }

  /** The longest wait of a client after the healing: connections, quarantines, locks of dead clients, and the turns of others. */
  #recoveryMs(): number {
    const { maxTtlMs, clockWindowMs, rules } = lockerOptionsOf(this.#scenario.locker);
    const { clients = 3 } = this.#scenario.work;
    const lockMs = Math.max(maxTtlMs, this.#lockLeftMs());
    return 5_000 + 2 * quarantineMs(maxTtlMs, rules) + lockMs + leadMs(clockWindowMs) + clients * 500;
  }

  /** A worker's own lock may last for longer than the scenario knows, and its holder may be dead. */
  #lockLeftMs(): number {
    const now = this.#world.now();
    const ends = eventsOf(this.#world.journal.history(), "acquired").map(({ until }) => until);
    return Math.max(0, ...ends.filter((end) => end < now + LOCK_MS_MAX)) - now;
  }

  /** The properties whose assumptions the scenario respects. */
  #promises(): readonly Property[] {
    const isBroken = this.#scenario.expect.breaks !== undefined;
    return isBroken ? UNCONDITIONAL : (Object.keys(CHECKERS) as Property[]).filter(isObserved);
  }
}

/** Real servers do not tell which nodes would grant to others, or what every node answered to extensions. */
function isObserved(property: Property): boolean {
  return property !== "S5" && property !== "S8";
}

/** Whether a remedy covers all targets of a fault; a network fault without clients covers every client. */
function covers(remedy: Targets, fault: Targets): boolean {
  return (["nodes", "clients"] as const).every(
    (kind) => remedy[kind] === undefined || fault[kind]?.every((target) => remedy[kind]?.includes(target)),
  );
}

type Targets = Partial<Record<"nodes" | "clients", readonly number[]>>;
