/**
 * The addresses and options of a cluster client of ioredis, as nodes. The client itself is never used or changed.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */
import type { RedisOptions } from "ioredis";

import type { ClusterInput, NodeInput, RedisClient, RedisClusterClient } from "../connection.ts";
import { madeFrom } from "../identity.ts";
import { clientClass, optionsIn } from "./ioredis-dialler.ts";

interface ClusterClientOptions {
  readonly redisOptions?: RedisOptions | undefined;
  readonly keyPrefix?: string | undefined;
  readonly natMap?: unknown;
}

export function isClusterClient(input: unknown): input is RedisClusterClient {
  return typeof input === "object" && input !== null && "isCluster" in input && input.isCluster === true;
}

export function seedsOf(inputs: readonly ClusterInput[]): readonly NodeInput[] {
  return inputs.flatMap((input) =>
    isClusterClient(input)
      ? startupNodes(input).map((node) => madeFrom([input], seedOf(input, node)))
      : [input],
  );
}

/** ioredis takes ports, URLs and options; its types hide the field, which every version has. */
function startupNodes(client: object): readonly unknown[] {
  const nodes: unknown = "startupNodes" in client ? client.startupNodes : [];
  return Array.isArray(nodes) ? nodes : [];
}

/** The options are read again for every connection, as those of any client. */
function seedOf(client: RedisClusterClient, node: unknown): RedisClient {
  const own = addressOf(node);
  const read = (): RedisOptions => {
    const { redisOptions, keyPrefix, natMap }: ClusterClientOptions = client.options;
    const prefix = keyPrefix === undefined ? {} : { keyPrefix };
    return { ...redisOptions, ...own, ...prefix, ...(natMap ? { natMap: natMap as never } : {}) };
  };
  return {
    get options() {
      return read();
    },
    duplicate: (override = {}) => new (clientClass())({ ...read(), ...override, replyMapping: "legacy" }),
  };
}

function addressOf(node: unknown): RedisOptions {
  if (typeof node === "number") return { host: "127.0.0.1", port: node };
  if (typeof node !== "string") return node as RedisOptions;
  const address = /^\d+$/.test(node) ? `127.0.0.1:${node}` : node;
  const url = address.includes("//") ? address : `redis://${address}`;
  const { host = "127.0.0.1", port = 6379, username, password, tls } = optionsIn(url);
  return { host, port, ...(username && { username }), ...(password && { password }), ...(tls && { tls }) };
}
