/** Clients of node-redis 3, which redlock 4 accepts. holdfast reaches their servers through ioredis. */
import type { RedisNodeOptions } from "../../redis/connection.ts";

export interface OldNodeRedis {
  readonly connection_options: { readonly host?: string; readonly port?: number; readonly path?: string };
  readonly options: { readonly db?: number | string; readonly prefix?: string; readonly tls?: object };
  readonly auth_user?: string;
  readonly auth_pass?: string;
  readonly selected_db?: number | string;
  readonly command_queue?: CommandQueue;
  readonly offline_queue?: CommandQueue;
  readonly ready: boolean;
  readonly closing: boolean;
}

interface CommandQueue {
  toArray(): readonly { readonly command: string; readonly args: readonly unknown[] }[];
}

/** `selected_db` changes only with the reply, and a lock that is asked for now comes after a `select` that is still queued. */
export function selectedBy({ selected_db, command_queue, offline_queue }: OldNodeRedis): unknown {
  const queued = [command_queue, offline_queue].flatMap((queue) => queue?.toArray() ?? []);
  return queued.findLast(({ command }) => command === "select")?.args[0] ?? selected_db;
}

export function isOldNodeRedis(client: object): client is OldNodeRedis {
  return typeof client === "object" && "connection_options" in client;
}

export function ioredisOptionsOf(client: OldNodeRedis, db: number): RedisNodeOptions {
  const { host, port, path } = client.connection_options;
  const { prefix, tls } = client.options;
  const options = { host, port, path, tls, db, keyPrefix: prefix };
  return {
    ...Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)),
    // `auth` may change them.
    credentials: () => ({ username: client.auth_user || undefined, password: client.auth_pass || undefined }),
  };
}

/** In the words of ioredis. */
export function ioredisStatusOf({ closing, ready }: OldNodeRedis): string {
  if (closing) return "end";
  return ready ? "ready" : "connecting";
}
