/**
 * A world of real processes: Redis servers, independent clients and, where a scenario breaks the network, a proxy between every client and
 * every server.
 */
import { randomUUID } from "node:crypto";
import { setMaxListeners } from "node:events";
import { setTimeout } from "node:timers/promises";

import slotOf from "cluster-key-slot";

import { holderOn, messageOf } from "../../../src/for-lab.ts";
import { castOf, numbered } from "../definition/cast.ts";
import { type ResourceServer, serveResource } from "../client/resource.ts";
import { clearTrap, type TrapSetting } from "../client/trap.ts";
import type { NodeSighting } from "../client/terms.ts";
import { type Ability, isAboutNetwork, needsOf } from "../definition/faults.ts";
import { clientOf, Journal } from "../run/journal.ts";
import { type PlannedOptions, silentMs } from "../definition/locker-options.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { type Stall, watchOwnStalls, watchStallsOf } from "../machine/stalls.ts";
import type { Fault, Scenario } from "../definition/scenario.ts";
import { startCluster } from "../servers/cluster.ts";
import { type GivenNode, givenNode } from "../servers/given.ts";
import { startNamespaceCluster } from "../servers/namespaces.ts";
import { RedisCluster, startRedisCluster } from "../servers/redis-cluster.ts";
import { ReplicaSet, startReplicaSet } from "../servers/replica-set.ts";
import type { Servers, StartServers } from "../servers/server-node.ts";
import {
  type Catch,
  type Interception,
  type LeftLock,
  NoServers,
  Untested,
  type WireCue,
  type World,
} from "../run/world.ts";
import type { ClientNote } from "../run/notes.ts";
import { type Subject, subjectOf } from "../subject/subject.ts";
import { Output } from "../program/output.ts";
import { LOAD, Traffic } from "../traffic/traffic.ts";
import { type Access, openAccess } from "./access.ts";
import { catchHolder, contendedKeys } from "./catch-holder.ts";
import { ClientHandle } from "./client-handle.ts";
import { FaultInjector, type Stage } from "./fault-injector.ts";
import type { RealWorldOptions } from "./options.ts";
import { watchRoles } from "./roles.ts";
import { Sightings } from "./sightings.ts";
import { makeScratch, type Scratch } from "../machine/scratch.ts";
import { within } from "../machine/wait-for.ts";

/** After this time a client is considered hung. */
const ANSWER_MS = 20_000;
/** A client that has not released its locks by then is killed. */
const CLOSE_MS = 3_000;

export class RealWorld implements World {
  readonly subject: Subject;
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  readonly journal: Journal = new Journal();
  readonly troubles: string[] = [];
  readonly defects: string[] = [];
  readonly lastErrors: Map<string, string> = new Map<string, string>();
  readonly stalls: Stall[] = [];
  readonly notes: ClientNote[] = [];
  readonly output: Output = new Output();
  readonly #scenario: Scenario;
  readonly #seed: string;
  readonly #needs: ReadonlySet<Ability>;
  readonly #options: PlannedOptions;
  readonly key: string;
  readonly #sightings: Sightings = new Sightings(this.journal);
  readonly #given: readonly GivenNode[] | undefined;
  readonly #start: StartServers;
  readonly #closing = new AbortController();
  readonly #watches: (() => void)[] = [];
  #starting: Promise<void> | undefined;
  #closed: Promise<void> | undefined;
  #cluster: Servers | undefined;
  #resource: ResourceServer | undefined;
  /** Shared with clients that run a user's code. */
  #scratch: Scratch | undefined;
  #traffic: Traffic | undefined;
  /** The way of the load tool to the servers, which no network fault hits. */
  #loadAccess: Access | undefined;
  handles: ClientHandle[] = [];
  #faults: FaultInjector | undefined;
  /** Of a primary with replicas, which is one node to its clients. */
  #primary = "n1";

