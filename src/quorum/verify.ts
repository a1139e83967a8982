/**
 * Reads whether the nodes have a lock. Writes nothing.
 * Kernel: mutual exclusion (S1) depends on this file, since an adoption relies on its replies (spec/audit.md).
 */
import { isHeldBy } from "../node/format/readers.ts";
import type { VotedLock } from "./held-lock.ts";
import { quorumOf } from "../node/majority.ts";

/** `held` and `lost` are the replies of a quorum. */
export type Finding = "held" | "lost" | "unknown";

/** What a node's reply means, given whether it has the lock. `held for now` is no reason to stop listening. */
export type Reading = (index: number, hasLock: boolean) => "held" | "held for now" | "gone" | undefined;

/** By default, a lock that a node lacks in its quarantine isn't gone, since a valid lease reclaims it (E5). */
export async function verify({ context, nodeKeys, holder }: VotedLock, read?: Reading): Promise<Finding> {
  const { nodes } = context.voters;
  const quorum = quorumOf(nodes.length);
  const meaningOf: Reading =
    read ?? ((index, hasLock) => (hasLock ? "held" : nodes[index]?.isQuarantined ? undefined : "gone"));
  let [held, useful, gone] = [0, 0, 0];
  await context.readAll(nodeKeys, (reply, index) => {
    if ("kind" in reply) return false;
    const meaning = meaningOf(
      index,
      reply.keys.every((key) => isHeldBy(key, holder)),
    );
    if (meaning === undefined) return false;
    if (meaning === "gone") return ++gone >= quorum;
    held++;
    return meaning === "held" && ++useful >= quorum;
  });
  if (gone >= quorum) return "lost";
  return held >= quorum ? "held" : "unknown";
}
