/**
 * The scripts that a node runs, with their digests.
 * Trusted: the kernel relies on this file to run the script that was asked for, and to forward its arguments and reply unchanged
 * (spec/audit.md).
 */
import { createHash } from "node:crypto";

import { FENCE_KEY_PATTERN, isFenceKey } from "../../node/key-scan.ts";
import {
  ADMIT_SCRIPT,
  FORGET_SCRIPT,
  INSPECT_SCRIPT,
  LOWER_FENCES_SCRIPT,
  MANDATE_SCRIPT,
  SPENT_SCRIPT,
  VOTE_SCRIPT,
} from "../../node/scripts.ts";
import type { Wire } from "../../node/wire/wire.ts";
import type { Connection, Script } from "../../redis/connection.ts";
import type { Query } from "../../redis/reader.ts";

function scriptOf(lua: string): Script {
  return { lua, sha: createHash("sha1").update(lua).digest("hex") };
}

export const VOTE: Script = scriptOf(VOTE_SCRIPT);
export const ADMIT: Script = scriptOf(ADMIT_SCRIPT);
export const MANDATE: Script = scriptOf(MANDATE_SCRIPT);
export const INSPECT: Script = scriptOf(INSPECT_SCRIPT);
export const FORGET: Script = scriptOf(FORGET_SCRIPT);
export const SPENT: Script = scriptOf(SPENT_SCRIPT);

export function runScript(server: Pick<Connection, "run">, script: Script, call: Wire): Promise<unknown> {
  return new Promise((resolve, reject) => server.run(script, call, resolve, reject));
}

/** False also if the user may not ask. */
export const HAS_VOTE: Query<boolean> = {
  name: "has VOTE",
  // Some clients turn the number into a boolean.
  ask: (server) =>
    server.call("SCRIPT", "EXISTS", VOTE.sha).then(
      (found) => /^(1|true)$/.test(String(found)),
      () => false,
    ),
};

/**
 * Loads VOTE once for each session, which saves the first request a round trip. Its text would block a slow link, so only a server that
 * lacks it gets it. If the user may not load scripts, the first call sends the text.
 *
 * Such a server also gets the other scripts that check τ. An EVAL after NOSCRIPT keeps its τ, so a busy process's would be late (C2).
 *
 * `hasVote`: the reply to `HAS_VOTE`, if the session's greeting has asked.
 */
export function loadVote(connection: Connection, hasVote?: Promise<boolean>): void {
  const ask = async (server: Pick<Connection, "call">): Promise<void> => {
    if (await (hasVote ?? HAS_VOTE.ask(server))) return;
    await Promise.all([VOTE, ADMIT, MANDATE].map(({ lua }) => server.call("SCRIPT", "LOAD", lua)));
  };
  connection.read({ name: VOTE.sha, ask }, Infinity).catch(() => {});
}

const KEYS_PER_SCAN = 1_000;

/**
 * For `init` with `resetsFences`. No client can raise such a fence during the scan (N8).
 * `together`: one call may have keys of different slots.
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
