/** User-supplied servers, such as staging nodes. They are only read; faults affect only the network path to them. */
import { Redis } from "ioredis";

import { escapedUrl } from "../../../redis/redis-url.ts";

export interface GivenNode {
  readonly url: string;
  readonly host: string;
  readonly port: number;
  cli(command: string, ...args: (string | number)[]): Promise<unknown>;
}

const DEFAULT_PORT = 6379;

/** `rediss:` cannot go through a proxy: the certificate is the server's. */
export function givenNode(text: string): GivenNode {
  const url = escapedUrl(text);
  const { protocol, hostname, port } = parsed(url);
  if (protocol !== "redis:")
    throw new RangeError(`nodes must be redis:// URLs, got ${protocol}//${hostname}`);
  return {
    url,
    host: hostname.replace(/^\[|\]$/g, ""),
    port: port === "" ? DEFAULT_PORT : Number(port),
    cli: async (command, ...args) => {
      const redis = new Redis(url, {
        lazyConnect: true,
        retryStrategy: null,
        maxRetriesPerRequest: 0,
        protocol: 2,
      });
      redis.on("error", () => {});
      try {
        await redis.connect();
        return await redis.call(command, ...args);
      } finally {
        redis.disconnect();
      }
    },
  };
}

/** The same node behind a proxy on this machine: its credentials and database stay. */
export function throughPort(url: string, port: number): string {
  const other = new URL(url);
  other.hostname = "127.0.0.1";
  other.port = String(port);
  return other.href;
}

function parsed(url: string): URL {
  try {
    return new URL(url);
  } catch {
    // Without the value, which may carry a password.
    throw new RangeError("nodes must be redis:// URLs, got something else");
  }
}
