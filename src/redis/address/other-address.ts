/**
 * Derives the input for a server that a cluster names from the input that the user gave.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */
import { type Address, mapped } from "./address-map.ts";
import { isAdapter, type NodeInput, type RedisClient, type RedisNodeOptions } from "../connection.ts";
import { madeFrom } from "../identity.ts";
import { isClient, optionsIn } from "../ioredis/ioredis-dialler.ts";
import { escapedUrl } from "./redis-url.ts";
import { foundThrough, nameIn } from "./server-name.ts";

/** Applies ioredis's `natMap`. An adapter without `at` reaches only its own server. */
export function atAddress(input: NodeInput, named: Address): NodeInput {
  const address = translated(input, named);
  if (typeof input === "string") return urlAt(input, address);
  if (isAdapter(input)) return madeFrom([input], input.at?.(address.host, address.port) ?? input);
  return isClient(input) ? madeFrom([input], clientAt(input, address)) : optionsAt(input, address);
}

/** A socket path has no place for a host, and a URL none for the name through which an IP address was found. */
function urlAt(url: string, { host, port }: Address): NodeInput {
  const escaped = escapedUrl(url);
  const isUrlEnough =
    escaped.startsWith("redis:") || (escaped.startsWith("rediss:") && nameIn(host) !== undefined);
  if (!isUrlEnough) return optionsAt(optionsIn(url), { host, port });
  const other = new URL(escaped);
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
  const tls = foundThrough(others.tls, others.host);
  return { ...others, host, port, ...(tls && { tls }) };
}

function translated(input: NodeInput, address: Address): Address {
  if (typeof input === "string" || isAdapter(input)) return address;
  const { natMap }: { readonly natMap?: unknown } = isClient(input) ? input.options : input;
  return mapped(address, natMap, "natMap");
}
