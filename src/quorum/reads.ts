/** Questions to the servers that change nothing. No grant rests on them. */
import { fenceIn } from "../rules.ts";
import type { Fault } from "../single/voter.ts";
import { isHeldBy, type KeySnapshot, leftMs, type Snapshot } from "../table/snapshot.ts";
import { NO_KEEPER } from "../upgrade/stored.ts";
import type { Fleet } from "./fleet.ts";

/** By server. Undefined where the others have sufficed. */
export type Replies = readonly (Snapshot | Fault | undefined)[];

export function isSnapshot(reply: Replies[number]): reply is Snapshot {
  return reply !== undefined && reply.reason === undefined;
}

export function readAll(
  fleet: Fleet,
  nodeKeys: readonly string[],
  areEnough?: (replies: Replies) => boolean,
): Promise<Replies> {
  return fleet.of(nodeKeys).askAll((voter) => voter.read(nodeKeys), areEnough);
}

/**
 * `held` and `gone` need a quorum. A reply counts only until its lock would expire. A `lease` puts its lock back on a server that has
 * lost it, so it isn't gone from one that is still young.
 */
export async function verify(
  fleet: Fleet,
  nodeKeys: readonly string[],
  holder: string,
  of: "lease" | "token",
): Promise<"held" | "gone" | "unknown"> {
  const { clock, quorum } = fleet;
  const askedAt = clock.now();
  const findingOf = (replies: Replies) => {
    const snapshots = replies.filter(isSnapshot);
    const having = snapshots.filter(({ keys }) => keys.every((key) => isHeldBy(key, holder)));
    const isYoung = (reply: Snapshot) =>
      reply.head?.isUsed !== true || fleet.of(nodeKeys).standings[replies.indexOf(reply)]?.kind !== "votes";
    const lacking = snapshots.filter(
      (reply) => !having.includes(reply) && (of === "token" || !isYoung(reply)),
    );
    const lasts = ({ keys, nowUs }: Snapshot) =>
      keys.every((key) => askedAt + remainingMsOf(key, holder, nowUs) > clock.now());
    return lacking.length >= quorum ? "gone" : having.filter(lasts).length >= quorum ? "held" : "unknown";
  };
  return findingOf(await readAll(fleet, nodeKeys, (replies) => findingOf(replies) !== "unknown"));
}

function remainingMsOf({ entries, remainingMs }: KeySnapshot, holder: string, nowUs: number): number {
  const own = entries.find((entry) => entry.holder === holder);
  return own === undefined ? remainingMs : leftMs(own, nowUs);
}

/** For a lock of which only the value is known: its fence, or the servers' bound on that. 0 without the lock, and undefined if too few reply. */
export async function fenceOf(
  fleet: Fleet,
  nodeKeys: readonly string[],
  holder: string,
): Promise<number | undefined> {
  const snapshots = (await readAll(fleet, nodeKeys)).filter(isSnapshot);
  const entries = snapshots.flatMap(
    ({ keys }) =>
      keys[0]?.entries.find((entry) => entry.holder === holder && entry.keeper !== NO_KEEPER) ?? [],
  );
  if (snapshots.length - entries.length > fleet.voters.length - fleet.quorum) return 0;
  return fenceIn(entries, fleet.terms);
}
