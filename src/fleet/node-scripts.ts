/** The scripts that a node runs, with their digests. */
import { createHash } from "node:crypto";

import { FENCE_KEY_PATTERN, isFenceKey } from "../node/key-names.ts";
import {
  ADMIT_SCRIPT,
  FORGET_SCRIPT,
  INSPECT_SCRIPT,
  LOWER_FENCES_SCRIPT,
  SPENT_SCRIPT,
  VOTE_SCRIPT,
} from "../node/scripts.ts";
import type { Connection, Script } from "../redis/connection.ts";

function scriptOf(lua: string): Script {
  return { lua, sha: createHash("sha1").update(lua).digest("hex") };
}

export const VOTE: Script = scriptOf(VOTE_SCRIPT);
export const ADMIT: Script = scriptOf(ADMIT_SCRIPT);
export const INSPECT: Script = scriptOf(INSPECT_SCRIPT);
export const FORGET: Script = scriptOf(FORGET_SCRIPT);
export const SPENT: Script = scriptOf(SPENT_SCRIPT);

/**
 * Gives the server VOTE in advance if it does not have it, so that the first request needs one round trip and not two. The text has more than 20,000 bytes:
 * on a slow line, nothing else gets through behind it. Where the user may not load scripts, the first call sends the text.
 */
export function loadVote(connection: Connection): void {
  const load = () => connection.call("SCRIPT", "LOAD", VOTE.lua);
  connection
    .call("SCRIPT", "EXISTS", VOTE.sha)
    // Some clients make a boolean of the number.
    .then((found) => (/^(1|true)$/.test(String(found)) ? undefined : load()), load)
    .catch(() => {});
}

const KEYS_PER_SCAN = 1_000;

/**
 * Lowers the fences of a node that lie further in the future than its clock allows (`init` with `resetsFences`), in pages. No client can raise one of them
 * meanwhile, since the node grants no larger proposal (N8). `together`: whether one call may have many keys, which a cluster allows only in one slot.
 */
export async function resetFences(connection: Connection, leadMs: number, together: boolean): Promise<void> {
  let cursor = "0";
  do {
    const page = await connection.call("SCAN", cursor, "MATCH", FENCE_KEY_PATTERN, "COUNT", KEYS_PER_SCAN);
    const [next, keys] = Array.isArray(page) ? (page as [unknown, unknown]) : ["0", []];
    cursor = String(next);
    const fences = Array.isArray(keys) ? (keys as string[]).filter(isFenceKey) : [];
    const calls = together && fences.length > 0 ? [fences] : fences.map((fence) => [fence]);
    await Promise.all(
      calls.map((each) => connection.call("EVAL", LOWER_FENCES_SCRIPT, each.length, ...each, leadMs * 1_000)),
    );
  } while (cursor !== "0");
}
