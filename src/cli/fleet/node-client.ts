/** Direct connections for reading servers, separate from those of the locker. */
import { Redis, type RedisOptions } from "ioredis";

import { messageOf } from "../../text.ts";
import type { NodeInput } from "../../index.ts";
import { addressOf, type ServerOptions } from "../../redis/client-options.ts";
import { isClient, optionsIn } from "../../redis/ioredis-dialler.ts";
import { withServerName } from "../../redis/server-name.ts";
import { TlsSentinelConnector, usesTlsWithSentinels } from "./tls-sentinel-connector.ts";

/** A node that takes longer for one command counts as unreachable. */
export const TIMEOUT_MS = 2_000;

/** The client connects on demand, and does not reconnect unless `more` says so. */
export function clientOf(input: NodeInput, more: RedisOptions = {}): Redis {
  const profile = {
    lazyConnect: true,
    connectTimeout: TIMEOUT_MS,
    commandTimeout: TIMEOUT_MS,
    maxRetriesPerRequest: 0,
    retryStrategy: () => null,
    sentinelRetryStrategy: () => null,
    sentinelCommandTimeout: TIMEOUT_MS,
    disableClientInfo: true,
    // Callers add the prefix: the marker has none, and fence and queue keys have it inside their hash tag.
    keyPrefix: "",
    himportFieldsets: undefined,
    ...more,
  } satisfies RedisOptions;
  if (typeof input === "string") return clientOf(optionsIn(input), more);
  const given: RedisOptions = isClient(input) ? input.options : input;
  const ours = { ...profile, ...serverNaming(given) };
  return isClient(input) ? (input.duplicate(ours) as Redis) : new Redis({ ...input, ...ours } as object);
}

/** The options that send the TLS server name. */
function serverNaming(given: RedisOptions): ServerOptions {
  if (usesTlsWithSentinels(given)) return { Connector: TlsSentinelConnector };
  return given.sentinels ? {} : withServerName(given);
}

/** The node's address without credentials, or `sentinel:NAME`. */
export function nameOf({ options }: Redis): string {
  return addressOf({ ...options, db: 0 });
}

export function isTimeout(error: unknown): boolean {
  return messageOf(error) === "Command timed out";
}

/** An ioredis error as text, without the password of any URL that it quotes. */
export function reasonOf(error: unknown): string {
  if (isTimeout(error)) return `no answer within ${TIMEOUT_MS} ms`;
  return messageOf(error).replaceAll(/:\/\/[^@\s]*@/g, "://***@");
}
