/** A client that queues no command fails redlock's calls as soon as it is offline. Programs choose that, to go on without Redis. */
import { hasAborted, sleep } from "../../clock/latch.ts";
import { QuorumUnreachableError } from "../../errors.ts";
import { type Locker, partsIn } from "../../locker/locker.ts";
import { isClusterClient } from "../../redis/ioredis/cluster-client.ts";
import { reportsOfStates } from "../../quorum/reports.ts";
import { quoted } from "../../support/text.ts";
import { type RedlockClient, statusOf } from "./clients.ts";

/** A shorter time would report outages that a new connection is about to end; a longer one delays every failure. */
const LOOK_MS = 25;

interface QueueOptions {
  readonly enableOfflineQueue?: unknown;
  readonly maxRetriesPerRequest?: unknown;
  /** Of node-redis 3. */
  readonly enable_offline_queue?: unknown;
}

function queuesNothing({ options }: RedlockClient): boolean {
  const { enableOfflineQueue, maxRetriesPerRequest, enable_offline_queue } = (options ?? {}) as QueueOptions;
  return enableOfflineQueue === false || maxRetriesPerRequest === 0 || enable_offline_queue === false;
}

export class OfflineWatch {
  readonly #voters: readonly RedlockClient[];

  constructor(voters: readonly RedlockClient[]) {
    this.#voters = voters;
  }

  /**
   * Settles like `work`, or rejects with `QuorumUnreachableError` once `afterMs` have passed and offline clients that queue nothing leave no
   * quorum. The signal then aborts.
   */
  during<T>(
    locker: Locker | undefined,
    keys: readonly string[],
    afterMs: number,
    work: (signal?: AbortSignal) => Promise<T>,
  ): Promise<T> {
    if (locker === undefined || afterMs === Infinity || !this.#voters.some(queuesNothing)) return work();
    const { clock, closing } = partsIn(locker);
    const [offline, settled] = [new AbortController(), new AbortController()];
    const result = work(offline.signal).finally(() => settled.abort(0));
    const ends = [settled.signal, closing];
    const watch = async (): Promise<T> => {
      await sleep(clock, afterMs + LOOK_MS, ends);
      while (!hasAborted(ends)) {
        const error = this.#outage(locker, keys);
        if (error !== undefined) offline.abort(error);
        offline.signal.throwIfAborted();
        await sleep(clock, LOOK_MS, ends);
      }
      return result;
    };
    return Promise.race([result, watch()]);
  }

  /** The locker's own connection must have failed too, since either may be the first to reconnect. */
  #outage(locker: Locker, keys: readonly string[]): QuorumUnreachableError | undefined {
    const { settings, shards } = partsIn(locker);
    const nodeKeys = keys.map((key) => settings.keyPrefix + key);
    const fleet = shards.fleetOf(nodeKeys);
    const states = fleet.state();
    const offline = states.filter(
      ({ state }, index) => state === "unreachable" && isOffline(this.#voters[index] ?? this.#voters[0]),
    );
    if (states.length - offline.length >= fleet.quorum) return undefined;
    return new QuorumUnreachableError(
      `a client that queues no commands is offline, so the call on ${quoted(keys)} did not wait`,
      fleet.quorum,
      reportsOfStates(states),
    );
  }
}

/** A Cluster client stays `ready` without the primary of a key. */
function isOffline(client: RedlockClient | undefined): boolean {
  return (
    client !== undefined && queuesNothing(client) && (isClusterClient(client) || statusOf(client) !== "ready")
  );
}
