/** How one client reaches the servers: directly, through proxies of its own, through Sentinels, or through an address that moves. */
import type { Routes } from "../client/reroute.ts";
import { type Proxy, startProxy } from "../network/proxy.ts";
import { type GivenNode, throughPort } from "../servers/given.ts";
import type { ReplicaSet } from "../servers/replica-set.ts";
import type { SentinelOptions } from "../servers/sentinels.ts";

export interface Access {
  /** The addresses that the client dials. */
  readonly urls: readonly string[];
  /** The same servers, bypassing the proxies. */
  readonly servers: readonly string[];
  /** One per address, if the scenario can break the network or the address can move. */
  readonly proxies: readonly Proxy[];
  /** Defined if the client must ask Sentinels which of the servers is the primary. */
  readonly sentinel?: SentinelOptions | undefined;
  /** Defined if the client learns the servers' own addresses, and must still use the proxies. */
  readonly routes?: Routes | undefined;
}

interface AccessTerms {
  readonly nodes: readonly GivenNode[];
  readonly replicaSet: ReplicaSet | undefined;
  readonly isRedisCluster: boolean;
  readonly hasProxies: boolean;
}

export async function openAccess({
  nodes: all,
  replicaSet,
  isRedisCluster,
  hasProxies,
}: AccessTerms): Promise<Access> {
  const moves = replicaSet !== undefined && replicaSet.sentinels === undefined;
  const nodes = moves ? all.slice(0, 1) : all;
  const proxies =
    hasProxies || moves ? await Promise.all(nodes.map(({ port, host }) => startProxy(port, host))) : [];
  if (moves) replicaSet.onMove.push(({ port, host }) => proxies[0]?.moveTo(port, host));
  const urls = nodes.map(({ url }, index) => {
    const proxy = proxies[index];
    return proxy === undefined || isRedisCluster ? url : throughPort(url, proxy.port);
  });
  const direct = replicaSet?.sentinels?.options;
  const access = { urls, servers: nodes.map(({ url }) => url), proxies, sentinel: direct };
  const announcesAddresses = isRedisCluster || direct !== undefined;
  if (!hasProxies || !announcesAddresses) return access;
  const pairs = proxies.map(({ port }, index) => ({ node: nodes[index], port }));
  const natMap = Object.fromEntries(
    pairs.map(({ node, port }) => [`${node?.host}:${node?.port}`, { host: "127.0.0.1", port }]),
  );
  const routes = Object.fromEntries(pairs.map(({ node, port }) => [String(node?.port), port]));
  return { ...access, sentinel: direct && { ...direct, natMap }, routes };
}
