/** Polls a fleet for `top` and `serve`. Each poll reads the nodes and scans their tables. Whether a node votes comes from test locks. */
import { monotonicMs } from "../clock/machine-time.ts";
import type { LockerOptions } from "../options/options.ts";
import { isInEveryQuorum, lockView, readingsOf } from "../recipes/lock-view.ts";
import { TEST_LOCK_PREFIX } from "../table/names.ts";
import { type Scanned, scanAll, viewOf } from "./fleet-reader.ts";
import type { FleetView } from "./fleet-view.ts";
import { type LastHolder, lastHolderOf } from "./last-holder.ts";
import { type KeyReport, withLastKnown } from "./last-known.ts";
import { type Group, Onlooker } from "./onlooker.ts";
import { SlotRounds } from "./slot-rounds.ts";
import { sleep } from "./time.ts";
import { tryGroup } from "./trial.ts";

/** A slower node is shown as silent, and does not delay the next poll. */
const TIMEOUT_MS = 500;
/** Between two rounds of test locks, unless a node's state changes. */
const TRIAL_PAUSE_MS = 3_000;
/** The pause after a poll is at least this many times its duration, which limits the load on a server with many locks. */
const PAUSE_FACTOR = 2;

export class FleetWatch implements AsyncDisposable {
  readonly #onlooker: Onlooker;
  readonly #everyMs: number;
  readonly #rounds = new SlotRounds();
  #isStopped = false;
  #wake = new AbortController();
  #trial = { groups: [] as readonly Group[], states: "", dueAt: 0 };
  #scanned: readonly Scanned[] = [];
  #last: FleetView | undefined;

  constructor(options: LockerOptions, everyMs: number) {
    this.#onlooker = new Onlooker(options);
    this.#everyMs = everyMs;
  }

  /** Runs until `stop`. */
  async run(onView: (view: FleetView) => void): Promise<void> {
    const { keyPrefix } = this.#onlooker.settings;
    while (!this.#isStopped) {
      this.#wake = new AbortController();
      const groups = await this.#tried(
        await this.#onlooker.read(this.#last === undefined ? 4 * TIMEOUT_MS : TIMEOUT_MS),
      );
      const began = monotonicMs();
      this.#scanned = await scanAll(groups, keyPrefix, (voter) => this.#rounds.scan(voter, keyPrefix));
      this.#last = withLastKnown(viewOf(this.#scanned, keyPrefix), this.#last, (key, shard) =>
        this.#about(key, shard),
      );
      if (!this.#isStopped) onView(this.#last);
      await sleep(Math.max(this.#everyMs, PAUSE_FACTOR * (monotonicMs() - began)), this.#wake.signal);
    }
  }

  /** Polls at once. */
  refresh(): void {
    this.#wake.abort();
  }

  stop(): void {
    this.#isStopped = true;
    this.#wake.abort();
  }

  /** By the last poll, for each key: null unless it is free, and the nodes remember its last lock. */
  lastHolders(keys: readonly string[], shard: string): (LastHolder | null)[] {
    const lastHolder = (key: string) => {
      const { states, readings } = this.#about(key, shard);
      const { state = "minority" } = lockView(key, shard, states, readings) ?? {};
      return state === "minority" && isInEveryQuorum(readings, Boolean) ? lastHolderOf(readings) : null;
    };
    return keys.map(lastHolder);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#onlooker[Symbol.asyncDispose]();
  }

  /** A quarantine counts down between two trials. */
  async #tried(groups: readonly Group[]): Promise<readonly Group[]> {
    const states = groups
      .flatMap(({ members, seeds }) => [...members.map(({ health }) => health), ...seeds])
      .map(({ node, address, state }) => `${node} ${address} ${state}`)
      .join();
    if (states !== this.#trial.states || monotonicMs() >= this.#trial.dueAt) {
      const tried = await Promise.all(groups.map((group) => tryGroup(group, TEST_LOCK_PREFIX, true)));
      this.#trial = { groups: tried, states, dueAt: monotonicMs() + TRIAL_PAUSE_MS };
    }
    return this.#trial.groups.map((group, at) => ({
      ...group,
      members: group.members.map(
        (member, server) => (member.health.state === "quarantined" && groups[at]?.members[server]) || member,
      ),
    }));
  }

  #about(key: string, shard: string): KeyReport {
    const { members = [], scans = [] } = this.#scanned.find((group) => group.shard === shard) ?? {};
    return {
      states: members.map(({ health }) => health),
      readings: readingsOf(this.#onlooker.settings.keyPrefix + key, scans),
    };
  }
}
