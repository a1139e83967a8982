/** Reads the current leader from the nodes. */
import { nodeKeyOf } from "../../locker/call.ts";
import { hasAborted, sleep } from "../../clock/latch.ts";
import { QuorumUnreachableError } from "../../errors.ts";
import { ownerIn } from "../../table/holder.ts";
import type { Inspection } from "../inspection.ts";
import { watchTerms } from "../../options/call-options.ts";
import type { WatchOptions } from "../../options/options.ts";
import { reportsOfStates } from "../../quorum/reports.ts";
import { quorumOf } from "../../rules.ts";
import { shownName } from "../../support/text.ts";
import type { LockerParts } from "../../locker/environment.ts";

/** The leader, as the nodes report it. */
export interface Leader {
  /** The `value` that the leader passed to `lead`. */
  readonly value: string;
  /** The number of its term. */
  readonly term: number;
  /** The time left on its lock, in ms by the nodes' clocks. */
  readonly remainingMs: number;
}

export function leaderIn({ key, state, holder, fence, remainingMs, nodes }: Inspection): Leader | undefined {
  if (state === "unknown")
    throw new QuorumUnreachableError(
      `the leader of ${shownName(key)} is unknown`,
      quorumOf(nodes.length),
      reportsOfStates(nodes),
    );
  if (holder === undefined || fence === undefined) return undefined;
  return { value: ownerIn(holder) ?? holder, term: fence, remainingMs };
}

export function changesOf(
  { clock, closing, settings, shards }: LockerParts,
  key: string,
  options: WatchOptions,
): AsyncIterable<Leader | undefined> {
  const { everyMs, signal } = watchTerms(options);
  nodeKeyOf(key, settings);
  shards.throwIfClosed();
  const ends = [signal, closing];
  const poll = async (): Promise<Leader | "unknown" | undefined> => {
    try {
      return leaderIn(await shards.inspect(key, { signal }));
    } catch (error) {
      if (error instanceof QuorumUnreachableError || hasAborted(ends)) return "unknown";
      throw error;
    }
  };
  return (async function* changes() {
    let last: number | "unknown" | undefined = "unknown";
    while (!hasAborted(ends)) {
      const seen = await poll();
      if (seen !== "unknown" && seen?.term !== last) {
        last = seen?.term;
        yield seen;
      }
      await sleep(clock, everyMs, ends);
    }
  })();
}
