/** A local Redis Cluster with replicas, supporting slot migration and manual failover. */
import { waitFor, waitForValue } from "../machine/wait-for.ts";
import { startNode, together } from "./cluster.ts";
import type { ChaosNode, ClusterOptions, ServerNode } from "./server-node.ts";

const SLOTS = 16_384;
/** A master is replaced after this silence; Redis's default is 15 s. */
const NODE_TIMEOUT_MS = 1_000;
/** Redis silently abandons a manual failover after 5 s. */
const FAILOVER_GIVEN_UP_MS = 6_000;

export interface RedisClusterOptions extends ClusterOptions {
  /** Default 3, the minimum for an election. */
  readonly masters?: number;
  /** For each master; default 1. */
  readonly replicas?: number;
}

export class RedisCluster implements AsyncDisposable {
  /** The masters that the cluster began with, then their replicas in the same order. */
  readonly nodes: readonly ServerNode[];
  readonly stop: () => Promise<void>;

  constructor(nodes: readonly ServerNode[], stop: () => Promise<void>) {
    this.nodes = nodes;
    this.stop = stop;
  }

  get urls(): string[] {
    return this.nodes.map(({ url }) => url);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** The slot's current master; undefined while no live server owns it. */
  async ownerOf(slot: number): Promise<ServerNode | undefined> {
    return (await this.#repliesTo("CLUSTER", "NODES")).find(({ reply }) => claims(reply, slot))?.node;
  }

  /** Asks every running server. A failure counts as an empty reply. */
  #repliesTo(command: string, argument: string): Promise<{ node: ServerNode; reply: string }[]> {
    const ask = (node: ServerNode) => node.cli(command, argument).then(String, () => "");
    const up = this.nodes.filter(({ state }) => state === "up");
    return Promise.all(up.map(async (node) => ({ node, reply: await ask(node) })));
  }

  /** The master that the node follows, or the node itself if it is a master. */
  async masterOf(node: ChaosNode): Promise<ChaosNode> {
    const port = /master_port:(\d+)/.exec(String(await node.cli("INFO", "replication")))?.[1];
    return this.nodes.find((each) => String(each.port) === port) ?? node;
  }

  /** A replica that has its master's data. */
  async replicaOf(master: ServerNode): Promise<ServerNode> {
    const follows = new RegExp(`master_port:${master.port}\r[^]*master_link_status:up`);
    const find = async () =>
      (await this.#repliesTo("INFO", "replication")).find(({ reply }) => follows.test(reply))?.node;
    return waitForValue(find, { what: `port ${master.port} has a replica` });
  }

  /** Waits until this replica has been elected. */
  untilMaster(node: ChaosNode, signal: AbortSignal): Promise<void> {
    const isMaster = async () => (await this.masterOf(node)) === node;
    return waitFor(isMaster, { what: `port ${node.port} is elected`, pollMs: 50, signal });
  }

  /** Waits until every live server reports all slots as served. */
  async healthy(): Promise<void> {
    const isHealthy = async () =>
      (await this.#repliesTo("CLUSTER", "INFO")).every(({ reply }) => reply.includes("cluster_state:ok"));
    await waitFor(isHealthy, { what: "the cluster serves all slots" });
  }

  /** Moves one slot with its keys to another master, in the steps of `redis-cli --cluster reshard`. `halfway` runs while the keys are on their way. */
  async moveSlot(slot: number, to: ChaosNode, halfway: () => Promise<void> = async () => {}): Promise<void> {
    const from = await this.ownerOf(slot);
    if (from === undefined || from === to) throw new Error(`slot ${slot} cannot be moved to port ${to.port}`);
    const [source, target] = await Promise.all(
      [from, to].map((node) => node.cli("CLUSTER", "MYID").then(String)),
    );
    await to.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", source ?? "");
    await from.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", target ?? "");
    for (let isHalfway = false; ;) {
      const [key] = (await from.cli("CLUSTER", "GETKEYSINSLOT", slot, 1)) as string[];
      if (key === undefined) break;
      await from.cli("MIGRATE", to.host, to.port, key, 0, 5_000);
      if (!isHalfway) await halfway();
      isHalfway = true;
    }
    for (const node of [to, from]) await node.cli("CLUSTER", "SETSLOT", slot, "NODE", target ?? "");
  }

  /** A coordinated failover, which loses no data. */
  async failOverTo(replica: ChaosNode): Promise<void> {
    let askedAt = -Infinity;
    const isPromoted = async (): Promise<boolean> => {
      if (String(await replica.cli("INFO", "replication")).includes("role:master")) return true;
      if (performance.now() < askedAt + FAILOVER_GIVEN_UP_MS) return false;
      askedAt = performance.now();
      // A refusal may mean that the replica has just been promoted.
      await replica.cli("CLUSTER", "FAILOVER").catch(() => undefined);
      return false;
    };
    await waitFor(isPromoted, { what: `port ${replica.port} is promoted` });
  }
}

/** Reads a reply to CLUSTER NODES. Migrating slots are in brackets, and never match. */
function claims(reply: string, slot: number): boolean {
  const own = reply.split("\n").find((line) => line.includes("myself,master")) ?? "";
  const ranges = own.trim().split(" ").slice(8);
  return ranges.some((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return first <= slot && slot <= last;
  });
}

export async function startRedisCluster(options: RedisClusterOptions = {}): Promise<RedisCluster> {
  const { masters = 3, replicas = 1, args = [] } = options;
  const start = () => startNode({ ...options, args: [...MEMBER, ...args] }, BUS_ABOVE);
  const servers = await together(Array.from({ length: masters * (1 + replicas) }, start));
  const { nodes } = servers;
  const stop = () => servers.stop();
  const cluster = new RedisCluster(nodes, stop);
  try {
    await join(nodes.slice(0, masters), nodes.slice(masters));
    await cluster.healthy();
    return cluster;
  } catch (error) {
    await stop();
    throw error;
  }
}

const MEMBER = [
  ["--cluster-enabled", "yes"],
  ["--cluster-node-timeout", String(NODE_TIMEOUT_MS)],
  // Lets stale replicas be promoted: the tests are about that data loss.
  ["--cluster-replica-validity-factor", "0"],
  ["--repl-diskless-sync-delay", "0"],
].flat();

/** The offset of the cluster bus port, which is fixed in Redis 6.2. */
const BUS_ABOVE = 10_000;

async function join(masters: readonly ServerNode[], replicas: readonly ServerNode[]): Promise<void> {
  const [first] = masters;
  if (first === undefined) throw new RangeError("a cluster needs a master");
  const size = Math.ceil(SLOTS / masters.length);
  await Promise.all(
    masters.map(async (node, index) => {
      const own = Array.from({ length: SLOTS }, (_, slot) => slot).slice(index * size, (index + 1) * size);
      await node.cli("CLUSTER", "SET-CONFIG-EPOCH", index + 1);
      await node.cli("CLUSTER", "ADDSLOTS", ...own);
    }),
  );
  for (const node of [...masters, ...replicas].slice(1))
    await node.cli("CLUSTER", "MEET", first.host, first.port);
  const ids = await Promise.all(masters.map((node) => node.cli("CLUSTER", "MYID").then(String)));
  for (const [index, node] of replicas.entries()) {
    const master = ids[index % ids.length] ?? "";
    const follows = () => node.cli("CLUSTER", "REPLICATE", master).then(Boolean, () => false);
    await waitFor(follows, { what: `port ${node.port} knows its master` });
  }
  for (const node of replicas) {
    const isSynced = async () => /master_link_status:up/.test(String(await node.cli("INFO", "replication")));
    await waitFor(isSynced, { what: `port ${node.port} has its master's data` });
  }
}
