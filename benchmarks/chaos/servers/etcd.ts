/** Starts etcd, and reads each member's local state without a quorum. */
import { existsSync } from "node:fs";

import { freePort } from "../../../src/lab/chaos/machine/ports.ts";
import type { GivenNode } from "../../../src/lab/chaos/servers/given.ts";
import type { Servers } from "../../../src/lab/chaos/servers/server-node.ts";
import { INSTALLED } from "../places.ts";
import {
  ANSWER_MS,
  answersOf,
  type Inspector,
  type ServerKind,
} from "../../../src/lab/chaos/compare/server-kind.ts";
import { startMembers } from "./member.ts";

const DEBIANS = `${INSTALLED}etcd/usr/bin/etcd`;
const address = (port: number): string => `http://127.0.0.1:${port}`;

export const ETCD: ServerKind = {
  start: startCluster,
  address,
  inspect: (nodes, key) => new EtcdInspector(nodes, key),
};

async function startCluster(size: number): Promise<Servers> {
  const ports = await Promise.all(Array.from({ length: size }, () => Promise.all([freePort(), freePort()])));
  const members = ports.map(([port, peer], index) => ({
    name: `m${index}`,
    port,
    urls: [address(port), address(peer)] as const,
  }));
  const all = members.map(({ name, urls }) => `${name}=${urls[1]}`).join();
  return startMembers(
    members.map(({ name, port, urls }) => ({
      system: "etcd",
      port,
      needsItsData:
        "an etcd member without its data must be removed from the cluster, and added as a new one",
      prepare: (folder) => commandOf(name, folder, all, urls),
    })),
    isHealthy,
  );
}

/** All settings but names and addresses are etcd's defaults. */
function commandOf(
  name: string,
  folder: string,
  all: string,
  [clients, peers]: readonly [string, string],
): readonly string[] {
  const options = {
    name,
    "data-dir": folder,
    "initial-cluster": all,
    "listen-client-urls": clients,
    "advertise-client-urls": clients,
    "listen-peer-urls": peers,
    "initial-advertise-peer-urls": peers,
  };
  const program = existsSync(DEBIANS) ? DEBIANS : "etcd";
  return [program, ...Object.entries(options).flatMap(([option, value]) => [`--${option}`, value])];
}

async function isHealthy({ port }: GivenNode): Promise<boolean> {
  const answer = await fetch(`${address(port)}/health`).catch(() => undefined);
  return answer?.ok === true;
}

class EtcdInspector implements Inspector {
  readonly #nodes: readonly GivenNode[];
  readonly #question: string;
  #looks = 0;

  constructor(nodes: readonly GivenNode[], key: string) {
    this.#nodes = nodes;
    this.#question = JSON.stringify({
      // Every candidate has a key with this prefix; "0" is the character after "/". The oldest key has the lock.
      key: btoa(`${key}/`),
      range_end: btoa(`${key}0`),
      sort_order: "ASCEND",
      sort_target: "CREATE",
      limit: 1,
      serializable: true,
    });
  }

  holders(): Promise<string[]> {
    this.#looks += this.#nodes.length;
    return answersOf(this.#nodes.map((node) => this.#oldestAt(node)));
  }

  /** Counts messages, since one stream can carry many. */
  async requests(): Promise<number> {
    const pages = await Promise.all(
      this.#nodes.map(async ({ port }) => (await fetch(`${address(port)}/metrics`)).text()),
    );
    const counts = pages.flatMap((page) => [
      ...page.matchAll(/^grpc_server_msg_received_total\{.*\} (\S+)$/gm),
    ]);
    return counts.reduce((sum, [, count]) => sum + Number(count), 0) - this.#looks;
  }

  close(): void {}

  async #oldestAt({ port }: GivenNode): Promise<string | undefined> {
    const answer = await fetch(`${address(port)}/v3/kv/range`, {
      method: "POST",
      body: this.#question,
      // Otherwise requests to a hung server would pile up.
      signal: AbortSignal.timeout(ANSWER_MS),
    });
    const { kvs = [] } = (await answer.json()) as { kvs?: readonly { readonly key: string }[] };
    return kvs[0]?.key;
  }
}
