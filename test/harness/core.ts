/** For the tests that must tell the two cores apart, since the new one gives something up (spec/model). */
import { commandThatEnds } from "../kernel/end-lock.ts";

export const IS_NEXT = true;

/** What an ACL user needs beyond the manual's list. */
export const MORE_RIGHTS = IS_NEXT ? ["+hget", "+hmget", "+hset", "+hdel", "+hlen", "+hscan"] : [];

/** Ends a key's lock on one server, behind its holder's back. Deleting the plain key would free nothing (T5). */
export async function endLockOn(
  node: { cli(command: string, ...args: string[]): Promise<unknown> },
  key: string,
): Promise<void> {
  await node.cli(...commandThatEnds(key));
}
