/** Inflicts faults on real servers, clients and proxies, and writes each into the journal. */
import { lockRequestIn } from "../../../src/for-lab.ts";
import type { Condition } from "../../history/history.ts";
import {
  actionOf,
  factsOf,
  isAboutClients,
  isAboutClocks,
  isAboutFailover,
  isAboutNetwork,
  isAboutRedisCluster,
} from "../definition/faults.ts";
import type { Journal } from "../run/journal.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import type { Trigger } from "../network/proxy.ts";
import type {
  ClientFault,
  ClockFault,
  ClusterFault,
  FailoverFault,
  Fault,
  NetworkFault,
  NodeFault,
} from "../definition/scenario.ts";
import { keepKeys } from "../servers/commands.ts";
import type { RedisCluster } from "../servers/redis-cluster.ts";
import type { ReplicaSet } from "../servers/replica-set.ts";
import type { ChaosNode } from "../servers/server-node.ts";
import type { Interception, WireCue } from "../run/world.ts";
import type { ClientHandle } from "./client-handle.ts";
import { harmNetwork, isForProxies } from "./network-harm.ts";
import { harmNode } from "./node-harm.ts";
import type { Sightings } from "./sightings.ts";

const SWINGS_PER_SECOND = 5;
const LOST_PERCENT = 10;

export interface Stage {
  /** The servers that the world started, in the order of their numbers; none if the nodes were given. */
  readonly servers: readonly ChaosNode[];
  /** The servers as a Redis Cluster, and the slot of the lock; undefined if they are independent. */
  readonly redisCluster: { readonly cluster: RedisCluster; readonly slot: number } | undefined;
  /** The servers as a primary with replicas. */
  readonly replicaSet: ReplicaSet | undefined;
  readonly handles: readonly ClientHandle[];
  readonly key: string;
  readonly contendedKeys: () => readonly string[];
  readonly journal: Journal;
  readonly sightings: Sightings;
  /** Whether servers keep their data across a restart. */
  readonly hasDisk: boolean;
  /** The quarantine after data loss; undefined if the restart guard is off. */
  readonly silentMs: number | undefined;
  /** Receives errors from faults that run in the background. */
  readonly failed: (trouble: string) => void;
}

