/** One simulated run: its world and referee, and the steps that stories are made of. */
import { expect, test } from "vitest";

import { type AcquireOptions, HoldfastError, type Lease, type LeaseToken } from "../../../src/index.ts";
import { type Client, type SimLockerOptions, type SimServer, Simulation } from "../../../lab/sim/index.ts";
import { SEED } from "../../harness/seed.ts";
import { claimsLock, Referee } from "./referee.ts";
import { PROBE_LEAD_MS, TTL_MS } from "./uses.ts";

/** `cut`: the nodes that the client cannot reach. */
export type Role = SimLockerOptions & { readonly cut?: readonly string[] };

/** `beside`: further keys of the same lock, which it doesn't share. */
export type Bid = Omit<AcquireOptions, "shared"> & {
  readonly key?: string;
  readonly isShared?: boolean;
  readonly beside?: readonly string[];
};

/** No step of a story takes longer in correct code. */
const STEP_MS_MAX = 5_000;
const WATCH_EVERY_MS = 25;

export class Stage {
  readonly world: Simulation;
  readonly referee = new Referee();
  /** Errors that correct code never gives. */
  readonly failures = new Set<string>();
  #clients = 0;

  constructor(seed: string) {
    this.world = new Simulation({ seed, nodes: 4 });
  }

  readonly fail = (error: unknown): void => void this.failures.add(String(error));

  /** The library's own errors are ordinary outcomes. */
  readonly tolerate = (error: unknown): undefined => {
    if (!(error instanceof HoldfastError)) this.fail(error);
  };

  node(name: string): SimServer {
    return this.world.server(name);
  }

  /** Lets `ms` pass, or less if `isDone`. Throws once the run is decided. */
  async pass(ms: number, isDone = () => false): Promise<void> {
    const { clock } = this.world;
    const end = clock.now() + checked(ms);
    await clock.advance(0);
    while (!isDone()) {
      if (this.referee.violation !== undefined) throw new Error("the run was stopped");
      // An exception in a timer would end a real process. Running on gives a mutant more chances.
      if ((await clock.step(end).catch(this.fail)) === false) return clock.skip(end - clock.now());
    }
  }

