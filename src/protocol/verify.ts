/**
 * Reads whether the nodes have a lock. Writes nothing.
 * Kernel: S1 hangs on this file, since an adoption relies on its replies (docs/audit.md).
 */
import { isHeldBy } from "../node/memory/readers.ts";
import type { VotedLock } from "./held-lock.ts";
import { quorumOf } from "../node/quorum.ts";

/** `held` and `lost` are the replies of a quorum. */
export type Finding = "held" | "lost" | "unknown";

export async function verify(
  { context, nodeKeys, holder }: VotedLock,
  onReply?: (index: number, isHeld: boolean) => void,
): Promise<Finding> {
  const quorum = quorumOf(context.voters.nodes.length);
  let [held, gone] = [0, 0];
  await context.readAll(nodeKeys, (reply, index) => {
    if ("kind" in reply) return false;
    const isHeld = reply.keys.every((key) => isHeldBy(key, holder));
    onReply?.(index, isHeld);
    return (isHeld ? ++held : ++gone) >= quorum;
  });
  if (gone >= quorum) return "lost";
  return held >= quorum ? "held" : "unknown";
}
