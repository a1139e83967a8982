/** One shard's fleets with their acquirer, and the wait for its first connections. */
import { Acquirer, type AcquirerContext } from "../waiting/acquirer.ts";
import { Failures } from "../waiting/failures.ts";
import type { Instant } from "../clock/clock.ts";
import { Latch, sleep, within } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { keepAliveDuring } from "../clock/unref.ts";
import { doesRedisRun, QuorumUnreachableError } from "../errors.ts";
import type { FleetNodeState, Fleets } from "../quorum/fleet.ts";
import { contactMsOf, startOf, type Wait } from "../waiting/patience.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import { reportsOfStates } from "../quorum/reports.ts";
import { replicasIn } from "../single/replicas.ts";
import { printable } from "../support/text.ts";
import { openFleets } from "./fleets.ts";
import { quarantineWarning } from "./quarantine-warning.ts";
import { leasesAround } from "./using.ts";

/** A shorter time would warn of an ordinary failover; a longer one would let the default wait end first. */
const EXCLUDED_MS = 8_000;

/** The parts that all shards of a locker share. */
export interface ShardContext extends AcquirerContext {
  /** For the simulation, whose servers start with the run: none has restarted, so `init` need not wait for their clients. */
  readonly areServersNew?: () => boolean;
  /** For `holdfast init`. `sign` is a clause. */
  readonly onInitDeclined?: (sign: string) => void;
}

export class Shard {
  /** Empty if the locker has no named shards. */
  readonly name: string;
  readonly fleets: Fleets;
  readonly acquirer: Acquirer;
  readonly failures: Failures;
  /** Every first connection has succeeded or failed. */
  isOpen = false;
  readonly #context: ShardContext;
  readonly #callers: Latch[] = [];
  readonly #contactMs: number;

  constructor({ name, nodes }: ShardSettings, context: ShardContext) {
    this.name = name;
    this.#context = context;
    this.#contactMs = contactMsOf(context.settings);
    this.fleets = openFleets({ name, nodes }, context);
    this.acquirer = new Acquirer(this.fleets, context);
    this.failures = new Failures({ ...context, fleets: this.fleets, enclosingLeases: leasesAround });
  }

