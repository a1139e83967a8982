/**
 * The servers of a locker with the user's options that serves no calls. It connects and judges each server as any new process would.
 * Unless it `admits`, it stores nothing, and so begins no quarantine.
 */
import { within } from "../clock/latch.ts";
import { type LockerParts, machine, partsOf } from "../locker/environment.ts";
import { fleetsOf, objectionToInit, votersOf } from "../locker/init.ts";
import type { LockerOptions } from "../options/options.ts";
import type { Settings } from "../options/settings.ts";
import type { Fleet, FleetNodeState } from "../quorum/fleet.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Past } from "../table/calls.ts";
import { formatDuration } from "./duration.ts";
import { openingMs } from "./options.ts";
import type { NodeHealth } from "./verdict.ts";

/** The owner of commands that take no user's lock, which shows in the names of their connections. */
export const READER = "holdfast-cli/reader";

export interface Member {
  readonly voter: RedisVoter;
  readonly health: NodeHealth;
}

export interface Group {
  /** Empty without shards. */
  readonly shard: string;
  readonly fleet: Fleet;
  readonly members: readonly Member[];
}

export class Onlooker implements AsyncDisposable {
  readonly settings: Settings;
  readonly #closing = new AbortController();
  readonly #parts: LockerParts;

  constructor(options: LockerOptions, { admits = false }: { readonly admits?: boolean } = {}) {
    // A strict client never declares a server new.
    const own = { owner: READER, readOnly: !admits, ...(admits && { restartGuard: "strict" }) };
    this.#parts = partsOf(
      { ...options, ...own } as LockerOptions,
      { ...machine, isOnlooker: true, warn: () => {} },
      this.#closing.signal,
    );
    this.settings = this.#parts.settings;
  }

  groups(): Group[] {
    return this.#parts.shards.all.flatMap(({ name, fleets }) =>
      fleets.all.map((fleet) => {
        const states = fleet.state();
        const members = fleet.upkeep?.voters.map((voter) => ({
          voter,
          health: this.#healthOf(states[voter.index] as FleetNodeState, voter, fleet),
        }));
        return { shard: name, fleet, members: members ?? [] };
      }),
    );
  }

  /** Resolves once each server has been read after this call, or has failed. */
  async read(withinMs: number = openingMs(this.settings)): Promise<Group[]> {
    const { clock, shards } = this.#parts;
    const deadline = clock.now() + withinMs;
    if (this.settings.mode === "cluster")
      await within(clock, withinMs, Promise.all(shards.all.map(({ fleets }) => fleets.opened())));
    const readAll = async (fleet: Fleet): Promise<void> => {
      const voters = fleet.upkeep?.voters ?? [];
      for (const voter of voters) if (voter.link.isReady && !voter.isExamining) void voter.examine();
      await fleet.until(() => fleet.isSettled && !voters.some(({ isExamining }) => isExamining), deadline);
    };
    await Promise.all(fleetsOf(shards.all).map(readAll));
    return this.groups();
  }

  /** What would stop `init`, as a clause. */
  objectionToInit(resetsFences: boolean): Promise<string | undefined> {
    const { all } = this.#parts.shards;
    const voters = votersOf(all).filter(({ isFit }) => isFit);
    return objectionToInit(all, voters, resetsFences);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#parts.shards.all.map((shard) => shard.close(AbortSignal.abort())));
    this.#parts.closeClocks();
  }

  #healthOf(state: FleetNodeState, voter: RedisVoter, { upkeep }: Fleet): NodeHealth {
    const head = voter.due ?? voter.table.head;
    const health = {
      ...state,
      ...(state.cause && { cause: state.cause }),
      votes: state.state === "admitted",
    };
    if (upkeep?.fault !== undefined)
      return { node: state.node, state: "excluded", detail: upkeep.fault.message, votes: false };
    if (state.state !== "unadmitted" || head?.dateUs !== Infinity || !voter.isFit) return health;
    return this.#pending(health, head.past, upkeep?.horizonMs() ?? 0);
  }

  /** What the next client will make of a server that none has dated. */
  #pending(health: NodeHealth, cause: Past, remainingMs: number): NodeHealth {
    const { isGuarded, initsIfUnused } = this.settings;
    const isNew = () =>
      votersOf(this.#parts.shards.all).every((each) => each.isFit && each.table.head === undefined);
    const waits = "waits for its admission: the next client that uses it";
    if (!isGuarded || (initsIfUnused && isNew()))
      return { ...health, votes: true, detail: `${waits} admits it, and it votes at once` };
    return {
      ...health,
      quarantine: { cause, remainingMs },
      detail: `${waits} begins a quarantine of ${formatDuration(remainingMs)}`,
    };
  }
}
