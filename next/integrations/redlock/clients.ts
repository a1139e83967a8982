/** The clients that programs give to redlock, as the nodes of a locker. */
// oxlint-disable-next-line no-restricted-imports -- Types only: redlock's declarations expose these classes.
import type { Cluster, Redis } from "ioredis";

import { ConfigError } from "../../errors.ts";
import { foreignKind } from "../../options/node-input.ts";
import type { LockerOptions } from "../../options/options.ts";
import { addressOf, type ServerOptions, tlsOptionsIn } from "../../redis/ioredis/client-options.ts";
import { isClusterClient } from "../../redis/ioredis/cluster-client.ts";
import type { NodeInput, RedisClient } from "../../redis/connection.ts";
import { ioredisOptionsOf, ioredisStatusOf, isOldNodeRedis, selectedBy } from "./old-node-redis.ts";

/** The part of an ioredis client that this facade uses. */
export type RedlockClient = RedisClient & {
  readonly status?: string;
  quit?(): Promise<unknown>;
  on?(event: string, listener: () => void): unknown;
};

/** A client as redlock 4 declares it, such as one of node-redis 3. */
export interface ClientOf4 {
  /** Runs a script. */
  eval(...args: never[]): unknown;
}

/** A client that the facade gives back, typed as in redlock. */
export type Client = Redis | Cluster;

/** `clients` must be the result of `votersAmong`. `db` overrides the database of each. */
export function nodesOf(clients: readonly RedlockClient[], db: number | undefined): LockerOptions {
  if (clients.every(isMock)) return { mode: "memory" };
  if (clients.some(isClusterClient)) {
    if (clients.length === 1) return { mode: "cluster", nodes: clients };
    throw new ConfigError(
      "a Cluster client must be the only client: give one cluster, or several standalone servers",
    );
  }
  const nodes = clients.map((client) => nodeOf(client, db));
  // Their `end` emits no event, so nothing would close the locker.
  const unref = clients.some(isOldNodeRedis);
  return { mode: clients.length === 1 ? "single" : "quorum", nodes, unref };
}

function nodeOf(client: RedlockClient, db: number | undefined): NodeInput {
  const used = db ?? databaseOf(client);
  if (isOldNodeRedis(client)) return ioredisOptionsOf(client, used);
  return used === configuredDatabaseOf(client) ? client : inDatabase(client, used);
}

/** Drops each client that leads to the same keys as an earlier one: in redlock, only one of them can get a vote. */
export function votersAmong(clients: readonly RedlockClient[], db: number | undefined): RedlockClient[] {
  const keyspaces = clients.map((client) => {
    const server = serverOf(client);
    if (server === undefined) return client;
    // A proxy may choose the server by the login or the TLS name.
    const { username, password, tls, keyPrefix } = serverOptionsOf(client);
    const tlsName = tlsOptionsIn(tls)?.servername;
    return JSON.stringify([server, db ?? databaseOf(client), keyPrefix, username, password, tlsName]);
  });
  return clients.filter((_, index) => keyspaces.findIndex((each) => each === keyspaces[index]) === index);
}

/** By address, so a server with two names counts twice. */
export function serverCountOf(clients: readonly RedlockClient[]): number {
  return new Set(clients.map((client) => serverOf(client) ?? client)).size;
}

/** The address without the database; undefined if the client's options don't determine the server. */
function serverOf(client: RedlockClient): string | undefined {
  if (isStub(client) || isMock(client) || isClusterClient(client)) return undefined;
  const options = serverOptionsOf(client);
  return options.sentinels || options.Connector ? undefined : addressOf({ ...options, db: 0 });
}

function serverOptionsOf(client: RedlockClient): ServerOptions {
  if (!isOldNodeRedis(client)) return { ...client.options };
  return { ...ioredisOptionsOf(client, 0), username: client.auth_user, password: client.auth_pass };
}

/** The data of ioredis-mock lives in this process, like the locks of the memory mode. */
export function isMock(client: RedlockClient): boolean {
  return foreignKind(client)?.kind === "an ioredis-mock client";
}

/** An object that belongs to no known client library, such as a stub in a unit test. redlock's constructor accepts it. */
export function isStub(client: RedlockClient): boolean {
  return typeof client.status !== "string" && foreignKind(client) === undefined;
}

export function statusOf(client: RedlockClient): string | undefined {
  return isOldNodeRedis(client) ? ioredisStatusOf(client) : client.status;
}

/** The database of a command that the client got now, which `select()` may have changed. */
export function databaseOf(client: RedlockClient): number {
  // While ioredis reconnects, `condition` is back at its options.
  const { prevCondition, condition } = client as Record<string, { select?: unknown } | undefined> &
    RedlockClient;
  const selected = isOldNodeRedis(client) ? selectedBy(client) : (prevCondition ?? condition)?.select;
  return Number(selected ?? configuredDatabaseOf(client));
}

function configuredDatabaseOf({ options }: RedlockClient): number {
  return Number((options as { readonly db?: unknown } | undefined)?.db ?? 0);
}

/** The same client, but its duplicates select another database. */
function inDatabase(client: RedlockClient, db: number): RedlockClient {
  const duplicate = (override?: object): unknown => client.duplicate({ ...override, db });
  const options = { get: () => ({ ...client.options, db }) };
  return Object.create(client, { duplicate: { value: duplicate }, options }) as RedlockClient;
}