  /** Waits for the first connections, even past a short deadline: no attempt is possible without them. */
  async opened(deadline: Instant = Infinity, signal?: AbortSignal): Promise<void> {
    const { clock, closing } = this.#context;
    const until = Math.max(clock.now() + this.#contactMs, deadline);
    await this.#contact(signal);
    if (this.isOpen) return;
    await within(clock, Math.max(0, until - clock.now()), this.fleets.opened(), [signal, closing]);
    const fault = this.fleets.fault;
    if (fault !== undefined) throw fault;
    this.#checkStates();
  }

  /** Waits until a cluster has named its primaries, and warns of nothing. */
  async discovered(): Promise<void> {
    const { clock, closing } = this.#context;
    await within(clock, this.#contactMs, this.fleets.opened(), [closing]);
    if (this.fleets.fault !== undefined) throw this.fleets.fault;
  }

  /** How many of its servers must vote. In a cluster, each decides alone. */
  get #quorum(): number {
    return this.#context.settings.mode === "cluster" ? this.fleets.state().length : this.fleets.of([]).quorum;
  }

  #contact(signal: AbortSignal | undefined): Promise<unknown> {
    const contact = new Latch(this.#context.clock, Infinity, [signal]);
    this.#callers.push(contact);
    if (this.#callers.length === 1) void this.#awaitContact();
    return contact.settled;
  }

  /** One wait for all callers, of which there may be 100,000; they resume in order. */
  async #awaitContact(): Promise<void> {
    const { clock, settings, closing } = this.#context;
    const opened = this.fleets.opened();
    const contact = new Latch(clock, Infinity, [closing]);
    const timeout = afterRunning(clock, this.#contactMs, () => contact.settle());
    void (settings.unref ? keepAliveDuring(clock, opened) : opened).then(() => contact.settle());
    await contact.settled;
    timeout.cancel();
    if (this.fleets.fault === undefined) this.#checkStates();
    for (const caller of this.#callers.splice(0)) caller.settle();
    void this.#warnIfStillExcluded();
  }

  #checkStates(): void {
    const states = this.fleets.state();
    this.isOpen = states.every(({ state }) => state !== "connecting");
    this.#warnOfQuarantine(states);
    this.#warnIfUnreachable(states);
    this.#warnOfReplicas();
  }

  /** Rejects with the signal's reason, except for `AbortSignal.timeout`, where a report on the nodes says more. */
  async ready(limit: Pick<Wait, "waitMs" | "isBounded">, signal?: AbortSignal): Promise<void> {
    const { clock, settings } = this.#context;
    const wait = { ...limit, began: clock.now() };
    // It is how a program waits for its servers, so it goes on however old an outage is.
    const deadlineNow = () => startOf(wait, this.fleets.pause, settings) + wait.waitMs;
    let deadline = -Infinity;
    if (!this.isOpen) void this.#contact(signal); // Warns of what it waits for, as a call does.
    while (deadlineNow() > deadline) {
      deadline = deadlineNow();
      if (await this.fleets.ready(deadline, signal)) return this.opened(deadline, signal);
    }
    const isGivenUp = signal?.aborted === true;
    if (isGivenUp && !isTimeLimit(signal.reason)) throw signal.reason;
    let what = "the locker cannot become ready, and waiting will not help";
    if (isGivenUp) what = "the locker was not ready before its signal timed out";
    else if (clock.now() >= deadline)
      what = `the locker was not ready within ${Math.round(deadline - wait.began)} ms`;
    const cause = isGivenUp ? { cause: signal.reason as unknown } : undefined;
    const reports = reportsOfStates(this.fleets.state());
    throw new QuorumUnreachableError(what, this.#quorum, reports, cause);
  }

  /** Otherwise a wait for a free lock would have no visible cause. */
  #warnOfQuarantine(states: readonly FleetNodeState[]): void {
    const warning = quarantineWarning(states, this.#quorum);
    if (warning !== undefined && !this.#context.settings.readOnly)
      this.#context.warn("HOLDFAST_QUARANTINE", warning);
  }

  /** A guard covers the failover itself. */
  #warnOfReplicas(): void {
    const { isGuarded, waitReplicas } = this.#context.settings;
    if (isGuarded || waitReplicas === 0) return;
    for (const { name, info } of this.fleets.all.flatMap(({ upkeep }) => upkeep?.voters ?? []))
      if (replicasIn(info) > waitReplicas)
        this.#context.warn(
          "HOLDFAST_REPLICAS",
          `waitReplicas is ${waitReplicas}, and ${name} has ${replicasIn(info)} replicas: after a failover, the new master may lack a lock that another replica has, and two processes may hold it. Give waitReplicas the number of all replicas, or remove restartGuard: "trust".`,
        );
  }

  /** Otherwise a new user learns only at the end of `waitMs` that Redis is not running. */
  #warnIfUnreachable(states: readonly FleetNodeState[]): void {
    if (this.#context.settings.readOnly || states.some(({ state }) => state !== "unreachable")) return;
    const details = states.map(({ node, detail }) => `${node} (${detail})`);
    const question = doesRedisRun(states);
    const where = details.join(", ");
    if (question !== "")
      this.#context.warn(
        "HOLDFAST_UNREACHABLE",
        `no lock can be acquired yet: nothing answers at ${where}. ${question}`,
      );
  }

  /** Calls wait for a replica, since a failover may promote it. At a wrong address, `lead` would wait in silence for ever. */
  async #warnIfStillExcluded(): Promise<void> {
    const { background, closing, settings, warn } = this.#context;
    const excluded = () => this.fleets.state().filter(({ state }) => state === "excluded");
    const isOut = () => this.fleets.all.some(({ outlook }) => outlook !== "votes");
    if (settings.readOnly || !isOut() || excluded().length === 0) return;
    await sleep(background, EXCLUDED_MS, [closing]);
    if (closing.aborted || !isOut() || !this.fleets.shared.isBusy()) return;
    const details = excluded().map(({ node, detail }) => printable(`${node} cannot vote: ${detail}`));
    if (details.length > 0)
      warn("HOLDFAST_UNREACHABLE", `no lock can be acquired yet: ${details.join("; ")}`);
  }

  async close(deadline: AbortSignal): Promise<void> {
    await this.acquirer.close(deadline);
    await this.fleets.close();
  }
}

/** Whether `AbortSignal.timeout` made the reason, in any realm. */
function isTimeLimit(reason: unknown): boolean {
  return typeof reason === "object" && reason !== null && "name" in reason && reason.name === "TimeoutError";
}
