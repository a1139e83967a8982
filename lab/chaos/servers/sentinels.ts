/** Real Sentinels that monitor one primary and its replicas, and what an operator does to them. */
import { randomUUID } from "node:crypto";

import { quorumOf } from "../../sim/promised.ts";
import { waitFor } from "../machine/wait-for.ts";
import { type Proxy, startProxy } from "../network/proxy.ts";
import { startCluster, startNode } from "./cluster.ts";
import type { ClusterOptions, ServerNode } from "./server-node.ts";

const SENTINELS = 3;
/** A primary is replaced after this silence; Redis's default is 30 s. A shorter time lets a busy machine cause failovers. */
const DOWN_AFTER_MS = 1_500;
/** An election without a winner is repeated after twice this time. */
const FAILOVER_TIMEOUT_MS = 3_000;
const POLL_MS = 50;

/** The ACL user of Sentinels and replicas. A server that denies it every command is cut off from them, but not from its clients. */
export const PEER = "peer";

/** As ioredis takes them. */
export interface SentinelOptions {
  readonly name: string;
  readonly sentinels: { readonly host: string; readonly port: number }[];
  /** By a server's own address: the proxy through which the client reaches it. */
  readonly natMap?: Record<string, { readonly host: string; readonly port: number }>;
}

export interface SentinelPlan {
  /** How many Sentinels start; default 3. */
  readonly size?: number;
  /** Default 1,500. */
  readonly downAfterMs?: number;
  /** More lines for the config file of each. */
  readonly config?: readonly string[];
  /** Whether clients list only one address, which leads to a running Sentinel, as a Kubernetes Service does. */
  readonly hasService?: boolean;
}

type Address = Pick<ServerNode, "host" | "port">;

interface Monitoring {
  readonly name: string;
  readonly primary: Address;
  readonly quorum: number;
  readonly downAfterMs: number;
}

/** The options that make a server a Sentinel. `more`: further lines of its config file. */
export function sentinelOf(
  { name, primary, quorum, downAfterMs }: Monitoring,
  more: readonly string[],
): ClusterOptions {
  const config = [
    `sentinel monitor ${name} ${primary.host} ${primary.port} ${quorum}`,
    `sentinel down-after-milliseconds ${name} ${downAfterMs}`,
    `sentinel failover-timeout ${name} ${FAILOVER_TIMEOUT_MS}`,
    ...more,
  ];
  return { config, args: ["--sentinel"] };
}

export class Sentinels {
  readonly #name = `chaos-${randomUUID().slice(0, 8)}`;
  readonly #plan: SentinelPlan;
  readonly #stopping = new AbortController();
  #service: Proxy | undefined;
  #nodes: readonly ServerNode[] = [];

  constructor(plan: SentinelPlan) {
    this.#plan = plan;
  }

  get nodes(): readonly ServerNode[] {
    return this.#nodes;
  }

