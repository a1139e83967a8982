/** What a script can do in its world: call the lock of each client, inflict faults, and read the servers. Clients and nodes count from 1. */
import { quorumOf } from "../../sim/promised.ts";
import { joined, type Span } from "../../history/spans.ts";
import { Prng } from "../../sim/prng.ts";
import type { AcquireTerms, Answer, Contender } from "../adapters/contender.ts";
import type { Ability } from "../definition/faults.ts";
import type { Proxy } from "../network/proxy.ts";
import { obstacleTo } from "../real/abilities.ts";
import type { RealWorld } from "../real/real-world.ts";
import type { Fault, Scenario } from "../definition/scenario.ts";
import type { StartServers } from "../servers/server-node.ts";
import type { SUBJECT, Subject } from "../subject/subject.ts";
import type { Contestant, LACKS } from "./contestant.ts";
import { RedisInspector } from "./redis-servers.ts";
import type { Call, Measurements } from "../results/result.ts";
import { NotRun } from "../run/world.ts";

const POLL_MS = 10;
/** Added to the TTL: every library retries within this time after a lock has expired. */
const PATIENCE_MS = 10_000;
/** How long a challenger asks, and how long it keeps a lock that it should not have got. */
const [CHALLENGE_MS, OVERLAP_MS] = [900, 800];

export interface Script {
  readonly name: string;
  readonly title: string;
  /** What a lock did wrong if it has two holders after the fault. */
  readonly mistake?: string;
  /** The meaning of each figure that `play` returns. */
  readonly figures?: Readonly<Record<string, string>>;
  /** For a lock that works on any number of servers; default 3. */
  readonly nodes?: number;
  /** Default 2. */
  readonly clients?: number;
  /** Default 2,000. A module has its own. */
  readonly ttlMs?: number;
  readonly aof?: boolean;
  readonly needs?: readonly (keyof typeof LACKS)[];
  readonly uses?: readonly Ability[];
  /** A server loses its data, which no lock on one server survives. */
  readonly losesData?: boolean;
  /** It runs on a primary with one replica. As in an application, two holders after the failover fail it. */
  readonly failover?: "sentinel" | "address";
  /** Connections end, so the offline queue of ioredis matters. */
  readonly disconnects?: boolean;
  /** Its figures are times, so the lock is warmed up for longer. */
  readonly isTimed?: boolean;
  /** Nothing polls the servers for the scenario's key, which it does not use. */
  readonly isUnwatched?: boolean;
  /** Starts servers other than those of the scenario. */
  readonly start?: StartServers;
  play(site: Site): Promise<Measurements | void>;
}

export interface Trial extends Scenario {
  readonly [SUBJECT]: (trial: Trial) => Subject;
  readonly script: Script;
  readonly contestant: Contestant;
  readonly seed: string;
  /** Servers of the user, in place of new ones. */
  readonly urls: readonly string[] | undefined;
}

export class Site {
  readonly world: RealWorld;
  /** Draws the same fault times for every lock. */
  readonly prng: Prng;
  readonly ttlMs: number;
  readonly nodes: readonly number[];
  readonly clients: readonly number[];
  /** The holders on the servers, polled. */
  readonly samples: { readonly at: number; readonly holders: readonly string[] }[] = [];
  /** When a client had the chance to expose a mistake. A stall of the same length voids the run. */
  readonly chances: (Span & { readonly client: string })[] = [];
  /** Filled by a steady load. */
  readonly calls: Call[] = [];
  /** Set by a script that has measured latencies on saturated processors. */
  wasSaturated = false;
  readonly trial: Trial;
  #inspector: RedisInspector | undefined;