  constructor(scenario: Scenario, seed: string, options: RealWorldOptions = {}) {
    this.subject = subjectOf(scenario);
    const { urls, start, needs = [] } = { ...options, ...this.subject.servers };
    this.#scenario = scenario;
    this.#seed = seed;
    this.#needs = new Set([...needsOf(scenario), ...needs]);
    this.#options = this.subject.optionsIn(scenario);
    const isRedisCluster = this.#options.mode === "cluster";
    // The first master of a new Redis Cluster has slot 0, which is that of this tag.
    this.key = `chaos:${scenario.name.replaceAll(/[^\w-]+/g, "-")}:${isRedisCluster ? "{3560}:" : ""}${randomUUID()}`;
    this.#given = urls?.map(givenNode);
    this.#start = start ?? startFor(scenario, this.#needs);
    const cast = castOf(scenario);
    this.nodes = numbered("n", urls?.length ?? cast.nodes);
    this.clients = numbered("c", cast.clients);
    // Every `sleep` adds a listener.
    setMaxListeners(0, this.#closing.signal);
  }

  now(): number {
    return monotonicMs();
  }

  /** Rejects when the world closes. */
  async sleep(ms: number): Promise<void> {
    await setTimeout(Math.max(0, ms), undefined, { signal: this.#closing.signal });
  }

  run<T>(work: Promise<T>): Promise<T> {
    return work;
  }

  /** Starts servers and clients, but no work. */
  async open(): Promise<void> {
    this.#starting = this.#startAll();
    await this.#starting;
    this.#faults = new FaultInjector(this.#stage());
    this.#watch();
  }

  async begin(): Promise<void> {
    await this.open();
    // Only the operator of given servers can know that no lock is outstanding on them.
    if (this.#given === undefined) await this.handles[0]?.call("init");
    await this.#callAll("ready");
    await this.#callAll("begin");
    const access = this.#loadAccess;
    this.#traffic?.start((access && this.subject.variablesIn?.(this.#scenario, access)) ?? {});
  }

  get judgesWork(): boolean {
    return this.#runsUserCode || this.handles.some(({ contender }) => contender?.can("work"));
  }

  get #runsUserCode(): boolean {
    return this.subject.variablesIn !== undefined;
  }

  /** Rejects if the world closes meanwhile; closing stops whatever has started. */
  async #startAll(): Promise<void> {
    const { signal } = this.#closing;
    const { aof = false, args = [] } = this.#scenario.cluster ?? {};
    const options = { aof, args, clockShim: this.#needs.has("set clocks of servers") };
    if (this.#given === undefined)
      this.#cluster = await this.#start(this.nodes.length, options).catch((error: unknown) => {
        throw new NoServers(messageOf(error).trim(), { cause: error });
      });
    signal.throwIfAborted();
    this.#resource = await serveResource(this.journal.resource(monotonicMs));
    signal.throwIfAborted();
    if (this.#runsUserCode) this.#scratch = makeScratch("clients");
    await this.#openTraffic();
    this.handles = await Promise.all(this.clients.map((name, index) => this.#client(name, index + 1)));
    signal.throwIfAborted();
  }

  async #openTraffic(): Promise<void> {
    const { work } = this.#scenario;
    if (work.load !== undefined) this.#loadAccess = await this.#openAccess(false);
    this.#traffic = await Traffic.open({
      work,
      clients: this.clients,
      isAway: (client) =>
        (["down", "stopped", "blocked"] as const).some((each) => this.journal.is(client, each)),
      noted: (note) => void this.notes.push(note),
      printed: (line) => this.output.add(LOAD, this.now(), line),
    });
  }

  async #closeTraffic(): Promise<void> {
    await this.#traffic?.close();
    await Promise.all(this.#loadAccess?.proxies.map((proxy) => proxy.close()) ?? []);
  }

  /** Client processes other than adapters report their own stalls. */
  #watch(): void {
    const heard = (who: string) => (stall: Omit<Stall, "who">) => void this.stalls.push({ who, ...stall });
    this.#watches.push(watchOwnStalls(heard("referee")));
    for (const handle of this.handles)
      this.#watches.push(watchStallsOf(() => handle.contender?.adapter.pid, heard(handle.name)));
    this.#cluster?.nodes.forEach((node, index) => {
      this.#watches.push(watchStallsOf(() => node.pid, heard(this.nodes[index] ?? "")));
    });
    const set = this.replicaSet;
    if (set === undefined) return;
    for (const node of set.sentinels?.nodes ?? [])
      this.#watches.push(watchStallsOf(() => node.pid, heard("a Sentinel")));
    watchRoles(set, this, (primary) => {
      this.#primary = primary;
      for (const client of this.clients) this.#sightings.gone(client);
    }).catch(() => {});
  }

  get replicaSet(): ReplicaSet | undefined {
    return this.#cluster instanceof ReplicaSet ? this.#cluster : undefined;
  }

  untilPrimary(number: number): Promise<void> {
    const servers = this.#cluster;
    const node = servers?.nodes[number - 1];
    if (node !== undefined && servers instanceof ReplicaSet) return servers.untilPrimary(node);
    if (node !== undefined && servers instanceof RedisCluster)
      return servers.untilMaster(node, this.#closing.signal);
    throw new RangeError(`there is no node ${number} in a primary with replicas`);
  }

  inflict(fault: Fault): Promise<void> {
    if (isAboutNetwork(fault) && this.#bypassesProxies)
      throw new Untested(
        "its Redis client does not use Node.js sockets, so no network fault can reach it",
        "leave this scenario out with --only",
      );
    this.output.mark();
    return this.#injector.inflict(fault);
  }

  /** A native client, such as GLIDE, cannot be rerouted. */
  get #bypassesProxies(): boolean {
    const proxies = this.handles.flatMap((handle) => handle.proxies);
    if (proxies.length === 0 || proxies.some(({ wasUsed }) => wasUsed)) return false;
    return this.#runsUserCode && this.journal.countSince(0, ({ type }) => type === "acquired") > 0;
  }

  passed(): Promise<void> {
    return this.#injector.passed();
  }

  intercept(cue: WireCue): Interception {
    return this.#injector.intercept(cue);
  }

  catchHolder(share: number, moment: TrapSetting["moment"]): Catch {
    if (this.#scratch === undefined) throw new Error("only a module or a program can be caught in a hold");
    return catchHolder(this, this.#scratch.folder, share, moment);
  }

  async rest(): Promise<void> {
    await this.#traffic?.end();
    await this.#callAll("end");
  }

  confirm(waitMs: number): Promise<void> {
    return this.#callAll("confirm", waitMs + ANSWER_MS, waitMs);
  }

  async holders(): Promise<(string | undefined)[]> {
    return (await this.#holdersByNode()).map(({ holder }) => holder);
  }

  /** Aborts when the world begins to close. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#closing.abort(new Error("the scenario has ended"));
    await this.#starting?.catch(() => {});
    for (const stop of this.#watches) stop();
    this.#faults?.close();
    await this.#closeTraffic();
    if (this.#scratch !== undefined) clearTrap(this.#scratch.folder);
    // A stopped client could not reply to "close".
    for (const handle of this.handles) if (handle.isAlive) handle.continue();
    await this.#callAll("close", CLOSE_MS).catch(() => {});
    await Promise.all(this.handles.map((handle) => handle.dispose()));
    this.#scratch?.remove();
    this.#resource?.close();
    await this.#cluster?.stop();
  }

  get servers(): readonly GivenNode[] {
    return this.#given ?? this.#cluster?.nodes ?? [];
  }

  #openAccess(hasProxies: boolean): Promise<Access> {
    const { servers: nodes, replicaSet } = this;
    const isRedisCluster = this.#options.mode === "cluster";
    return openAccess({ nodes, replicaSet, isRedisCluster, hasProxies });
  }

  async #client(name: string, number: number): Promise<ClientHandle> {
    const { addressMoveMs, ...options } = this.#options;
    const locker = { ...options, ...(addressMoveMs !== undefined && { addressMoveMs }), owner: name };
    const replicaSet = this.replicaSet;
    const access = await this.#openAccess(this.#needs.has("break connections"));
    const { work } = this.#scenario;
    const resource = this.#resource?.url ?? "";
    const copy = { number, port: this.#traffic?.portOf(name) };
    return new ClientHandle({
      variables: this.subject.variablesIn?.(this.#scenario, access, copy) ?? {},
      launch: this.subject.launch,
      noted: (note) => void this.notes.push({ ...note, client: name }),
      printed: this.subject.conduct.printer?.(this, name),
      terms: {
        name,
        number,
        seed: this.#seed,
        key: this.key,
        locker,
        resource,
        work,
        folder: this.#scratch?.folder,
      },
      ...access,
      hasReplicas: replicaSet !== undefined,
      fresh: this.#given === undefined,
      hasOwnClock: this.#needs.has("set clocks of clients"),
      heard: (event) => this.journal.add(event),
      saw: (sighting: NodeSighting) =>
        this.#sightings.saw(name, replicaSet ? { ...sighting, node: this.#primary } : sighting),
      defective: (words) => void this.defects.push(words),
      refused: (words) => void this.lastErrors.set(name, words),
      stalled: (stall) => void this.stalls.push({ who: name, ...stall }),
    });
  }

  #stage(): Stage {
    const { restartGuard } = this.#options;
    const cluster = this.#cluster;
    return {
      servers: cluster?.nodes ?? [],
      redisCluster: cluster instanceof RedisCluster ? { cluster, slot: slotOf(this.key) } : undefined,
      replicaSet: this.replicaSet,
      handles: this.handles,
      key: this.key,
      contendedKeys: () => contendedKeys(this),
      journal: this.journal,
      sightings: this.#sightings,
      hasDisk: this.#scenario.cluster?.aof === true,
      silentMs: restartGuard === "trust" ? undefined : silentMs(this.#options),
      failed: (trouble) => void this.troubles.push(trouble),
    };
  }

  get #injector(): FaultInjector {
    if (this.#faults === undefined) throw new Error("the world has not begun");
    return this.#faults;
  }

  async locksLeft(): Promise<LeftLock[]> {
    return (await this.#holdersByNode()).flatMap(({ node, holder }) =>
      holder !== undefined && this.#isLiveClient(clientOf(holder)) ? [{ node, key: this.key, holder }] : [],
    );
  }

  /** Dead clients cannot release, and a worker's own lockers have other names. */
  #isLiveClient(client: string): boolean {
    return this.clients.includes(client) && !this.#injector.killed.has(client);
  }

  /** Replicas and former primaries decide nothing. In a Redis Cluster, only the master of the slot replies. */
  async #holdersByNode(): Promise<{ node: string; holder: string | undefined }[]> {
    const primary = await this.replicaSet?.primary();
    const views = this.servers.map(async (server, index) => {
      if (primary !== undefined && server !== primary) return [];
      try {
        const holder = await holderOn((...words) => server.cli(...words), this.key);
        return [{ node: this.nodes[index] ?? "", holder }];
      } catch (error) {
        if (/^(MOVED|CLUSTERDOWN) /.test(messageOf(error))) return [];
        throw error;
      }
    });
    return (await Promise.all(views)).flat();
  }

  async #callAll(method: string, limitMs = ANSWER_MS, ...args: unknown[]): Promise<void> {
    const ask = async (handle: ClientHandle): Promise<void> => {
      const replied = handle.call(method, ...args).then(() => true);
      if ((await within(replied, limitMs)) === undefined)
        throw new Error(`${handle.name} did not reply to "${method}" within ${limitMs} ms`);
    };
    await Promise.all(this.handles.filter(({ isAlive }) => isAlive).map(ask));
  }
}

function startFor({ locker, cluster }: Scenario, needs: ReadonlySet<Ability>): StartServers {
  if (locker?.mode === "cluster") return (_, options) => startRedisCluster(options);
  const failover = cluster?.failover;
  if (failover !== undefined)
    return (size, options) => startReplicaSet(size, options, failover === "sentinel");
  return needs.has("lose packets") ? startNamespaceCluster : startCluster;
}
