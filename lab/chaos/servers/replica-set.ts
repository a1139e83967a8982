/** A primary with replicas. Sentinels name the primary, or an address leads to it, as with a provider's host name. */
import { waitFor, waitForValue } from "../machine/wait-for.ts";
import { startNode } from "./cluster.ts";
import { PEER, type SentinelPlan, Sentinels } from "./sentinels.ts";
import type { ChaosNode, ClusterOptions, ServerNode, Servers } from "./server-node.ts";

const POLL_MS = 50;

export class ReplicaSet implements Servers {
  /** The first primary, then its replicas. */
  readonly nodes: ServerNode[] = [];
  /** Undefined behind an address. */
  sentinels: Sentinels | undefined;
  /** Called when the address moves. */
  readonly onMove: ((to: ChaosNode) => void)[] = [];
  readonly #stopping = new AbortController();
  #addressed: ChaosNode | undefined;

  /** The server that a majority of the Sentinels names, or that the address leads to. */
  async primary(): Promise<ChaosNode> {
    const find = async () => {
      if (this.sentinels === undefined) return this.#addressed ?? this.nodes[0];
      const port = await this.sentinels.primaryPort();
      return this.nodes.find((node) => node.port === port);
    };
    return waitForValue(find, this.#patience("the Sentinels agree on a primary"));
  }

  untilPrimary(node: ChaosNode): Promise<void> {
    const patience = this.#patience(`port ${node.port} becomes the primary`);
    return waitFor(async () => (await this.primary()) === node, patience);
  }

  /** The old primary is not told: it keeps its connections and accepts writes, until it rejoins or a Sentinel demotes it. */
  async failOverTo(node: ChaosNode): Promise<void> {
    if (this.sentinels !== undefined) return this.sentinels.failOverTo(node.port);
    const old = await this.primary();
    await node.cli("REPLICAOF", "NO", "ONE");
    await node.cli("CONFIG", "REWRITE");
    this.#addressed = node;
    for (const move of this.onMove) move(node);
    const others = this.nodes.filter((each) => each !== node && each !== old && each.state === "up");
    await Promise.all(others.map((each) => follow(each, node)));
  }

  /** Makes the server a replica of the present primary, and waits until it has the data. */
  async rejoin(node: ChaosNode): Promise<void> {
    const primary = await this.primary();
    if (primary === node) return;
    await follow(node, primary);
    await this.synced(node);
  }

  /** Cuts the server off from Sentinels and replicas, or reconnects it. Its clients notice nothing. */
  async isolate(node: ChaosNode, isOn: boolean): Promise<void> {
    await node.cli("ACL", "SETUSER", PEER, isOn ? "-@all" : "+@all");
    await node.cli("CLIENT", "KILL", "USER", PEER);
  }

  synced(replica: ChaosNode): Promise<void> {
    const isSynced = async () => (await replicationOf(replica)).includes("master_link_status:up");
    return waitFor(isSynced, this.#patience(`port ${replica.port} has the data of its primary`));
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error("the servers have stopped"));
    await Promise.all([this.sentinels?.stop(), ...this.nodes.map((node) => node.dispose())]);
  }

  #patience(what: string) {
    return { what, pollMs: POLL_MS, signal: this.#stopping.signal };
  }
}

/** Empty if the connection ends, as it does when a Sentinel changes the server's role. */
export function replicationOf(node: ChaosNode): Promise<string> {
  return node.cli("INFO", "replication").then(String, () => "");
}

async function follow(node: ChaosNode, { host, port }: ChaosNode): Promise<void> {
  await node.cli("REPLICAOF", host, port);
  await node.cli("CONFIG", "REWRITE");
}

export async function startReplicaSet(
  size: number,
  options: ClusterOptions,
  hasSentinels: boolean,
  sentinelPlan: SentinelPlan = {},
): Promise<ReplicaSet> {
  const set = new ReplicaSet();
  const add = async (...more: string[]): Promise<ServerNode> => {
    // Sentinels prefer the lower number, and assume 100 for a former primary: the first failover leads to node 2, the next one back.
    const priority = `replica-priority ${50 * (set.nodes.length + 1)}`;
    const node = await startNode({
      ...options,
      config: [...MEMBER, ...(options.config ?? []), priority, ...more],
    });
    set.nodes.push(node);
    return node;
  };
  try {
    const primary = await add();
    while (set.nodes.length < size) await add(`replicaof ${primary.host} ${primary.port}`);
    await Promise.all(set.nodes.slice(1).map((replica) => set.synced(replica)));
    if (hasSentinels) set.sentinels = new Sentinels(sentinelPlan);
    await set.sentinels?.start(primary, size - 1);
    return set;
  } catch (error) {
    await set.stop();
    throw error;
  }
}

const MEMBER = [
  `user ${PEER} on >${PEER} ~* &* +@all`,
  `masteruser ${PEER}`,
  `masterauth ${PEER}`,
  "repl-diskless-sync-delay 0",
];
