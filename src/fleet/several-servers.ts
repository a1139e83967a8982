/**
 * Notices that one name leads to several independent servers in turn, as a load balancer or a headless Service does. The restart guard takes
 * each turn for a data loss, so hardly a lock is granted. Only messages depend on this file.
 */
import type { Instant } from "../clock/clock.ts";
import type { ServerInfo } from "./guard/node-status.ts";

export const LIST_EACH_SERVER =
  'list each server under a name of its own, as in mode: "quorum" with nodes: ["redis://locks-0.locks", "redis://locks-1.locks", "redis://locks-2.locks"]';

/** An address that moves away and back makes two turns. */
const TURNS_MIN = 3;
const TURNS_KEPT = 8;
const WITHIN_MS = 60_000;

interface Turn {
  readonly runId: string;
  readonly at: Instant;
}

export class SeveralServers {
  /** The servers that the name has led to, in order. */
  #turns: Turn[] = [];

  note({ runId, wasReplica, replicas = 0, answeredAt }: ServerInfo): void {
    // A failover there and back leads to an earlier server too.
    if (wasReplica === true || replicas > 0) this.#turns = [];
    else if (runId !== this.#turns.at(-1)?.runId)
      this.#turns = [...this.#recentTurns(answeredAt), { runId, at: answeredAt }].slice(-TURNS_KEPT);
  }

  /** Undefined unless the name has lately led back to an earlier server. A restarted one has a new run id. */
  detailAt(now: Instant): string | undefined {
    if (this.#turns.length <= TURNS_MIN) return undefined;
    const runIds = this.#recentTurns(now).map(({ runId }) => runId);
    const count = new Set(runIds).size;
    if (runIds.length <= TURNS_MIN || count === runIds.length) return undefined;
    return `its name leads to several servers in turn (${count} so far), and each turn begins a quarantine; ${LIST_EACH_SERVER}`;
  }

  /** Older ones are dropped: a run id is a slice of its INFO reply, and keeps all of that in memory. */
  #recentTurns(now: Instant): Turn[] {
    return this.#turns.filter(({ at }) => at >= now - WITHIN_MS);
  }
}