  constructor(world: RealWorld, trial: Trial) {
    this.world = world;
    this.trial = trial;
    this.prng = new Prng(`${trial.script.name} ${trial.seed}`);
    this.ttlMs = Number(trial.locker?.ttlMs);
    this.nodes = world.nodes.map((_, index) => index + 1);
    this.clients = world.clients.map((_, index) => index + 1);
    world.closing.addEventListener("abort", () => this.#inspector?.close());
  }

  async open(): Promise<void> {
    await this.world.open();
    await Promise.all(this.world.handles.map((handle) => handle.call("ready")));
  }

  get inspector(): RedisInspector {
    this.world.closing.throwIfAborted();
    const key = (this.client(1).hello?.redisKey ?? "{key}").replace("{key}", this.world.key);
    return (this.#inspector ??= new RedisInspector(this.world.servers, key));
  }

  get majority(): readonly number[] {
    return this.nodes.slice(0, quorumOf(this.nodes.length));
  }

  client(number: number): Contender {
    const contender = this.world.handles[number - 1]?.contender;
    if (contender === undefined) throw new RangeError(`there is no client ${number}`);
    return contender;
  }

  /** Replaces the process of a client by a new one, which holds no lock. */
  async startAnew(client: number): Promise<void> {
    await this.world.handles[client - 1]?.startAnew("ready");
  }

  proxies(client: number): readonly Proxy[] {
    return this.world.handles[client - 1]?.proxies ?? [];
  }

  anyNode(): number {
    return this.prng.int(1, this.nodes.length);
  }

  now(): number {
    return this.world.now();
  }

  sleep(ms: number): Promise<void> {
    return this.world.sleep(ms);
  }

  /** Resolves to the time at which the fault began. */
  async inflict(fault: Fault): Promise<number> {
    const at = this.now();
    const obstacle = obstacleTo({ ...this.trial, steps: [{ fault }] }, this.trial.urls?.length);
    if (obstacle !== undefined) throw new NotRun(obstacle);
    await this.world.inflict(fault);
    return at;
  }

  /** Records a fault that the script causes itself, worded to follow "after". */
  mark(fault: string, target = "c1"): number {
    this.world.journal.add({ at: this.now(), type: "fault", fault, target });
    return this.now();
  }

  async seize(nodes: readonly number[], forMs: number): Promise<void> {
    for (const node of nodes.flatMap((number) => this.world.servers[number - 1] ?? [])) {
      if (this.trial.urls !== undefined)
        throw new NotRun("it needs to command servers, which is not done to supplied nodes");
      await this.inspector.seize(node, forMs);
    }
  }

  /** One call; undefined if it hangs. */
  acquire(client: number, terms: Omit<AcquireTerms, "ttlMs">): Promise<Answer | undefined> {
    return this.client(client).acquire({ ttlMs: this.ttlMs, ...terms });
  }

  /** Repeats the call until it succeeds or the time is up. Resolves to the last answer. */
  async contend(
    client: number,
    waitMs: number = this.ttlMs + PATIENCE_MS,
    keep = false,
  ): Promise<Answer | undefined> {
    for (const end = this.now() + waitMs; ; await this.sleep(20)) {
      const answer = await this.acquire(client, { keep, waitMs: Math.max(1, end - this.now()) });
      if (answer?.ok !== false || this.now() >= end) return answer;
    }
  }

  /** Takes a lock that is free, or about to expire. Fails the scenario otherwise. */
  async hold(client: number, keep = false): Promise<Answer> {
    const answer = await this.contend(client, undefined, keep);
    if (answer?.ok === true) return answer;
    throw new Error(`c${client} could not acquire a free lock: ${answer?.why ?? "its call hung"}`);
  }

  release(client: number): Promise<unknown> {
    return this.client(client).release();
  }

  /** The client asks for the lock that `holder` has. Then both release. */
  async challenge(client: number, holder: number): Promise<void> {
    const from = this.now();
    const to = Math.min(from + CHALLENGE_MS, this.client(holder).claim?.until ?? from);
    this.chances.push({ client: `c${client}`, from, to });
    const isGranted = (await this.contend(client, CHALLENGE_MS))?.ok === true;
    if (isGranted) await this.sleep(OVERLAP_MS);
    await Promise.all([this.release(holder), isGranted && this.release(client)]);
  }

  /** Polls the servers; rejects when the world closes. */
  async watch(): Promise<never> {
    for (; ; await this.sleep(POLL_MS))
      this.samples.push({ holders: await this.inspector.holders(), at: this.now() });
  }

  /** The holder on a majority of the servers; by default now. */
  holder(holders: readonly string[] = this.samples.at(-1)?.holders ?? []): string | undefined {
    return majorityOf(holders, this.majority.length);
  }

  /** When the polled holders matched. */
  whenServers(matches: (holders: readonly string[]) => boolean): Span[] {
    return joined(
      this.samples.flatMap(({ at, holders }, index) =>
        matches(holders) ? [{ from: at, to: this.samples[index + 1]?.at ?? at }] : [],
      ),
    );
  }
}

export function majorityOf(values: readonly string[], quorum: number): string | undefined {
  return values.find((value) => values.filter((other) => other === value).length >= quorum);
}
