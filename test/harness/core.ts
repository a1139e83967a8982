/** For the tests that must tell the two cores apart, since the new one gives something up (spec/next). */
import { FIELDS, TABLE } from "../../next/table/names.ts";

export const IS_NEXT = process.env["HOLDFAST_CORE"] === "next";

/** What an ACL user needs beyond the manual's list. */
export const MORE_RIGHTS = IS_NEXT ? ["+hget", "+hmget", "+hset", "+hdel", "+hlen", "+hscan"] : [];

/** Ends a key's lock on one server, behind its holder's back. Deleting the plain key is enough only for the old core. */
export async function endLockOn(
  node: { cli(command: string, ...args: string[]): Promise<unknown> },
  key: string,
): Promise<void> {
  const lua =
    "redis.call('DEL', KEYS[2]) redis.call('HDEL', KEYS[1], KEYS[2]) redis.call('HINCRBY', KEYS[1], ARGV[1], 1)";
  await (IS_NEXT ? node.cli("EVAL", lua, "2", TABLE, key, FIELDS.mark) : node.cli("DEL", key));
}