  /** Lets `ms` pass, while the referee looks at every lease. */
  async watch(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= WATCH_EVERY_MS) {
      await this.pass(Math.min(WATCH_EVERY_MS, leftMs));
      this.referee.check();
    }
  }

  /** Undefined if the work fails or takes too long. */
  async run<T>(work: Promise<T>): Promise<T | undefined> {
    let result: { value: T | undefined } | undefined;
    void work.catch(this.tolerate).then((value) => (result = { value }));
    await this.pass(STEP_MS_MAX, () => result !== undefined);
    return result?.value;
  }

  /** Starts a process whose locker knows n1 to n3, and lets it read the nodes. */
  async start(role: Role = {}, readMs = 10): Promise<Client> {
    const { cut = [], ...options } = role;
    const name = `c${++this.#clients}`;
    for (const node of cut) this.world.network.cut(name, node);
    const client = this.world.start(name, { ttlMs: TTL_MS, knows: ["n1", "n2", "n3"], ...options });
    await this.pass(readMs);
    return client;
  }

  /** Declares the nodes new, and waits until fences follow the clock and no longer the floor. */
  async init(role: Role = {}, waitMs = 1_100): Promise<void> {
    const operator = await this.start({ ...role, cut: [] });
    await this.run(operator.locker.init());
    operator.crash();
    await this.pass(waitMs);
  }

  /** Declares the nodes new, and starts two processes. */
  async pair(holder: Role, rival: Role = holder): Promise<[Client, Client]> {
    await this.init(rival);
    return [await this.start(holder), await this.start(rival)];
  }

  /** A process that reads the nodes, writes the markers that are due, and dies. */
  async visit(role: Role = {}, ms = 10): Promise<void> {
    (await this.start(role, ms)).crash();
  }

  /** One attempt, which the referee sees. It needs time to pass. */
  async bid(
    { locker }: Client,
    { key = "k", isShared, beside = [], ...options }: Bid = {},
  ): Promise<Lease | undefined> {
    const shared = isShared === true ? [key] : undefined;
    const keys = [...beside, key];
    const granted = this.referee.expect({ keys, shared });
    const attempt = await locker
      .attempt(keys, { autoExtend: false, ...options, shared })
      .catch(this.tolerate);
    return attempt?.outcome === "acquired" ? granted(attempt.lease) : undefined;
  }

  /** An attempt that correct code wins. */
  async take(client: Client, bid?: Bid): Promise<Lease> {
    const lease = await this.run(this.bid(client, bid));
    if (lease === undefined) throw new Error("a free lock was not granted");
    return lease;
  }

  /** An attempt that correct code loses to a lock for which the referee has no lease. */
  async expectHeld({ locker }: Client, key = "k"): Promise<void> {
    const attempt = await this.run(locker.attempt(key));
    expect(attempt?.outcome, `a try for ${key}`).toBe("held");
  }

  /** An adoption of the token of `continues`, which the referee sees. It needs time to pass. */
  adopt(
    { locker }: Client,
    continues: Lease,
    token: LeaseToken,
    options: AcquireOptions = {},
  ): Promise<Lease | undefined> {
    const granted = this.referee.expect({ keys: token.keys, shared: token.shared, continues });
    return locker.adopt(token, { autoExtend: false, ...options }).then(granted, this.tolerate);
  }

  /** An attempt that may fail. A lease is released at once. */
  async tryOnce(client: Client, bid?: Bid): Promise<void> {
    const lease = await this.run(this.bid(client, bid));
    if (lease === undefined) return;
    await this.run(lease.release());
    // A restart may follow, and under `trust` that is safe only without a holder.
    if (claimsLock(lease)) throw new Error("a released lease is still held");
  }

  /** An attempt that must reach this server. A story that is safe only once the client has met the server ends otherwise. */
  async meet(client: Client, name: string): Promise<void> {
    let hasMet = false;
    this.node(name).onCommand = ({ client: sender, words }) => {
      hasMet ||= sender === client.process.name && words.includes("k");
    };
    await this.tryOnce(client);
    await this.pass(10, () => hasMet);
    this.node(name).onCommand = undefined;
    if (!hasMet) throw new Error(`no request reached ${name}`);
  }

  /** Tries to take the key while the lease is valid, last just before the validity ends. */
  async besiege(rival: Client, lease: Lease, everyMs = 400, bid?: Bid): Promise<void> {
    for (let tries = 0; tries < 30 && lease.isHeld(); tries++) {
      await this.tryOnce(rival, { key: lease.key, ...bid });
      const leftMs = lease.remainingMs() - PROBE_LEAD_MS;
      if (leftMs <= 0) return;
      await this.pass(Math.min(everyMs, leftMs));
    }
  }

  restart(name: string): void {
    this.node(name).kill();
    this.node(name).start("nothing");
  }

  /** Sets how far each clock is ahead of the true time, in ms. */
  setClocks(aheadMs: Readonly<Record<string, number>>): void {
    for (const [name, ms] of Object.entries(aheadMs)) {
      this.node(name).setClockRight();
      this.node(name).stepClock(checked(ms));
    }
  }

  /** Buffers the messages from one host to another, until the returned function is called. */
  delay(from: Client | string, to: Client | string): () => void {
    const nameOf = (host: Client | string) => (typeof host === "string" ? host : host.process.name);
    const path = this.world.network.path(nameOf(from), nameOf(to));
    path.cut();
    return () => path.heal();
  }

  /** Buffers all messages between a client and the servers, for good. */
  isolate({ process }: Client): void {
    for (const { name } of this.world.servers) this.world.network.cut(process.name, name);
  }

  /** Lets time pass until the server has executed `count` more commands of this client, or for `ms`. The last reply is still on its way. */
  async afterCommands(client: Client, name: string, count: number, ms = 300): Promise<void> {
    let left = count;
    this.node(name).onCommand = ({ client: sender }) => {
      if (sender === client.process.name) left--;
    };
    await this.pass(ms, () => left <= 0);
    this.node(name).onCommand = undefined;
  }
}

/** Stories compute times from what a lease says. A mutant's NaN must not break the simulated clocks. */
function checked(ms: number): number {
  if (!Number.isFinite(ms)) throw new Error(`a story got ${ms} for a time`);
  return ms;
}

export type Story = (stage: Stage) => Promise<void>;

/** One story for each value, which replaces the `%` of the title. So a fault finds its moment, whatever steps a core takes. */
export function sweep<T extends string | number>(
  title: string,
  values: readonly T[],
  story: (stage: Stage, value: T) => Promise<void>,
): Record<string, Story> {
  return Object.fromEntries(
    values.map((value) => [title.replace("%", String(value)), (stage: Stage) => story(stage, value)]),
  );
}

/** Makes a test of each story. Correct code passes each with any seed. */
export function testStories(stories: Readonly<Record<string, Story>>): void {
  for (const [name, story] of Object.entries(stories))
    test(`one holder, and growing fences: ${name}`, async () => {
      const stage = new Stage(`${SEED} ${name}`);
      await story(stage).catch(stage.fail);
      const { violation, breach } = stage.referee;
      expect(violation, violation).toBeUndefined();
      expect({ breach, failures: [...stage.failures] }, [...stage.failures].join()).toEqual({
        breach: undefined,
        failures: [],
      });
    });
}

export const SINGLE = { mode: "single", knows: ["n2"] } as const satisfies Role;
export const STRICT_SINGLE = { ...SINGLE, restartGuard: "strict" } as const satisfies Role;
