import { FIELDS, TABLE } from "../../src/table/names.ts";

const LUA =
  "redis.call('DEL', KEYS[2]) redis.call('HDEL', KEYS[1], KEYS[2]) redis.call('HINCRBY', KEYS[1], ARGV[1], 1)";

/** The command that removes a writer's lock from one server, and leaves no revocation. */
export function commandThatEnds(key: string): [string, ...string[]] {
  return ["EVAL", LUA, "2", TABLE, key, FIELDS.mark];
}

/** Makes a server forget the horizons that clients have stored (C9). */
export const FORGET_HORIZONS = ["HDEL", TABLE, FIELDS.horizon] as const;
