/** For the tests that must tell the two cores apart, since the new one gives something up (spec/next). */
import { createLocker } from "../../src/index.ts";

export const IS_NEXT = process.env["HOLDFAST_CORE"] === "next";

/** What an ACL user needs beyond the manual's list. */
export const MORE_RIGHTS = IS_NEXT ? ["+hget", "+hmget", "+hset", "+hdel", "+hlen", "+hscan"] : [];

/** Ends a key's lock on one server, behind its holder's back. Deleting the plain key is enough only for the old core. */
export async function endLockOn(
  node: { readonly url: string; cli(command: string, ...args: string[]): Promise<unknown> },
  key: string,
): Promise<void> {
  if (!IS_NEXT) return void (await node.cli("DEL", key));
  await using locker = createLocker({
    mode: "single",
    nodes: [node.url],
    restartGuard: "trust",
    allowEviction: true,
  });
  await locker.forceRelease(key);
}
