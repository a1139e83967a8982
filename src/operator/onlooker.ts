/**
 * The servers of a locker with the user's options that serves no calls. It connects and judges each server as any new process would.
 * Unless it `admits`, it stores nothing, and so begins no quarantine.
 */
import { within } from "../clock/latch.ts";
import { type LockerParts, machine, partsOf } from "../locker/environment.ts";
import { fleetsOf, objectionToInit, votersOf } from "../locker/init.ts";
import type { Shard } from "../locker/shard.ts";
import type { LockerOptions } from "../options/options.ts";
import type { Settings } from "../options/settings.ts";
import type { Fleet, FleetNodeState } from "../quorum/fleet.ts";
import { wasPromoted } from "../single/reading.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Quarantine } from "../single/standing.ts";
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

/** The servers that decide a key together. In a cluster, that is each primary alone. */
export interface Group {
  /** In a cluster, the primary's name. Otherwise empty without shards. */
  readonly shard: string;
  readonly fleet: Fleet;
  readonly members: readonly Member[];
  /** Of a cluster that has named no primary, and so has no members. */
  readonly seeds: readonly NodeHealth[];
}

interface Role {
  readonly admits?: boolean;
  readonly isStrict?: boolean;
  /** It asks whether a client could lock by these very names, and not how the servers are. */
  readonly triesNames?: boolean;
}

export class Onlooker implements AsyncDisposable {
  readonly settings: Settings;
  readonly #closing = new AbortController();
  readonly #parts: LockerParts;

  constructor(options: LockerOptions, { admits = false, isStrict = admits, triesNames = false }: Role = {}) {
    // A strict client never declares a server new.
    const own = { owner: READER, readOnly: !admits, ...(isStrict && { restartGuard: "strict" }) };
    this.#parts = partsOf(
      { ...options, ...own } as LockerOptions,
      { ...machine, isOnlooker: true, needsOwnDates: triesNames, warn: () => {} },
      this.#closing.signal,
    );
    this.settings = this.#parts.settings;
  }

  /** The one of `groups` that decides this key. */
  groupOf(groups: readonly Group[], nodeKey: string): Group | undefined {
    const { upkeep } = this.#parts.shards.fleetOf([nodeKey]);
    return groups.find(({ fleet }) => fleet.upkeep === upkeep);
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
    return shards.all.flatMap((shard) => this.#groupsOf(shard));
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

  #groupsOf({ name, fleets }: Shard): Group[] {
    if (fleets.all.length === 0)
      return [{ shard: name, fleet: fleets.of([]), members: [], seeds: fleets.state().map(healthOf) }];
    return fleets.all.map((fleet) => {
      const states = fleet.state();
      const members = (fleet.upkeep?.voters ?? []).map((voter) => ({
        voter,
        health: this.#judged(healthOf(states[voter.index] as FleetNodeState), voter, fleet),
      }));
      const shard = this.settings.mode === "cluster" ? (states[0]?.node ?? name) : name;
      return { shard, fleet, members, seeds: [] };
    });
  }

  #judged(health: NodeHealth, voter: RedisVoter, { upkeep }: Fleet): NodeHealth {
    const { node, state, quarantine } = health;
    if (upkeep?.fault !== undefined)
      return { node, state: "excluded", detail: upkeep.fault.message, votes: false };
    // The slot that stands for a primary has seldom been used, so its table doesn't tell.
    if (quarantine?.cause === "new" && this.settings.mode === "cluster" && isPromoted(voter))
      return { ...health, quarantine: { ...quarantine, cause: "failover" } };
    const awaitsClient = state === "unadmitted" && voter.isFit && voter.mandate.denial === undefined;
    return awaitsClient ? this.#pending(health, voter, upkeep?.horizonMs() ?? 0) : health;
  }

  /** What the next client will make of a server that none has dated. */
  #pending(health: NodeHealth, voter: RedisVoter, horizonMs: number): NodeHealth {
    const [{ isGuarded, initsIfUnused }, { due, table }] = [this.settings, voter];
    const head = due?.name === table.head?.name ? table.head : (due ?? table.head);
    if (head?.dateUs !== Infinity) return health;
    const isNew = () =>
      votersOf(this.#parts.shards.all).every((each) => each.isFit && each.table.head === undefined);
    const waits = "waits for its admission: the next client that uses it";
    if (!isGuarded || (initsIfUnused && isNew()))
      return { ...health, votes: true, detail: `${waits} admits it, and it votes at once` };
    const remainingMs = horizonMs + (table.succession?.handOverMs ?? 0);
    return {
      ...health,
      quarantine: { cause: causeOf(head.past, voter), remainingMs },
      detail: `${waits} begins a quarantine of ${formatDuration(remainingMs)}`,
    };
  }
}

/** A state hides its cause from a copy. */
function healthOf(state: FleetNodeState): NodeHealth {
  return { ...state, ...(state.cause && { cause: state.cause }), votes: state.state === "admitted" };
}

/** Of the quarantine that the next client will begin. */
function causeOf(past: Past, voter: RedisVoter): Quarantine["cause"] {
  if (voter.due === undefined && voter.table.isNameNew) return "new-name";
  const isFailover = Number(voter.table.succession?.epoch) > 0 || (past === "new" && isPromoted(voter));
  return isFailover && past !== "eviction" ? "failover" : past;
}

/** With a table, which shows that clients have reached it or its predecessor. */
function isPromoted({ info, table }: RedisVoter): boolean {
  return info !== undefined && wasPromoted(info) && table.stored !== undefined;
}