  get options(): SentinelOptions {
    const listed =
      this.#service === undefined ? this.nodes : [{ host: "127.0.0.1", port: this.#service.port }];
    return { name: this.#name, sentinels: listed.map(({ host, port }) => ({ host, port })) };
  }

  /** Resolves when every Sentinel knows the others and has heard from all replicas. */
  async start(primary: Address, replicas: number): Promise<void> {
    const { size = SENTINELS, hasService = false } = this.#plan;
    this.#nodes = (await startCluster(size, this.#optionsFor(primary))).nodes;
    if (hasService) this.#service = await startProxy(this.#oldestPort);
    await this.#acquainted(replicas);
  }

  /** The port of the primary that a majority names. */
  async primaryPort(): Promise<number | undefined> {
    const ports = await this.#namedPorts();
    return ports.find((port) => ports.filter((other) => other === port).length >= quorumOf(ports.length));
  }

  /** Orders `SENTINEL FAILOVER` until a majority names this port. The Sentinel chooses the replica, by its priority. */
  async failOverTo(port: number): Promise<void> {
    // Fails if no replica is fit yet, or the Sentinel has just been removed.
    const ask = (command: string) => this.nodes[0]?.cli("SENTINEL", command, this.#name).catch(() => {});
    const isDone = async (): Promise<boolean> => {
      if ((await this.primaryPort()) === port) return true;
      // An order that is sent during a failover may arrive after it, and fail over again. The failover may end between these two
      // checks, so their order matters.
      if (String(await ask("MASTER")).includes("failover_in_progress")) return false;
      if ((await this.#namedPorts()).includes(port)) return false;
      await ask("FAILOVER");
      return false;
    };
    await this.#until(isDone, `the Sentinels promote port ${port}`);
  }

  /** Starts one more Sentinel, and waits until all know each other. */
  async add(primary: Address): Promise<ServerNode> {
    const node = await startNode(this.#optionsFor(primary));
    this.#nodes = [...this.nodes, node];
    if (this.#stopping.signal.aborted) await node.dispose();
    await this.#acquainted();
    return node;
  }

  /** Kills a Sentinel for good. The others count it until they are reset. */
  async remove(node: ServerNode): Promise<void> {
    this.#nodes = this.nodes.filter((each) => each !== node);
    this.#service?.moveTo(this.#oldestPort);
    await node.dispose();
  }

  /** `SENTINEL RESET` on each in turn: it forgets the other Sentinels and the replicas, and finds the running ones again. */
  async reset(): Promise<void> {
    for (const node of this.nodes) {
      await node.cli("SENTINEL", "RESET", this.#name);
      await this.#acquainted();
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error("the Sentinels have stopped"));
    await this.#service?.close();
    await Promise.all(this.nodes.map((node) => node.dispose()));
  }

  get #oldestPort(): number {
    return this.nodes[0]?.port ?? 0;
  }

  #optionsFor(primary: Address): ClusterOptions {
    const { size = SENTINELS, downAfterMs = DOWN_AFTER_MS, config: more = [] } = this.#plan;
    const name = this.#name;
    const login = [`sentinel auth-user ${name} ${PEER}`, `sentinel auth-pass ${name} ${PEER}`];
    return sentinelOf({ name, primary, quorum: quorumOf(size), downAfterMs }, [...login, ...more]);
  }

  /** Waits until every Sentinel knows the running others, and at least this many replicas. */
  async #acquainted(replicas = 0): Promise<void> {
    const known = async (node: ServerNode, kind: string) =>
      ((await node.cli("SENTINEL", kind, this.#name)) as string[][]).map(fieldsIn);
    const knowsAll = async (node: ServerNode): Promise<boolean> => {
      const peers = (await known(node, "SENTINELS")).filter((peer) => peer.get("flags") === "sentinel");
      const ports = [node.port, ...peers.map((peer) => Number(peer.get("port")))];
      const linked = (await known(node, "REPLICAS")).filter(
        (each) => each.get("master-link-status") === "ok",
      );
      return this.nodes.every(({ port }) => ports.includes(port)) && linked.length >= replicas;
    };
    for (const node of this.nodes) await this.#until(() => knowsAll(node), "the Sentinels know each other");
  }

  /** Without a Sentinel that was removed before it replied. */
  async #namedPorts(): Promise<number[]> {
    const ask = async (node: ServerNode): Promise<number[]> => {
      try {
        return [Number(((await node.cli("SENTINEL", "GET-MASTER-ADDR-BY-NAME", this.#name)) as string[])[1])];
      } catch (error) {
        if (this.nodes.includes(node)) throw error;
        return [];
      }
    };
    return (await Promise.all(this.nodes.map(ask))).flat();
  }

  #until(isDone: () => Promise<boolean>, what: string): Promise<void> {
    return waitFor(isDone, { what, pollMs: POLL_MS, signal: this.#stopping.signal });
  }
}

/** Sentinel describes a server as a flat list of names and values. */
function fieldsIn(list: readonly string[]): Map<string, string | undefined> {
  return new Map(list.flatMap((name, index) => (index % 2 === 0 ? [[name, list[index + 1]] as const] : [])));
}