export class FaultInjector {
  /** Clients that could not release their locks. */
  readonly killed: Set<string> = new Set<string>();
  readonly #stage: Stage;
  readonly #swings = new Map<ChaosNode, NodeJS.Timeout>();
  readonly #strangers = new Map<ChaosNode, AbortController>();
  /** By condition: the affected links from client to node. */
  readonly #faultyLinks = { "cut off": new Set<string>(), slow: new Set<string>() };
  readonly #timedFaults: Promise<void>[] = [];

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async inflict(fault: Fault): Promise<void> {
    this.#stage.journal.fault(monotonicMs(), fault);
    if (isAboutClients(fault))
      for (const number of fault.clients) await this.#injectClientFault(this.#handle(number), fault);
    else if (isAboutNetwork(fault)) await this.#injectNetworkFault(fault);
    else if (isAboutClocks(fault)) for (const node of this.#servers(fault)) this.#setClock(node, fault);
    else if (isAboutRedisCluster(fault))
      for (const node of this.#servers(fault)) await this.#injectClusterFault(node, fault);
    else if (isAboutFailover(fault))
      for (const node of this.#servers(fault)) await this.#failOver(node, fault);
    else await Promise.all(this.#servers(fault).map((node) => this.#injectNodeFault(node, fault)));
  }

  async passed(): Promise<void> {
    await Promise.all(this.#timedFaults);
  }

  intercept(cue: WireCue): Interception {
    const proxy = this.#handle(cue.client).proxies[cue.node - 1];
    if (proxy === undefined) throw new RangeError(`there is no node ${cue.node}`);
    const trigger = triggerOf(cue, this.#stage.key);
    const caught = new Promise<void>((resolve) => proxy.catchNext(trigger, resolve));
    return {
      caught,
      release: () => {
        proxy.catchNone();
        proxy.flush(trigger.keeps);
      },
    };
  }

  close(): void {
    for (const timer of this.#swings.values()) clearInterval(timer);
    for (const stranger of this.#strangers.values()) stranger.abort();
  }

  async #injectNodeFault(node: ChaosNode, fault: NodeFault): Promise<void> {
    const name = this.#nameOf(node);
    const { condition, passes, forgets } = factsOf(fault);
    const began = monotonicMs();
    if (condition !== undefined) this.#recordCondition(name, condition, true);
    const done = this.#harmNode(node, fault);
    if (passes === undefined) await done;
    else this.#trackInBackground(done.then(() => this.#recordCondition(name, condition ?? "hung", false)));
    if (forgets === "always" || (forgets === "disk" && !this.#stage.hasDisk))
      this.#recordDataLoss(name, began);
    this.#clearConditions(name, fault);
  }

  async #harmNode(node: ChaosNode, fault: NodeFault): Promise<void> {
    const action = actionOf(fault);
    if (action !== "take the keys" && action !== "free the keys") return harmNode(node, action, fault.ms);
    this.#strangers.get(node)?.abort();
    if (action === "free the keys") return;
    const stranger = new AbortController();
    this.#strangers.set(node, stranger);
    // It ends with its connection, if another fault hits the server.
    keepKeys(node, this.#stage.contendedKeys, stranger.signal).catch(() => {});
  }

  async #injectClusterFault(node: ChaosNode, fault: ClusterFault): Promise<void> {
    const { redisCluster } = this.#stage;
    if (redisCluster === undefined)
      throw new Error("this fault needs a Redis Cluster: set locker.mode to cluster");
    const began = monotonicMs();
    const { cluster, slot } = redisCluster;
    await cluster.healthy();
    const before = await cluster.ownerOf(slot);
    if (fault.do === "take the master's place") await cluster.failOverTo(node);
    else {
      // If an earlier fault made the node a replica, its master takes the slot.
      const target = await cluster.masterOf(node);
      if (target !== (await cluster.ownerOf(slot))) await cluster.moveSlot(slot, target);
    }
    const master = await cluster.ownerOf(slot);
    // The new master cannot know whether it has every lock of the old one.
    if (master !== undefined && master !== before) this.#recordDataLoss(this.#nameOf(master), began);
  }

  async #failOver(node: ChaosNode, { do: action }: FailoverFault): Promise<void> {
    const { replicaSet } = this.#stage;
    if (replicaSet === undefined) throw new Error("this fault needs replicas: set cluster.failover");
    if (action === "become the primary") return replicaSet.failOverTo(node);
    if (action === "become a replica") return replicaSet.rejoin(node);
    await replicaSet.isolate(node, action === "isolate");
    this.#recordCondition(this.#nameOf(node), "cut off", action === "isolate");
  }

  #setClock(node: ChaosNode, { do: action, ms = 0, rate = 1 }: ClockFault): void {
    const { clock } = node;
    if (clock === undefined) throw new Error("this server has no clock of its own");
    const name = this.#nameOf(node);
    clearInterval(this.#swings.get(node));
    this.#recordCondition(name, "clock off", action !== "set the clock right");
    if (action === "set the clock right") clock.reset();
    else if (action === "step the clock") clock.step(ms);
    else if (action === "run the clock at") clock.rate(rate);
    else {
      let stepMs = -ms;
      const swing = () => clock.step((stepMs = -stepMs));
      this.#swings.set(node, setInterval(swing, 1_000 / SWINGS_PER_SECOND / 2));
    }
  }

  async #injectNetworkFault(fault: NetworkFault): Promise<void> {
    const { condition } = factsOf(fault);
    if (!isForProxies(fault)) return this.#losePackets(fault);
    const clients = fault.clients ?? this.#stage.handles.map((_, index) => index + 1);
    const proxies = clients.flatMap((client) =>
      fault.nodes.flatMap((node) => this.#handle(client).proxies[node - 1] ?? []),
    );
    await Promise.all(proxies.map((proxy) => harmNetwork(proxy, fault)));
    for (const node of fault.nodes) this.#recordLinks(`n${node}`, clients, condition);
  }

  async #losePackets(fault: NetworkFault): Promise<void> {
    const percent = fault.do === "lose packets" ? (fault.percent ?? LOST_PERCENT) : 0;
    await Promise.all(this.#servers(fault).map((node) => node.losePackets(percent)));
    for (const node of fault.nodes) this.#recordCondition(`n${node}`, "slow", percent > 0);
  }

  /** A node is cut off as long as one client is cut off from it. */
  #recordLinks(node: string, clients: readonly number[], condition: Condition | undefined): void {
    for (const each of ["cut off", "slow"] as const) {
      const ways = this.#faultyLinks[each];
      for (const client of clients) {
        if (each === condition) ways.add(`${node} c${client}`);
        else if (condition === undefined) ways.delete(`${node} c${client}`);
      }
      const isOn = this.#stage.handles.some(({ name: client }) => ways.has(`${node} ${client}`));
      this.#recordCondition(node, each, isOn);
    }
  }

  async #injectClientFault(handle: ClientHandle, fault: ClientFault): Promise<void> {
    const { name } = handle;
    const { condition } = factsOf(fault);
    if (condition !== undefined) this.#recordCondition(name, condition, true);
    switch (fault.do) {
      case "stop":
        handle.stop();
        this.#stage.sightings.gone(name);
        break;
      case "continue":
        handle.continue();
        break;
      case "block": {
        this.#stage.sightings.gone(name);
        const over = () => this.#recordCondition(name, "blocked", false);
        this.#trackInBackground(handle.call("block", fault.ms ?? 1_000).then(over));
        break;
      }
      case "kill a client":
        await handle.kill();
        this.killed.add(name);
        this.#stage.sightings.gone(name);
        this.#stage.journal.add({ at: monotonicMs(), type: "crashed", client: name });
        break;
      case "start anew":
        await handle.startAnew();
        break;
      case "step a client's clock":
        handle.clock?.step(fault.ms ?? 0);
    }
    this.#clearConditions(name, fault);
  }

  #clearConditions(target: string, fault: Fault): void {
    for (const condition of factsOf(fault).cures ?? []) this.#recordCondition(target, condition, false);
  }

  /** The data was lost between `began` and now, so only the quarantine common to both bounds is required. */
  #recordDataLoss(node: string, began: number): void {
    const { journal, silentMs } = this.#stage;
    if (silentMs === undefined) return;
    const silentUntil = began + silentMs;
    journal.add({ at: monotonicMs(), type: "memory-lost", node, silentUntil });
  }

  #recordCondition(target: string, condition: Condition, isOn: boolean): void {
    this.#stage.journal.condition(monotonicMs(), target, condition, isOn);
  }

  /** Tracks a background fault and reports its failure. */
  #trackInBackground(work: Promise<void>): void {
    this.#timedFaults.push(work.catch((error: unknown) => this.#stage.failed(String(error))));
  }

  #servers({ nodes }: { readonly nodes: readonly number[] }): ChaosNode[] {
    return nodes.map((number) => {
      const node = this.#stage.servers[number - 1];
      if (node === undefined) throw new RangeError(`there is no node ${number}`);
      return node;
    });
  }

