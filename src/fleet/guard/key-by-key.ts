/**
 * Extends or releases a lock whose hash slot is being moved, one Redis key at a time (D6). lua/one-key.lua has the steps.
 * Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).
 */
import { READERS } from "../../node/format/readers.ts";
import { fenceKey, readersKey } from "../../node/key-names.ts";
import type { ExtendRequest, ReleaseRequest } from "../../node/lock-node.ts";

/** The key and the arguments of one call of ONE_KEY. */
export type Step = readonly [key: string, step: string, holder: string, ...numbers: number[]];

/** Trusted to return the reply of the server that it names. */
export interface MovingSlot {
  /** Resolves to true once the slot's primary is known to have no incarnation of it. */
  endIncarnation(slot: number): Promise<boolean>;
  /** Resolves to the reply of the slot's primary, or to a way to ask the server to which its ASK points. */
  atOwner(step: Step): Promise<{ readonly reply: unknown } | { readonly atTarget: () => Promise<unknown> }>;
}

type Times = Readonly<{ lingerMs: number; fenceTtlMs: number }>;

/** Whether the request has succeeded. A downgrade changes several keys at once, so its holder stays the writer until the move has ended (J6). */
export async function runKeyByKey(
  request: ExtendRequest | ReleaseRequest,
  times: Times,
  server: MovingSlot,
  slot: number,
): Promise<boolean> {
  const ends = request.op === "extend" ? slot : undefined;
  if (await runSteps(stepsOf(request, times), server, ends)) return true;
  return (
    request.shared !== undefined && runSteps(stepsOf({ ...request, shared: undefined }, times), server, ends)
  );
}

/** A record lives at least as long as its lock, and the readers' set as long as the record (N10, J3). */
export function stepsOf(request: ExtendRequest | ReleaseRequest, { lingerMs, fenceTtlMs }: Times): Step[] {
  const { holder, shared = [] } = request;
  return request.keys.flatMap((key): Step[] => {
    const isShared = shared.includes(key);
    if (request.op === "release") {
      if (isShared) return [[readersKey(key), "release reader", holder, request.proposal]];
      return [
        [fenceKey(key), "check fence", holder, request.proposal],
        [key, "release lock", holder],
      ];
    }
    const [{ ttlMs }, value] = [request, isShared ? READERS : holder];
    const reader: Step = [readersKey(key), "extend reader", holder, ttlMs, ttlMs + fenceTtlMs];
    return [
      ...(isShared ? [reader] : []),
      [fenceKey(key), "extend record", value, ttlMs, ttlMs + fenceTtlMs],
      [key, "extend lock", value, ttlMs, ttlMs + lingerMs],
    ];
  });
}

/**
 * Whether every step found the holder's key. Each asks the owner first: once a move is called off, the owner may grant a key that the
 * target still has. An extension `ends` the incarnation of its slot first, so that the owner would do so only after a quarantine.
 */
export async function runSteps(steps: readonly Step[], server: MovingSlot, ends?: number): Promise<boolean> {
  if (ends !== undefined && !(await server.endIncarnation(ends))) return false;
  for (const step of steps) {
    const answer = await server.atOwner(step);
    if (("reply" in answer ? answer.reply : await answer.atTarget()) !== 1) return false;
  }
  return true;
}
