/** Asks a running, an idle and a new process for free keys, and records what they get and what they say (L5, L6, R1, R2). */
import {
  AcquireTimeoutError,
  type FleetNodeState,
  type HoldfastEvent,
  type Locker,
  QuorumUnreachableError,
} from "../../../src/index.ts";
import type { Operation, ProbeFact, Readiness } from "../../history/history.ts";
import { optionsOfClient, type Plan } from "../plan.ts";
import type { Prng } from "../prng.ts";
import type { SimProcess } from "../process.ts";
import { nodeTimeoutMsOf, quorumOf } from "../promised.ts";
import { LockerRecorder, type RunContext } from "../recorder.ts";
import type { Deployment } from "./deployment.ts";

type Age = ProbeFact["age"];

export interface Round {
  /** Default: the locker's own. A call that does not wait is compared with what its locker says. */
  readonly waitMs?: 0 | undefined;
  /** The processes whose call must not fail. */
  readonly mustSucceed?: readonly Age[];
}

interface Context extends RunContext {
  readonly deployment: Deployment;
}

const IDLE_PROCESSES = 4;
/** A locker is quiet after at most 15 s without use. */
export const QUIET_AFTER_MS = 20_000;
/** The running process takes a lock this often. */
const BUSY_MS = 1_500;
/** Between two looks of a monitor at a locker. The first may only wake it. */
const SCRAPE_MS = 5_000;
/** A failed call is repeated with the default wait, to see what waiting brings. */
const REPEATS = 30;
const REPEAT_AFTER_MS = 2_000;

export class Probes {
  readonly #context: Context;
  readonly #prng: Prng;
  readonly #running: Prober;
  readonly #idle: Prober[];
  #rounds = 0;
  #isClosed = false;

