/** Writes the history of a run: the votes of the servers, the faults, and the calls and leases of each locker. */
import type { HoldfastEvent, Lease } from "../../src/index.ts";
import type { History, HistoryEvent, Operation } from "../history/history.ts";
import type { Plan } from "./plan.ts";
import { quorumOf } from "./promised.ts";
import { RIVAL_LEAD_MS, RIVAL_START_MS, rivalGets } from "./rival.ts";
import { POOL } from "./semaphores.ts";
import type { Client, Simulation } from "./simulation.ts";
import { Votes } from "./votes.ts";

type Without<Event, Field extends string> = Event extends unknown ? Omit<Event, Field> : never;

interface Held {
  readonly lease: Lease;
  readonly process: string;
  until: number;
}

export class Recorder {
  /** All facts but the votes. */
  readonly events: HistoryEvent[] = [];
  readonly votes: Votes;
  /** By holder. */
  readonly leases: Map<string, Readonly<Held>> = new Map();
  operations = 0;
  readonly #clock: Simulation["clock"];

  constructor(simulation: Simulation) {
    this.#clock = simulation.clock;
    this.votes = new Votes(simulation, () => this.events.length);
  }

  /** A vote is known only once its attempt has become a lease, so each is put back in its place. */
  history(): History {
    const placed = Map.groupBy(this.votes.placed, ({ index }) => index);
    const votesAt = (index: number) =>
      (placed.get(index) ?? []).map(({ vote }) => vote).sort((a, b) => a.at - b.at);
    return [
      ...this.events.flatMap((event, index) => [...votesAt(index), event]),
      ...votesAt(this.events.length),
    ];
  }

  add(event: Without<HistoryEvent, "at">, at: number = this.#clock.now()): void {
    this.events.push({ at, ...event });
  }

  fault(fault: string, target: string): void {
    this.add({ type: "fault", fault, target });
  }
}

export interface RunContext {
  readonly plan: Plan;
  readonly simulation: Simulation;
  readonly recorder: Recorder;
}

/** Each locker is one client of the history. */
export interface NamedLocker extends Pick<Client, "process" | "locker"> {
  readonly name: string;
  readonly keyPrefix: string;
}

/** Converts one locker's validities to virtual time. Each locker has its own paced clock, whose jumps and rate move only its own leases. */
export class LockerRecorder {
  readonly #client: NamedLocker;
  readonly #run: RunContext;
  readonly #held = new Map<Operation, Held>();
  readonly #holders = new Map<Operation, string>();
  readonly #beganAt = new Map<Operation, number>();
  readonly #jumps: { readonly at: number; readonly ms: number }[] = [];

  constructor(client: NamedLocker, run: RunContext) {
    this.#client = client;
    this.#run = run;
  }

  add(fact: Without<Extract<HistoryEvent, { client: string }>, "at" | "client">, at?: number): void {
    const { name, process } = this.#client;
    this.#run.recorder.add({ client: name, ...fact }, at ?? process.localNow);
    if (fact.type === "crashed") return this.#held.clear();
    if (fact.type === "shared") this.#run.recorder.votes.downgraded(this.#holders.get(fact.op) ?? "");
    if (fact.type === "releasing") this.#run.recorder.votes.releasing(this.#holders.get(fact.op) ?? "");
    if (fact.type === "releasing" || fact.type === "detached") this.#held.delete(fact.op);
  }

