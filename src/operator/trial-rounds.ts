/** Repeats the trial for `top` and `serve`. Each round has a new locker, so it says what a process that starts now would find. */
import { monotonicMs } from "../clock/machine-time.ts";
import { RedisFleet } from "../fleet/fleet.ts";
import { describedRival } from "../fleet/lists/rival-lists.ts";
import { machine } from "../locker/environment.ts";
import { TEST_LOCK_PREFIX } from "../node/key-scan.ts";
import type { LockerOptions } from "../options/options.ts";
import type { Settings } from "../options/settings.ts";
import { ConnectionEndedError } from "../redis/connection.ts";
import { troubleOf } from "../redis/trouble.ts";
import type { DryLocker, Member } from "./dry-locker.ts";
import { isRefused, rivalInUse } from "./own-list.ts";
import { TIMEOUT_MS } from "./server-link.ts";
import { sleep, within } from "./time.ts";
import { Trial, trialLocker } from "./trial.ts";

/** The pause between two rounds. */
const ROUND_PAUSE_MS = 3_000;
/** The shorter pause after a node's state has changed. */
const ROUND_PAUSE_MIN_MS = 250;

export class TrialRounds implements AsyncDisposable {
  readonly settings: Settings;
  readonly #options: LockerOptions;
  readonly #closing = new AbortController();
  readonly #firstRound: Promise<void>;
  /** Stays open until the next one exists, which takes over its connections. */
  #locker: DryLocker;
  #last: readonly Member[] | undefined;
  /** The states with which the last round began. */
  #statesTried = "";
  /** By node, for the servers that have replied. */
  readonly #isReadOnly = new Map<string, boolean>();

  constructor(options: LockerOptions) {
    this.#options = options;
    this.#locker = trialLocker(options);
    this.settings = this.#locker.settings;
    this.#firstRound = this.#round();
    void this.#firstRound.then(() => this.#repeat());
  }

  members(): readonly Member[] {
    const untried = (member: Member): Member => ({
      ...member,
      health: { ...member.health, state: "connecting", votes: false },
    });
    const current = this.#locker.members();
    // A quarantine counts down between two rounds.
    const counting = (member: Member): Member => {
      const { state, detail, quarantine } =
        current.find(({ health }) => health.node === member.health.node)?.health ?? {};
      if (member.health.state !== "quarantined" || state !== "quarantined" || !detail || !quarantine)
        return member;
      return { ...member, health: { ...member.health, detail, quarantine } };
    };
    return this.#last?.map(counting) ?? current.map(untried);
  }

  mapped(): Promise<void> {
    return this.#locker.mapped();
  }

  /** A node that hangs must not delay the first view for longer. */
  opened(): Promise<void> {
    return within(TIMEOUT_MS, this.#firstRound);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    return this.#locker[Symbol.asyncDispose]();
  }

  async #repeat(): Promise<void> {
    const { signal } = this.#closing;
    for (;;) {
      const dueAt = monotonicMs() + ROUND_PAUSE_MS;
      do await sleep(ROUND_PAUSE_MIN_MS, signal);
      while (
        !signal.aborted &&
        monotonicMs() < dueAt &&
        statesOf(this.#locker.members()) === this.#statesTried
      );
      if (signal.aborted) return;
      const former = this.#locker;
      this.#locker = trialLocker(this.#options);
      void former[Symbol.asyncDispose]();
      await this.#round();
    }
  }

  async #round(): Promise<void> {
    const locker = this.#locker;
    await locker.opened();
    if (this.#closing.signal.aborted) return;
    // With a hash tag, the fence and queue keys share the prefix, which the ACL pattern `~holdfast:*` allows.
    const keyPrefix = TEST_LOCK_PREFIX + (this.settings.mode === "cluster" ? "" : "{0}");
    const trial = new Trial(locker, {
      keyPrefix,
      hasReadOnlyUser: (member) => this.#hasReadOnlyUser(member, keyPrefix),
    });
    const members = locker.members();
    this.#statesTried = statesOf(members);
    this.#last = (await trial.run(members)).map(besideRivals);
  }

  /**
   * Whether the server denies both SET and DEL. A user that may run only one of them is a misconfigured client, which the test lock
   * should report. The key does not exist, so the check changes nothing.
   */
  async #hasReadOnlyUser({ link }: Member, keyPrefix: string): Promise<boolean> {
    const key = link.keyPrefix + keyPrefix + machine.entropy.unique();
    try {
      const isReadOnly =
        this.#isReadOnly.get(link.name) ??
        ((await isDenied(link.call("SET", key, "", "XX"))) && (await isDenied(link.call("DEL", key))));
      this.#isReadOnly.set(link.name, isReadOnly);
      return isReadOnly;
    } catch {
      return false;
    }
  }
}

function statesOf(members: readonly Member[]): string {
  return members.map(({ health }) => `${health.node} ${health.state}`).join();
}

/** Redis checks permissions first, so any other error reply, such as MOVED or OOM, means that the user has them. */
function isDenied(reply: Promise<unknown>): Promise<boolean> {
  return reply.then(
    () => false,
    (error: unknown) => {
      if (error instanceof ConnectionEndedError) throw error;
      return troubleOf(error).cause === "no-permission";
    },
  );
}

/** A test lock passes beside a rival list, where a process would be refused or warn (G17). */
function besideRivals(member: Member): Member {
  const fleet = member.voter?.home.fleet;
  const own = fleet instanceof RedisFleet ? fleet.lists?.own : undefined;
  const rival = own && rivalInUse(own);
  if (own === undefined || rival === undefined) return member;
  const [{ health }, detail] = [member, describedRival(rival)];
  if (isRefused(own)) return { ...member, health: { ...health, state: "excluded", votes: false, detail } };
  return health.node === rival.node ? { ...member, health: { ...health, warning: detail } } : member;
}
