/** Several real redis-servers for tests with a quorum: started together on free ports, and stopped together. */
import { freePort } from "../machine/ports.ts";
import { type ChaosNode, type ClusterOptions, ServerNode } from "./server-node.ts";

export type { ClusterOptions, ServerNode } from "./server-node.ts";

export interface Cluster<Node extends ChaosNode = ServerNode> extends AsyncDisposable {
  readonly nodes: readonly Node[];
  readonly urls: string[];
  stop(): Promise<void>;
}

const PORT_TRIES = 5;

export function startCluster(size: number, options: ClusterOptions = {}): Promise<Cluster> {
  return together(Array.from({ length: size }, () => startNode(options)));
}

/** Starts all servers, or none. */
export async function together<Node extends ChaosNode>(
  starting: readonly Promise<Node>[],
): Promise<Cluster<Node>> {
  const starts = await Promise.allSettled(starting);
  const nodes = starts.flatMap((start) => (start.status === "fulfilled" ? [start.value] : []));
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.dispose()));
  };
  const failed = starts.find((start) => start.status === "rejected");
  if (failed !== undefined) {
    await stop();
    throw failed.reason;
  }
  return { nodes, urls: nodes.map(({ url }) => url), stop, [Symbol.asyncDispose]: stop };
}

/** Retries if another process takes the port first. */
export async function startNode(options: ClusterOptions, busOffset = 0): Promise<ServerNode> {
  for (let tries = 1; ; tries++) {
    try {
      return await started(new ServerNode(await freePort(busOffset), options));
    } catch (error) {
      if (tries >= PORT_TRIES || !String(error).includes("in use")) throw error;
    }
  }
}

export async function started<Node extends ChaosNode>(node: Node): Promise<Node> {
  try {
    await node.start();
    return node;
  } catch (error) {
    await node.dispose();
    throw error;
  }
}