  /** The history names keys as the servers do. */
  nodeKeys(keys: readonly string[]): string[] {
    return keys.map((key) => this.#client.keyPrefix + key);
  }

  acquiring(keys: readonly string[], mustSucceed = false, waitMs?: number): Operation {
    const op = `${this.#client.name}#${++this.#run.recorder.operations}`;
    this.#beganAt.set(op, this.#run.simulation.clock.now());
    this.add({
      type: "acquiring",
      op,
      keys: this.nodeKeys(keys),
      mustSucceed,
      ...(waitMs !== undefined && { waitMs }),
    });
    return op;
  }

  /** `adopts`: the operation that detached this lease. */
  acquired(op: Operation, lease: Lease, minValidityMs: number, adopts?: Operation): void {
    const { process, name, keyPrefix } = this.#client;
    const { plan, simulation, recorder } = this.#run;
    const until = this.#untilOf(lease);
    // S6 judges the validity at the grant, so a pause since then is added back.
    const pausedMs = (process.localNow - simulation.clock.now()) * process.rateOf(name);
    const leftMs = process.undisturbed(() => lease.remainingMs());
    const remainingMs = leftMs + pausedMs;
    const [held, keys, shared] = [
      { lease, process: process.name, until },
      this.nodeKeys(lease.keys),
      this.nodeKeys(lease.shared),
    ];
    this.#held.set(op, held);
    this.#holders.set(op, lease.holder);
    recorder.leases.set(lease.holder, held);
    // If the pause has outlasted the validity, that sum is only an upper bound, and S7 needs a lower one.
    recorder.votes.acquired(
      { holder: lease.holder, fence: lease.fence, keys, shared, remainingMs: leftMs > 0 ? remainingMs : 0 },
      this.#beganAt.get(op) ?? 0,
    );
    this.add({
      type: "acquired",
      op,
      keys,
      holder: lease.holder,
      fence: lease.fence,
      quorum: quorumOf(plan.nodes),
      until,
      remainingMs,
      minValidityMs,
      ...(adopts !== undefined && { adopts }),
      ...(shared.length > 0 && { shared }),
      ...(lease.key.includes(POOL) && { semaphore: { key: keyPrefix + POOL, permits: plan.permits } }),
    });
    this.#planProbe(op);
  }

  observe(event: HoldfastEvent): void {
    if (event.type === "clock-jump") return this.#jumped(event.jumpMs);
    if (event.type === "clock-rate") return this.#paced(event.rate);
    if (event.type !== "extended" && event.type !== "lost") return;
    // Two readers can have the same key, fence and validity, but each lease has its own array of keys.
    const found = [...this.#held].find(([, { lease }]) => lease.keys === event.keys);
    if (found === undefined) return;
    const [op, held] = found;
    if (event.type === "extended") {
      // A holder that was paused past the new validity never saw it, so the old end stands.
      if (this.#isHeld(held.lease)) held.until = this.#untilOf(held.lease);
      this.add({ type: "extended", op, ...this.#startOf(event.durationMs), until: held.until });
      this.#planProbe(op);
    } else {
      this.add({ type: "lost", op, cause: event.cause, until: held.until });
      if (event.cause === "gone") this.#held.delete(op);
    }
  }

  /** Only bounds: the process may have paused before or after it measured the duration, which also includes clock jumps. */
  #startOf(durationMs: number): { startedAt: number; startedBy: number } {
    const { process, name } = this.#client;
    const startedAt = process.beginsOf(this.#run.simulation.clock.now(), durationMs, name).earliest;
    const jumpedMs = this.#jumps.reduce((sum, { at, ms }) => (at >= startedAt ? sum + ms : sum), 0);
    return { startedAt, startedBy: process.beginsOf(process.localNow, durationMs - jumpedMs, name).latest };
  }

  #jumped(ms: number): void {
    this.#jumps.push({ at: this.#client.process.localNow, ms });
    for (const [op, held] of this.#held) {
      held.until = Math.min(held.until, this.#untilOf(held.lease));
      this.add({ type: "shortened", op, until: held.until });
    }
  }

  /** A new rate moves the end of each validity, and the catch-up step that comes with it may end some at once. */
  #paced(rate: number): void {
    this.#client.process.follow(rate, this.#client.name);
    for (const [op, held] of this.#held) {
      const until = this.#untilOf(held.lease);
      if (until >= held.until && !this.#isHeld(held.lease)) continue;
      held.until = until;
      this.add({ type: "shortened", op, until });
      this.#planProbe(op);
    }
  }

  #isHeld(lease: Lease): boolean {
    return this.#client.process.undisturbed(() => lease.isHeld());
  }

  #untilOf(lease: Lease): number {
    const { process, name } = this.#client;
    return process.localNow + process.undisturbed(() => lease.remainingMs()) / process.rateOf(name);
  }

  /** S5: a rival that gets a key before the validity ends has had a quorum of open nodes. */
  #planProbe(op: Operation): void {
    const { plan, simulation, recorder } = this.#run;
    const held = this.#held.get(op);
    if (plan.topology !== undefined || plan.broken.length > 0 || plan.unchecked.includes("S5")) return;
    // A holder cannot rely on a validity that ended while it was paused.
    if (held === undefined || held.until - RIVAL_LEAD_MS <= this.#client.process.localNow) return;
    const { until, lease } = held;
    const isDue = () => this.#held.get(op)?.until === until;
    const rivalry = { keyPrefix: this.#client.keyPrefix, keys: lease.keys, until, isDue };
    const quorum = quorumOf(plan.nodes);
    const ask = async (): Promise<void> => {
      const hasWon = await rivalGets(simulation, plan, rivalry);
      if (hasWon !== undefined) recorder.add({ type: "open-nodes", op, open: hasWon ? quorum : 0, quorum });
    };
    simulation.clock.at(until - RIVAL_START_MS, () => isDue() && void ask());
  }
}
