/**
 * Writes the history of a simulation: the requests and results of clients, the votes of servers, and the faults. The recorder keeps every
 * lease that is held, because a jump of its client's clock moves the end of the lease's validity.
 */
import type { HoldfastEvent } from "../../events.ts";
import type { Lease } from "../../lease/lease.ts";
import type { Vote } from "../../node/lock-node.ts";
import { slotIn } from "../../node/slot-names.ts";
import type { Condition, HistoryEvent, Operation } from "../history/history.ts";
import type { SimProcess } from "./process.ts";
import type { Execution, OpenTerms, SimServer } from "./server.ts";
import type { Simulation } from "./simulation.ts";

interface Held {
  readonly lease: Lease;
  readonly process: SimProcess;
  until: number;
}

/** The conditions under which a node could grant a lock, the quorum, and the servers of a key. */
export interface RecorderTerms extends OpenTerms {
  readonly quorum: number;
  readonly fleetOf: (key: string) => readonly SimServer[];
  /** How many permits each semaphore has. */
  readonly permits: number;
}

export class Recorder {
  readonly events: HistoryEvent[] = [];
  readonly #simulation: Simulation;
  readonly #held = new Map<Operation, Held>();
  /** The jumps of the clients' clocks. */
  readonly #jumps: { readonly process: SimProcess; readonly at: number; readonly ms: number }[] = [];
  readonly #terms: RecorderTerms;
  #operations = 0;

  constructor(simulation: Simulation, terms: RecorderTerms) {
    this.#simulation = simulation;
    this.#terms = terms;
    for (const server of simulation.servers) server.executed = (execution) => this.#executed(execution);
  }

  add(event: HistoryEvent): void {
    this.events.push(event);
  }

