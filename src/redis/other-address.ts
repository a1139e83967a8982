/** Derives the input for a server that a cluster names from the input that the user gave. */
import { callGuarded, warn } from "../callbacks.ts";
import { messageOf } from "../text.ts";
import { isAdapter, type NodeInput, type RedisClient, type RedisNodeOptions } from "./connection.ts";
import { madeFrom } from "./identity.ts";
import { isClient, optionsIn } from "./ioredis-dialler.ts";
import { escapedUrl } from "./redis-url.ts";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Applies ioredis's `natMap`. An adapter without `at` reaches only its own server. */
export function atAddress(input: NodeInput, named: Address): NodeInput {
  const address = translated(input, named);
  if (typeof input === "string") return urlAt(input, address);
  if (isAdapter(input)) return madeFrom([input], input.at?.(address.host, address.port) ?? input);
  return isClient(input) ? madeFrom([input], clientAt(input, address)) : optionsAt(input, address);
}

/** A socket path has no place for a host. */
function urlAt(url: string, { host, port }: Address): NodeInput {
  if (!/^rediss?:/i.test(url)) return optionsAt(optionsIn(url), { host, port });
  const other = new URL(escapedUrl(url));
  other.hostname = host.includes(":") ? `[${host}]` : host;
  other.port = String(port);
  return other.href;
}

/** `override` wins: it has the address found last. */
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
  // If the function fails, the untranslated address is dialled.
  const hasFailed = (error: unknown): void =>
    warn(`the function ${option} given to holdfast failed: ${messageOf(error)}`, "HOLDFAST_ADDRESS");
  const found: unknown =
    typeof map === "function"
      ? callGuarded(() => map(name) as unknown, hasFailed)
      : (map as Record<string, unknown> | undefined)?.[name];
  return (found as Address | undefined) ?? named;
}
