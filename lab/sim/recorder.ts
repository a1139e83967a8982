/** Writes the history of a run: the votes of the servers, the faults, and the calls and leases of each locker. */
import type { VirtualClock } from "../../src/clock/virtual-clock.ts";
import type { HoldfastEvent } from "../../src/events.ts";
import type { Lease } from "../../src/lease/lease.ts";
import type { Vote } from "../../src/node/lock-node.ts";
import { slotIn } from "../../src/node/slot-names.ts";
import { quorumOf } from "../../src/node/majority.ts";
import type { HistoryEvent, Operation } from "../history/history.ts";
import { type Plan, shardsOf, shortestQuarantineMs } from "./plan.ts";
import type { Execution } from "./server.ts";
import type { Client, Simulation } from "./simulation.ts";

/** The name prefix of processes that use the servers but are not checked. */
export const FOREIGN_PREFIX = "stranger";
/** S5 is probed this long before a validity ends. */
const PROBE_LEAD_MS = 0.01;

type Without<Event, Field extends string> = Event extends unknown ? Omit<Event, Field> : never;

export class Recorder {
  readonly events: HistoryEvent[] = [];
  operations = 0;
  readonly #clock: VirtualClock;

  constructor({ clock, servers }: Simulation) {
    this.#clock = clock;
    for (const server of servers) server.executed = (execution) => this.#executed(execution);
  }

  add(event: Without<HistoryEvent, "at">, at: number = this.#clock.now()): void {
    this.events.push({ at, ...event });
  }

  fault(fault: string, target: string): void {
    this.add({ type: "fault", fault, target });
  }

  #executed({ server, request, vote, before, after, readers }: Execution): void {
    const { op, keys, holder } = request;
    if (holder.startsWith(FOREIGN_PREFIX)) return;
    this.add({
      type: "vote",
      node: server,
      request: op,
      keys,
      holder,
      ...(op === "exchange" && { from: request.from }),
      ...(op === "acquire" && request.isTopUp === true && { isTopUp: true }),
      vote: wordFor(vote),
      before: before.map((each) => each ?? null),
      after: after.map((each) => each ?? null),
      ...(readers && { readers }),
    });
  }
}

function wordFor(vote: Vote): string {
  if (vote.kind !== "granted") return vote.reason;
  return vote.owesTombstone === true ? "owed" : "granted";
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
  readonly #held = new Map<Operation, { readonly lease: Lease; until: number }>();
  readonly #jumps: { readonly at: number; readonly ms: number }[] = [];

  constructor(client: NamedLocker, run: RunContext) {
    this.#client = client;
    this.#run = run;
  }

  add(fact: Without<Extract<HistoryEvent, { client: string }>, "at" | "client">, at?: number): void {
    const { name, process } = this.#client;
    this.#run.recorder.add({ client: name, ...fact }, at ?? process.localNow);
    if (fact.type === "crashed") this.#held.clear();
    if (fact.type === "releasing" || fact.type === "detached") this.#held.delete(fact.op);
  }

  /** The history names keys as the servers do. */
  nodeKeys(keys: readonly string[]): string[] {
    return keys.map((key) => this.#client.keyPrefix + key);
  }

  acquiring(keys: readonly string[], mustSucceed = false, waitMs?: number): Operation {
    const op = `${this.#client.name}#${++this.#run.recorder.operations}`;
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
    const { plan, simulation } = this.#run;
    const until = this.#untilOf(lease);
    const slot = slotIn(lease.key);
    // S6 judges the validity at the grant, so a pause since then is added back.
    const pausedMs = (process.localNow - simulation.clock.now()) * process.rateOf(name);
    this.#held.set(op, { lease, until });
    this.add({
      type: "acquired",
      op,
      keys: this.nodeKeys(lease.keys),
      holder: lease.holder,
      fence: lease.fence,
      quorum: quorumOf(plan.nodes),
      until,
      remainingMs: process.undisturbed(() => lease.remainingMs()) + pausedMs,
      minValidityMs,
      ...(adopts !== undefined && { adopts }),
      ...(lease.shared.length > 0 && { shared: this.nodeKeys(lease.shared) }),
      ...(slot && { semaphore: { key: keyPrefix + slot.key, permits: plan.permits } }),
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

  /** S5: just before the validity ends, counts the nodes that could grant the keys to another holder. */
  #planProbe(op: Operation): void {
    const { plan, simulation, recorder } = this.#run;
    const held = this.#held.get(op);
    if (plan.topology !== undefined) return;
    // A holder cannot rely on a validity that ended while it was paused.
    if (held === undefined || held.until - PROBE_LEAD_MS <= this.#client.process.localNow) return;
    const { until, lease } = held;
    simulation.clock.at(until - PROBE_LEAD_MS, () => {
      if (this.#held.get(op)?.until !== until) return;
      const terms = { clockWindowMs: plan.clockWindowMs, silenceMs: shortestQuarantineMs(plan) };
      const home = this.#client.locker.shardOf(lease.key);
      const [, names = []] = shardsOf(plan).find(([shard]) => plan.shards === 1 || shard === home) ?? [];
      const keys = this.nodeKeys(lease.keys);
      const open = names.filter((name) => simulation.server(name).isOpenTo(keys, lease.holder, terms)).length;
      recorder.add({ type: "open-nodes", op, open, quorum: quorumOf(plan.nodes) });
    });
  }
}
