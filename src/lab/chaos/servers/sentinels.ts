/** Three real Sentinels that monitor one primary and its replicas. */
import { randomUUID } from "node:crypto";

import { quorumOf } from "../../../node/quorum.ts";
import { waitFor } from "../machine/wait-for.ts";
import { type Cluster, startCluster } from "./cluster.ts";
import type { ServerNode } from "./server-node.ts";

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

export class Sentinels {
  readonly #name: string;
  readonly #group: Cluster;

  constructor(name: string, group: Cluster) {
    this.#name = name;
    this.#group = group;
  }

  get nodes(): readonly ServerNode[] {
    return this.#group.nodes;
  }

  get options(): SentinelOptions {
    return { name: this.#name, sentinels: this.nodes.map(({ host, port }) => ({ host, port })) };
  }

  /** The port of the primary that a majority names. */
  async primaryPort(): Promise<number | undefined> {
    const ports = await this.#namedPorts();
    return ports.find((port) => ports.filter((other) => other === port).length >= quorumOf(SENTINELS));
  }

  /** Orders `SENTINEL FAILOVER` until a majority names this port. The Sentinel chooses the replica, by its priority. */
  async failOverTo(port: number, signal: AbortSignal): Promise<void> {
    const isDone = async (): Promise<boolean> => {
      if ((await this.primaryPort()) === port) return true;
      if ((await this.#namedPorts()).includes(port)) return false;
      // Refused while a failover is in progress, or no replica is fit.
      await this.nodes[0]?.cli("SENTINEL", "FAILOVER", this.#name).catch(() => {});
      return false;
    };
    await waitFor(isDone, { what: `the Sentinels promote port ${port}`, pollMs: POLL_MS, signal });
  }

  /** Waits until every Sentinel knows the others and has heard from all replicas. */
  async acquainted(replicas: number): Promise<void> {
    const count = async (node: ServerNode, kind: string, mark: string) =>
      ((await node.cli("SENTINEL", kind, this.#name)) as string[][]).filter((fields) => fields.includes(mark))
        .length;
    const knowsAll = async (node: ServerNode) =>
      (await count(node, "SENTINELS", "sentinel")) === SENTINELS - 1 &&
      (await count(node, "REPLICAS", "ok")) === replicas;
    for (const node of this.nodes)
      await waitFor(() => knowsAll(node), { what: "the Sentinels know each other", pollMs: POLL_MS });
  }

  stop(): Promise<void> {
    return this.#group.stop();
  }

  #namedPorts(): Promise<number[]> {
    const ask = async (node: ServerNode) =>
      Number(((await node.cli("SENTINEL", "GET-MASTER-ADDR-BY-NAME", this.#name)) as string[])[1]);
    return Promise.all(this.nodes.map(ask));
  }
}

export async function startSentinels({ host, port }: ServerNode): Promise<Sentinels> {
  const name = `chaos-${randomUUID().slice(0, 8)}`;
  const config = [
    `sentinel monitor ${name} ${host} ${port} ${quorumOf(SENTINELS)}`,
    `sentinel auth-user ${name} ${PEER}`,
    `sentinel auth-pass ${name} ${PEER}`,
    `sentinel down-after-milliseconds ${name} ${DOWN_AFTER_MS}`,
    `sentinel failover-timeout ${name} ${FAILOVER_TIMEOUT_MS}`,
  ];
  return new Sentinels(name, await startCluster(SENTINELS, { config, args: ["--sentinel"] }));
}
