/** For the tests that must tell the two cores apart, since the new one gives something up (spec/model). */

export const IS_NEXT = true;

/** What an ACL user needs beyond the manual's list. */
export const MORE_RIGHTS = IS_NEXT ? ["+hget", "+hmget", "+hset", "+hdel", "+hlen", "+hscan"] : [];

/** Ends a key's lock on one server, behind its holder's back. Deleting the plain key is enough only for the old core. */
export async function endLockOn(
  node: { cli(command: string, ...args: string[]): Promise<unknown> },
  key: string,
): Promise<void> {
  if (IS_NEXT) await node.cli(...(await import("../kernel/end-lock.ts")).commandThatEnds(key));
  else await node.cli("DEL", key);
}
