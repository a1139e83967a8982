/**
 * Reads whether the nodes have a lock. Writes nothing.
 * Kernel: mutual exclusion (S1) depends on this file, since an adoption relies on its replies (docs/audit.md).
 */
import { isHeldBy } from "../node/memory/readers.ts";
import type { VotedLock } from "./held-lock.ts";
import { quorumOf } from "../node/majority.ts";

/** `held` and `lost` are the replies of a quorum. */
export type Finding = "held" | "lost" | "unknown";

/** `onHeld` is called for each node that has the lock. It returns false if that node alone is no reason to stop listening. */
export async function verify(
  { context, nodeKeys, holder }: VotedLock,
  onHeld: (index: number) => boolean = () => true,
): Promise<Finding> {
  const quorum = quorumOf(context.voters.nodes.length);
  let [held, useful, gone] = [0, 0, 0];
  await context.readAll(nodeKeys, (reply, index) => {
    if ("kind" in reply) return false;
    if (!reply.keys.every((key) => isHeldBy(key, holder))) return ++gone >= quorum;
    held++;
    return onHeld(index) && ++useful >= quorum;
  });
  if (gone >= quorum) return "lost";
  return held >= quorum ? "held" : "unknown";
}
