/** Reads a lock that no lease relies on, and replaces it by an EXCHANGE (X1). Each node decides alone, and nothing is undone. */
import { Latch } from "../clock/latch.ts";
import { afterRunning } from "../clock/running-time.ts";
import { holderOf } from "../node/holder.ts";
import { readAll } from "../node/inspection.ts";
import type { LockNode } from "../node/lock-node.ts";
import type { AcquireParts } from "./acquirer.ts";

export type OverwriteParts = Pick<AcquireParts, "clock" | "entropy" | "fleetOf" | "settings">;

/** What one node has under a key. */
export interface Copy {
  readonly node: LockNode;
  readonly nodeKey: string;
  readonly holder: string | undefined;
  /** By the node's clock, when it was read. That may be long ago: a silent node or a busy process holds up the reading. */
  readonly nowUs: number;
  /** The smallest that the node would grant. */
  readonly proposal: number;
}

/** Of the nodes that reply in time. Never rejects. */
export async function readCopies(parts: OverwriteParts, nodeKey: string): Promise<Copy[]> {
  const { nodes = [] } = (await parts.fleetOf(nodeKey).catch(() => undefined)) ?? {};
  const copies: Copy[] = [];
  await readAll(nodes, [nodeKey], parts.clock, parts.settings.nodeTimeoutMs, (answer, index) => {
    const node = nodes[index];
    if ("kind" in answer || node === undefined) return false;
    const { keys, marker, nowUs } = answer;
    const proposal = Math.max(nowUs, keys[0]?.fence ?? 0, marker?.floor ?? 0) + 1;
    copies.push({ node, nodeKey, holder: keys[0]?.holder, nowUs, proposal });
    return false;
  });
  return [...copies];
}

/** A node whose copy has changed since it was read keeps that. Resolves when all have replied, or after the node timeout. */
export async function overwrite(
  { clock, entropy, settings }: OverwriteParts,
  copies: readonly Copy[],
  tauUs: number,
  lock: { readonly owner: string; readonly note: string | undefined; readonly ttlMs: number },
): Promise<void> {
  if (copies.length === 0) return;
  const holder = holderOf(lock.owner, tauUs, entropy.unique(), lock.note);
  const common = { op: "exchange", holder, tauUs, ttlMs: Math.ceil(lock.ttlMs), hasNoLease: true } as const;
  const round = new Latch(clock, settings.nodeTimeoutMs, [], afterRunning);
  let replies = 0;
  for (const { node, nodeKey, holder: from = holder, proposal } of copies)
    node.ask({ ...common, keys: [nodeKey], proposal, from }, () => {
      if (++replies === copies.length) round.settle();
    });
  await round.settled;
}
