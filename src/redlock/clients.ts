/** The clients that programs give to redlock, as the nodes of a locker. */
// oxlint-disable-next-line no-restricted-imports -- Types only: redlock's declarations expose these classes.
import type { Cluster, Redis } from "ioredis";

import { ConfigError } from "../errors.ts";
import { foreignKind } from "../options/node-input.ts";
import type { LockerOptions } from "../options/options.ts";
import { isClusterClient } from "../redis/cluster-client.ts";
import type { RedisClient } from "../redis/connection.ts";

/** The part of an ioredis client that this facade uses. */
export type RedlockClient = RedisClient & {
  readonly status?: string;
  quit?(): Promise<unknown>;
  on?(event: string, listener: () => void): unknown;
};

/** A client that the facade gives back, typed as in redlock. */
export type Client = Redis | Cluster;

export function nodesOf(clients: readonly RedlockClient[], db: number | undefined): LockerOptions {
  if (clients.every(isMock)) return { mode: "memory" };
  if (clients.some(isClusterClient)) {
    if (clients.length === 1) return { mode: "cluster", nodes: clients };
    throw new ConfigError(
      "a Cluster client must be the only client: give one cluster, or several standalone servers",
    );
  }
  const nodes = db === undefined ? clients : clients.map((client) => inDatabase(client, db));
  return clients.length === 1
    ? { mode: "single", nodes }
    : { mode: "quorum", nodes, restartGuard: "first-use" };
}

/** The data of ioredis-mock lives in this process, like the locks of the memory mode. */
function isMock(client: RedlockClient): boolean {
  return foreignKind(client)?.kind === "an ioredis-mock client";
}

/** An object that belongs to no known client library, such as a stub in a unit test. redlock's constructor accepts it. */
export function isStub(client: RedlockClient): boolean {
  return typeof client.status !== "string" && foreignKind(client) === undefined;
}

/** The database in the client's options. */
export function databaseOf(client: RedlockClient | undefined): number {
  const options: { readonly db?: unknown } | undefined = client?.options;
  return Number(options?.db ?? 0);
}

/** The same client, but its duplicates select another database. */
function inDatabase(client: RedlockClient, db: number): RedlockClient {
  const duplicate = (override?: object): unknown => client.duplicate({ ...override, db });
  return Object.create(client, { duplicate: { value: duplicate } }) as RedlockClient;
}