  constructor(context: Context, prng: Prng) {
    this.#context = context;
    this.#prng = prng;
    this.#running = new Prober("running", "running", context);
    this.#idle = Array.from(
      { length: IDLE_PROCESSES },
      (_, index) => new Prober(`idle${index + 1}`, "idle", context),
    );
  }

  /** The processes that stay for the whole run. */
  get names(): readonly string[] {
    return [this.#running, ...this.#idle].map(({ process }) => process.name);
  }

  /** Probes each process once, and uses the running one until `close`, unless the whole run is idle. */
  async run(): Promise<void> {
    await Promise.all(
      [this.#running, ...this.#idle].map((prober) => prober.probe({ mustSucceed: false }, false)),
    );
    while (!this.#isClosed && this.#context.plan.sectionsAtOnce > 0) {
      await this.#running.use();
      await this.#running.process.sleep(BUSY_MS);
    }
  }

  /** Resolves when each process has had its lock, or has given up. */
  async round({ waitMs: wantedMs, mustSucceed = [] }: Round = {}): Promise<void> {
    const waitMs = repliesInTime(this.#context.plan) ? wantedMs : undefined;
    const round = ++this.#rounds;
    const { clock } = this.#context.simulation;
    const idle = this.#idle.filter(({ usedAt }) => clock.now() - usedAt > QUIET_AFTER_MS).slice(0, 1);
    const fresh = new Prober(`new${round}`, "new", this.#context);
    const looksFirst = waitMs === 0 && this.#prng.chance(0.5);
    const probe = (prober: Prober) =>
      prober.probe(
        { round, mustSucceed: mustSucceed.includes(prober.age), ...(waitMs === 0 && { waitMs }) },
        looksFirst,
      );
    await Promise.all([this.#running, ...idle, fresh].map(probe));
    await fresh.locker.close();
  }

  /** The running process holds a lease that extends itself, until the returned function is called. L7 applies to it. */
  holdThroughout(): Promise<() => Promise<unknown>> {
    return this.#running.hold();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#running, ...this.#idle].map(({ locker }) => locker.close()));
  }
}

/** A single try must fail if its round trip exceeds the node timeout, however fit the servers are. */
function repliesInTime({ delays, nodeTimeoutMs, ttlMs }: Plan): boolean {
  return 2 * delays.delayMsMax < (nodeTimeoutMs ?? nodeTimeoutMsOf(ttlMs));
}

type Terms = Pick<ProbeFact, "round" | "waitMs" | "mustSucceed">;

class Prober {
  readonly age: Age;
  readonly process: SimProcess;
  readonly locker: Locker;
  /** Infinity while it is being probed. */
  usedAt = 0;
  readonly #context: Context;
  readonly #log: LockerRecorder;
  /** By node: the state in its last event, which is what the gauge `node_state` shows. */
  readonly #gauge = new Map<string, FleetNodeState["state"]>();
  #keys = 0;

  constructor(name: string, age: Age, context: Context) {
    const { process, createLocker } = context.simulation.startHost(name);
    const observer = (event: HoldfastEvent): void => {
      if (event.type === "node") this.#noteState(event);
      // Undefined while the locker is being built.
      this.#log?.observe(event);
    };
    this.age = age;
    this.process = process;
    this.#context = context;
    this.locker = createLocker({ ...optionsOfClient(context.plan, 0, 0), observer });
    this.#log = new LockerRecorder({ name, process, locker: this.locker, keyPrefix: "" }, context);
  }

  /** A call that is not judged. */
  async use(): Promise<void> {
    const [tag = ""] = this.#context.deployment.keyTags;
    await this.#lock(`${tag}own:${this.process.name}`, BUSY_MS).catch(() => {});
  }

  async hold(): Promise<() => Promise<unknown>> {
    const keys = this.#freeKeys().slice(0, 1);
    const op: Operation = this.#log.acquiring(keys);
    const lease = await this.locker.acquire(keys, { autoExtend: true });
    this.#log.acquired(op, lease, 0);
    this.#log.add({ type: "must-survive", op });
    return () => {
      this.#log.add({ type: "releasing", op });
      return lease.release();
    };
  }

  async probe(terms: Terms, looksFirst: boolean): Promise<void> {
    this.usedAt = Infinity;
    if (looksFirst) {
      this.locker.nodes();
      await this.process.sleep(SCRAPE_MS);
    }
    let isGranted = await this.#call(terms, looksFirst ? await this.#readiness() : undefined);
    for (let repeat = 0; repeat < REPEATS && !isGranted; repeat++) {
      if (repeat > 0) await this.process.sleep(REPEAT_AFTER_MS);
      isGranted = await this.#call({ mustSucceed: false });
    }
    this.usedAt = this.process.localNow;
  }

  /** In a cluster, the call is for one key of every slot, since `ready()` and `nodes()` speak for all. */
  async #call(terms: Terms, before?: Readiness): Promise<boolean> {
    const { process, age } = this;
    const { waitMs } = terms;
    const startedAt = process.localNow;
    const calls = this.#freeKeys().map((key) => this.#lock(key, waitMs));
    const isGranted = await this.#succeeds(calls);
    const at = process.localNow;
    const said = { ...(before && { before }), ...(waitMs === 0 && { after: await this.#readiness() }) };
    this.#context.recorder.add(
      { type: "probed", client: process.name, age, startedAt, isGranted, ...terms, ...said },
      at,
    );
    return isGranted;
  }

  #noteState({ node, state, detail }: FleetNodeState): void {
    if (this.#gauge.get(node) === "admitted" && state !== "admitted")
      this.#context.recorder.add({
        type: "alarmed",
        client: this.process.name,
        detail: `${node} is ${state}: ${detail}`,
      });
    this.#gauge.set(node, state);
  }

  async #lock(key: string, waitMs: number | undefined): Promise<void> {
    const lease = await this.locker.acquire(key, { waitMs });
    void lease.release();
  }

  async #readiness(): Promise<Readiness> {
    const { mode, nodes: count } = this.#context.plan;
    const ready = await this.#succeeds([this.locker.ready({ timeoutMs: 0 })]);
    const states = this.locker.nodes();
    const needed = mode === "cluster" ? Math.max(1, states.length) : quorumOf(count);
    const nodes = states.filter(({ state }) => state === "admitted").length >= needed;
    const gauge = states.filter(({ node }) => this.#gauge.get(node) === "admitted").length >= needed;
    return { ready, nodes, gauge };
  }

  /** Records the messages of the calls that fail as one. */
  async #succeeds(calls: readonly Promise<unknown>[]): Promise<boolean> {
    let since: number | undefined;
    for (const call of calls) call.catch(() => (since ??= this.process.localNow));
    const messages = (await Promise.allSettled(calls)).flatMap((result) => {
      if (result.status === "fulfilled") return [];
      const error: unknown = result.reason;
      if (error instanceof QuorumUnreachableError || error instanceof AcquireTimeoutError)
        return error.message;
      throw error;
    });
    if (since !== undefined)
      this.#context.recorder.add({
        type: "told",
        client: this.process.name,
        message: messages.join("\n"),
        since,
      });
    return messages.length === 0;
  }

  #freeKeys(): string[] {
    const name = `free:${this.process.name}:${++this.#keys}`;
    return this.#context.deployment.keyTags.map((tag) => tag + name);
  }
}
