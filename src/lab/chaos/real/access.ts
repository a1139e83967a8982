/** How one client reaches the servers: directly, through proxies of its own, through Sentinels, or through an address that moves. */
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
}

interface AccessTerms {
  readonly nodes: readonly GivenNode[];
  readonly replicaSet: ReplicaSet | undefined;
  readonly hasProxies: boolean;
  /** The address of a port, for servers other than Redis. */
  readonly address: ((port: number) => string) | undefined;
}

export async function openAccess({
  nodes: all,
  replicaSet,
  hasProxies,
  address,
}: AccessTerms): Promise<Access> {
  const moves = replicaSet !== undefined && replicaSet.sentinels === undefined;
  const nodes = moves ? all.slice(0, 1) : all;
  const proxies =
    hasProxies || moves ? await Promise.all(nodes.map(({ port, host }) => startProxy(port, host))) : [];
  if (moves) replicaSet.onMove.push(({ port, host }) => proxies[0]?.moveTo(port, host));
  const urls = nodes.map(({ url, port }, index) => {
    const proxy = proxies[index];
    if (address !== undefined) return address(proxy?.port ?? port);
    return proxy === undefined ? url : throughPort(url, proxy.port);
  });
  const direct = replicaSet?.sentinels?.options;
  const routes = proxies.map(
    ({ port }, index) =>
      [`${nodes[index]?.host}:${nodes[index]?.port}`, { host: "127.0.0.1", port }] as const,
  );
  const sentinel = direct && hasProxies ? { ...direct, natMap: Object.fromEntries(routes) } : direct;
  return { urls, servers: nodes.map(({ url }) => url), proxies, sentinel };
}
