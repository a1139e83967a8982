/** User-supplied servers, such as staging nodes. They are only read; faults affect only the network path to them. */
import { Redis } from "ioredis";

import { escapedUrl } from "../../../src/for-lab.ts";
import { ONE_SHOT } from "./connected.ts";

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
  // The message omits the value, which may contain a password.
  if (!URL.canParse(url)) throw new RangeError("nodes must be redis:// URLs, got something else");
  const { protocol, hostname, port } = new URL(url);
  if (protocol !== "redis:")
    throw new RangeError(`nodes must be redis:// URLs, got ${protocol}//${hostname}`);
  return {
    url,
    host: hostname.replace(/^\[|\]$/g, ""),
    port: port === "" ? DEFAULT_PORT : Number(port),
    cli: async (command, ...args) => {
      const redis = new Redis(url, { ...ONE_SHOT });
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
