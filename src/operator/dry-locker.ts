/**
 * A locker with the user's options that stores nothing: it connects, finds the primaries and judges each server as any new process
 * would, but begins no quarantine. The commands take every server and every state from it.
 */
import { RedisNode } from "../fleet/redis-node.ts";
import { type LockerParts, machine, partsOf } from "../locker/environment.ts";
import { FirstUseShards } from "../locker/first-use.ts";
import { findUse, type Use } from "../locker/init.ts";
import type { Shard } from "../locker/shard.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { LockNode, Marker } from "../node/lock-node.ts";
import type { LockerOptions } from "../options/options.ts";
import type { Settings } from "../options/settings.ts";
import type { Link } from "../redis/link.ts";
import { formatDuration } from "./duration.ts";
import { READER } from "./onlookers.ts";
import { openingMs } from "./options.ts";
import { sleep } from "./time.ts";
import { isRefusedAdmission, type NodeHealth } from "./verdict.ts";

/** On a busy host, one late reply makes a server's clock look wrong. A locker that keeps running reads it again, too. */
const REREADS_MAX = 3;
const REREAD_MS = 100;
const POLL_MS = 10;

/** One server of the locker. */
export interface Member {
  /** Empty without shards. In a cluster, each master decides alone, and is a shard with the master's name. */
  readonly shard: string;
  readonly link: Link;
  readonly health: NodeHealth;
  /** The process that the locker has reached. */
  readonly runId: string | undefined;
  readonly marker: Marker | undefined;
  /** Undefined for a seed of a cluster whose slots are unknown. */
  readonly voter: Voter | undefined;
}

export interface Voter {
  readonly home: Shard;
  readonly node: LockNode;
  /** In a cluster, that of one slot. */
  readonly server: RedisNode;
}

/** The servers of a locker that serves no calls. */
export class CommandLocker implements AsyncDisposable {
  readonly #closing = new AbortController();
  readonly #parts: LockerParts;

  constructor(options: LockerOptions, isDryRun: boolean) {
    const environment = { ...machine, isDryRun, warn: () => {} };
    this.#parts = partsOf(
      { ...options, readOnly: isDryRun } as LockerOptions,
      environment,
      this.#closing.signal,
    );
  }

  get settings(): Settings {
    return this.#parts.settings;
  }

  get clock(): LockerParts["clock"] {
    return this.#parts.clock;
  }

  members(): readonly Member[] {
    return this.#parts.shards.all.flatMap((home) => {
      const links = home.backend.links();
      return home.fleet.state().flatMap((state, index) => {
        const [link, voter] = [links[index], voterOf(home, index)];
        if (link === undefined) return [];
        const shard = this.settings.mode === "cluster" ? state.node : home.name;
        const { runId, marker } = voter?.server.guard.status.server ?? {};
        return [
          { shard, link, health: { ...healthOf(state, voter), ...distanceOf(voter) }, runId, marker, voter },
        ];
      });
    });
  }

  /** G16: what `init` would find. */
  findUse(): Promise<Use> {
    return findUse(this.#parts.shards.all, this.#parts);
  }

  /** Resolves once `members` names the servers. Only a cluster has to be asked for them. */
  mapped(): Promise<void> {
    return this.until(({ voter, health }) => voter !== undefined || health.state !== "connecting");
  }

  /** Resolves once each server has been judged, or has failed. */
  async opened(): Promise<void> {
    const { shards } = this.#parts;
    if (shards instanceof FirstUseShards) await shards.started();
    await this.until(isJudged);
    for (
      let turn = 0;
      turn < REREADS_MAX && this.members().some(({ health }) => isRefusedAdmission(health));
      turn++
    ) {
      for (const { voter } of this.members()) void voter?.server.reread();
      await sleep(REREAD_MS);
      await this.until(isJudged);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#parts.shards.all.map((shard) => shard.close(AbortSignal.abort())));
    this.#parts.closeClocks();
  }

  /** Also resolves when every server has had the time to connect. */
  protected async until(isSettled: (member: Member) => boolean): Promise<void> {
    const isDone = () => this.#closing.signal.aborted || this.members().every(isSettled);
    // Counts polls, so that a pause of this process is not held against a server.
    for (let poll = 0; poll < openingMs(this.settings) / POLL_MS && !isDone(); poll++) await sleep(POLL_MS);
  }
}

export class DryLocker extends CommandLocker {
  constructor(options: LockerOptions, owner: string = READER) {
    super({ ...options, owner }, true);
  }
}

function isJudged({ voter, health }: Member): boolean {
  if (voter === undefined) return health.state !== "connecting";
  return (
    voter.server.standing().kind !== "recovering" && voter.server.stepFacts().distance?.isUnsure !== true
  );
}

function voterOf(home: Shard, index: number): Voter | undefined {
  const node = home.fleet.nodes[index];
  return node instanceof RedisNode ? { home, node, server: node } : undefined;
}

function distanceOf(voter: Voter | undefined): Pick<NodeHealth, "tooFar"> {
  const obstacle = voter?.server.obstacle;
  return obstacle?.cause === "too-far" ? { tooFar: obstacle.detail } : {};
}

/** The locker acts as if it had admitted a new incarnation. The server still awaits that. */
function healthOf(state: FleetNodeState, voter: Voter | undefined): NodeHealth {
  const votes = state.state === "admitted";
  const isPending = (votes || state.quarantine !== undefined) && voter?.server.isAdmittedInDryRun === true;
  return isPending
    ? { ...state, state: "unadmitted", detail: describePending(state), votes }
    : { ...state, ...(state.cause && { cause: state.cause }), votes };
}

function describePending({ quarantine }: FleetNodeState): string {
  const next = quarantine
    ? `begins a quarantine of ${formatDuration(quarantine.remainingMs)}`
    : "admits it, and it votes at once";
  return `waits for its admission: the next client that uses it ${next}`;
}
