/** The same client options for another server: a cluster names its servers, and its users give the address of one. */
import { callGuarded, warn } from "../callbacks.ts";
import { messageOf } from "../text.ts";
import { isAdapter, type NodeInput, type RedisClient, type RedisNodeOptions } from "./connection.ts";
import { isClient, optionsIn } from "./ioredis-dialler.ts";
import { escapedUrl } from "./redis-url.ts";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/**
 * The node at `address`, with everything else as in `input`; the option `natMap` of ioredis translates the address. An adapter without `at`
 * reaches its own server only.
 */
export function atAddress(input: NodeInput, named: Address): NodeInput {
  const address = translated(input, named);
  if (typeof input === "string") return urlAt(input, address);
  if (isAdapter(input)) return input.at?.(address.host, address.port) ?? input;
  if (isClient(input)) return clientAt(input, address);
  return optionsAt(input, address);
}

/** The path of a socket is no URL, and the URL of a socket has no place for a host. */
function urlAt(url: string, { host, port }: Address): NodeInput {
  if (!/^rediss?:/i.test(url)) return optionsAt(optionsIn(url), { host, port });
  const other = new URL(escapedUrl(url));
  other.hostname = host.includes(":") ? `[${host}]` : host;
  other.port = String(port);
  return other.href;
}

/**
 * The options are read again for every connection, as those of the client itself. `override` comes last: servers are also found from servers
 * that were found, and theirs is the address of the latter.
 */
function clientAt(client: RedisClient, address: Address): RedisClient {
  return {
    get options() {
      return optionsAt(client.options, address);
    },
    duplicate: (override = {}) => client.duplicate({ ...address, path: undefined, ...override }),
  };
}

function optionsAt(options: object, { host, port }: Address): RedisNodeOptions {
  const { path: _, ...others }: RedisNodeOptions = options;
  return { ...others, host, port };
}

function translated(input: NodeInput, address: Address): Address {
  if (typeof input === "string" || isAdapter(input)) return address;
  const { natMap }: { readonly natMap?: unknown } = isClient(input) ? input.options : input;
  return mapped(address, natMap, "natMap");
}

/** `map`: the option of a client that translates addresses, an object by address or a function. */
export function mapped(named: Address, map: unknown, option: string): Address {
  const name = `${named.host}:${named.port}`;
  // The address that the cluster names is as good as any: without one, the server could not be dialled at all.
  const hasFailed = (error: unknown): void =>
    warn(`the function ${option} given to holdfast failed: ${messageOf(error)}`, "HOLDFAST_ADDRESS");
  const found: unknown =
    typeof map === "function"
      ? callGuarded(() => map(name) as unknown, hasFailed)
      : (map as Record<string, unknown> | undefined)?.[name];
  return (found as Address | undefined) ?? named;
}