  #nameOf(node: ChaosNode): string {
    return `n${this.#stage.servers.indexOf(node) + 1}`;
  }

  #handle(number: number): ClientHandle {
    const handle = this.#stage.handles[number - 1];
    if (handle === undefined) throw new RangeError(`there is no client ${number}`);
    return handle;
  }
}

function triggerOf(cue: WireCue, key: string): Trigger {
  if ("hears" in cue) return { mark: /\r\nmessage\r\n/, from: "node", keeps: "down" };
  const asks = cue.request === "acquire" ? matchesAcquireOf(key) : () => false;
  const test = (text: string): boolean => {
    const steps = commandsIn(text).flatMap((command) => lockRequestIn(command)?.steps ?? []);
    return steps.length > 0 ? steps.includes(cue.request) : asks(text);
  };
  return { mark: { test }, from: "client", keeps: cue.moment === "before it arrives" ? "up" : "down" };
}

/** Unlike `RespReader`, this takes any piece of a stream. Every second line is a length. */
function commandsIn(text: string): string[][] {
  return text
    .split(/^\*\d+\r\n/m)
    .map((command) => command.split("\r\n").filter((_, line) => line % 2 === 1));
}

/** After this number of commands without a SET, the lock is assumed to be taken by a script. */
const OTHERS_MAX = 5;

/** Most other libraries take a lock with SET or SETNX. */
function matchesAcquireOf(key: string): (text: string) => boolean {
  let others = 0;
  return (text) => text.includes(key) && (/\r\nset(nx)?\r\n/i.test(text) || ++others > OTHERS_MAX);
}
