/** The server program of the harness: HOLDFAST_REDIS_SERVER, or the first of redis-server and valkey-server on PATH. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";

import { messageOf, shown, variable } from "../../../src/for-lab.ts";
import { onPath } from "../machine/on-path.ts";

export function findRedisServer(): string {
  const named = variable("HOLDFAST_REDIS_SERVER");
  if (named !== undefined && isAbsolute(named) && !existsSync(named))
    throw new Error(`HOLDFAST_REDIS_SERVER names ${shown(named)}, and there is no such file`);
  if (named !== undefined) return named;
  const found = onPath("redis-server") ?? onPath("valkey-server");
  if (found === undefined) {
    throw new Error(
      "no redis-server or valkey-server found: install one (apt install redis-server, brew install redis), or name it in HOLDFAST_REDIS_SERVER; in a checkout of holdfast, `npm run setup` fetches one for its npm scripts",
    );
  }
  return found;
}

/** Why servers cannot be started here, if they cannot. */
export function serversUnavailable(): string | undefined {
  try {
    findRedisServer();
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}

let versionLine: string | undefined;

function versionMatches(pattern: RegExp): boolean {
  versionLine ??= spawnSync(findRedisServer(), ["--version"], { encoding: "utf8" }).stdout;
  return pattern.test(versionLine);
}

/** Redis 6.2 lacks these options and allows DEBUG by default. */
export function allowDebug(): readonly string[] {
  return versionMatches(/ v=[56]\./) ? [] : ["--enable-debug-command", "local"];
}

/** The users of a replica set need the ACL rules of Redis 6.2. */
export function hasChannelAcl(): boolean {
  return !versionMatches(/ v=(?:5|6\.0)\./);
}