  fault(fault: string, target: string): void {
    this.add({ at: this.#simulation.clock.now(), type: "fault", fault, target });
  }

  acquiring(process: SimProcess, keys: readonly string[], mustSucceed: boolean): Operation {
    const op = `${process.name}#${++this.#operations}`;
    this.add({ at: process.localNow, type: "acquiring", client: process.name, op, keys, mustSucceed });
    return op;
  }

  /** `adopts`: the operation whose lease this operation adopts. */
  acquired(
    op: Operation,
    process: SimProcess,
    lease: Lease,
    minValidityMs: number,
    adopts?: Operation,
  ): void {
    const until = this.#untilOf(process, lease);
    const { key, keys, holder, fence } = lease;
    const semaphore = slotIn(key)?.key;
    // The validity left when the grant was decided: the process may have stood still in this turn since.
    const stoodStillMs = process.localNow - this.#simulation.clock.now();
    const remainingMs = process.undisturbed(() => lease.remainingMs()) + stoodStillMs * process.rate;
    this.#held.set(op, { lease, process, until });
    this.add({
      at: process.localNow,
      type: "acquired",
      client: process.name,
      op,
      keys,
      holder,
      fence,
      quorum: this.#terms.quorum,
      until,
      remainingMs,
      minValidityMs,
      ...(adopts !== undefined && { adopts }),
      ...(lease.shared.length > 0 && { shared: lease.shared }),
      ...(semaphore !== undefined && { semaphore: { key: semaphore, permits: this.#terms.permits } }),
    });
    this.#planLook(op);
  }

  asked(op: Operation, process: SimProcess, lease: Lease): boolean {
    const at = process.localNow;
    const isHeld = lease.isHeld();
    this.add({ at, type: "asked", client: process.name, op, isHeld });
    return isHeld;
  }

  /** The holder only reads from now on. */
  sharing(op: Operation, process: SimProcess): void {
    this.add({ at: process.localNow, type: "shared", client: process.name, op });
  }

  releasing(op: Operation, process: SimProcess): void {
    this.#held.delete(op);
    this.add({ at: process.localNow, type: "releasing", client: process.name, op });
  }

  detached(op: Operation, process: SimProcess): void {
    this.#held.delete(op);
    this.add({ at: process.localNow, type: "detached", client: process.name, op });
  }

  /** The history has all conditions of nodes where the plan has a pace. */
  condition(target: string, condition: Condition, isOn: boolean): void {
    this.add({ at: this.#simulation.clock.now(), type: "condition", target, condition, isOn });
  }

  crashed(process: SimProcess): void {
    for (const [op, held] of this.#held) if (held.process === process) this.#held.delete(op);
    this.add({ at: this.#simulation.clock.now(), type: "crashed", client: process.name });
  }

  /** Records an event of a client's observer. */
  heard(process: SimProcess, event: HoldfastEvent): void {
    if (event.type === "clock-jump") return this.#jumped(process, event.jumpMs);
    if (event.type === "clock-rate") return this.#paced(process, event.rate);
    if (event.type !== "extended" && event.type !== "lost") return;
    const [op, held] = this.#find(process, event.fence, event.keys) ?? [];
    if (op === undefined || held === undefined) return;
    const at = process.localNow;
    if (event.type === "extended") {
      // A client that stood still until the new validity had ended, too, never learnt of it: the old end stays.
      if (process.undisturbed(() => held.lease.isHeld())) held.until = this.#untilOf(process, held.lease);
      // The process may have stood still before it measured the duration, or since: the beginning lies between the two.
      const startedAt = process.beginsOf(this.#simulation.clock.now(), event.durationMs).earliest;
      const startedBy = process.beginsOf(at, event.durationMs - this.#jumpsSince(startedAt, process)).latest;
      this.add({ at, type: "extended", client: process.name, op, startedAt, startedBy, until: held.until });
      this.#planLook(op);
    } else {
      this.add({ at, type: "lost", client: process.name, op, cause: event.cause, until: held.until });
      if (event.cause === "gone") this.#held.delete(op);
    }
  }

  /** A jump while a client measured a duration is a part of this duration, and took no time. */
  #jumpsSince(since: number, process: SimProcess): number {
    const within = this.#jumps.filter((jump) => jump.process === process && jump.at >= since);
    return within.reduce((sum, { ms }) => sum + ms, 0);
  }

  #jumped(process: SimProcess, ms: number): void {
    this.#jumps.push({ process, at: process.localNow, ms });
    for (const [op, held] of this.#held) {
      if (held.process !== process) continue;
      held.until = Math.min(held.until, this.#untilOf(process, held.lease));
      this.add({ at: process.localNow, type: "shortened", client: process.name, op, until: held.until });
    }
  }

  /** A new rate of the locker's time moves the ends of validities by the virtual clock. The leap that comes with it may have ended some. */
  #paced(process: SimProcess, rate: number): void {
    process.follow(rate);
    for (const [op, held] of this.#held) {
      if (held.process !== process) continue;
      const until = this.#untilOf(process, held.lease);
      if (until >= held.until && !process.undisturbed(() => held.lease.isHeld())) continue;
      held.until = until;
      this.add({ at: process.localNow, type: "shortened", client: process.name, op, until: held.until });
      this.#planLook(op);
    }
  }

  #find(process: SimProcess, fence: number, keys: readonly string[]): [Operation, Held] | undefined {
    return [...this.#held].find(
      ([, held]) => held.process === process && held.lease.fence === fence && held.lease.key === keys[0],
    );
  }

  #untilOf(process: SimProcess, lease: Lease): number {
    return process.localNow + process.undisturbed(() => lease.remainingMs()) / process.rate;
  }

  /** S5: counts the open nodes right before the validity ends, if the validity still ends then. */
  #planLook(op: Operation): void {
    const held = this.#held.get(op);
    if (held === undefined) return;
    const { until, lease } = held;
    const { clock } = this.#simulation;
    // The validity ended before its holder ran again: no client was told that the lock is held.
    if (until - LOOK_BEFORE_MS <= held.process.localNow) return;
    clock.at(until - LOOK_BEFORE_MS, () => {
      if (this.#held.get(op) !== held || held.until !== until) return;
      const servers = this.#terms.fleetOf(lease.key);
      const open = servers.filter((server) => server.isOpenTo(lease.keys, lease.holder, this.#terms)).length;
      this.add({ at: clock.now(), type: "open-nodes", op, open, quorum: this.#terms.quorum });
    });
  }

  #executed({ server, request, vote, before, after, readers }: Execution): void {
    const { op, keys, holder } = request;
    // Strangers lock keys of their own, under other rules: the history has none of their votes.
    if (holder.startsWith(STRANGER)) return;
    this.add({
      at: this.#simulation.clock.now(),
      type: "vote",
      node: server,
      request: op,
      keys,
      holder,
      ...(op === "exchange" && { from: request.from }),
      vote: wordFor(vote),
      before: before.map((each) => each ?? null),
      after: after.map((each) => each ?? null),
      ...(readers && { readers }),
    });
  }
}

const LOOK_BEFORE_MS = 0.01;
/** The prefix of the names of processes that are no clients of the run. */
export const STRANGER = "stranger";

function wordFor(vote: Vote): string {
  if (vote.kind !== "granted") return vote.reason;
  return vote.owesTombstone === true ? "owed" : "granted";
}
