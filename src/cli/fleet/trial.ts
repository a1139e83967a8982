/**
 * Proves that a node votes by taking a test lock on it, with the library's own connections, guard and scripts. An unadmitted node
 * stays unadmitted, and is only checked for what an admission and a lock need. A trial writes its own key, a fence that expires
 * within 2 s, and the ttl that every grant records in the marker (N3).
 */
import { setTimeout as sleep } from "node:timers/promises";

import { Latch } from "../../clock/latch.ts";
import { SystemClock } from "../../clock/system-clock.ts";
import { validityMs } from "../../clock/validity.ts";
import { Slot } from "../../cluster/slot-node.ts";
import { Events } from "../../events.ts";
import { RedisFleet } from "../../fleet/fleet.ts";
import { conflictingList, describedList, type OtherList } from "../../fleet/other-lists.ts";
import { RedisNode } from "../../fleet/redis-node.ts";
import type { LockerOptions, NodeReport } from "../../index.ts";
import { machine } from "../../locker/environment.ts";
import { Shard } from "../../locker/shard.ts";
import type { FleetNodeState } from "../../node/fleet.ts";
import { noticeChannel } from "../../node/key-names.ts";
import { PROBE_PREFIX } from "../../node/key-scan.ts";
import type { Faulted, LockNode, NodeSnapshot } from "../../node/lock-node.ts";
import { NEUTRAL_ADMISSION } from "../../node/memory/node-admission.ts";
import { resolveOptions, type Settings } from "../../options/settings.ts";
import type { ShardSettings } from "../../options/shard-settings.ts";
import type { AttemptRequest } from "../../protocol/contract.ts";
import type { NodeInput } from "../../redis/connection.ts";
import { messageOf } from "../../text.ts";
import { FleetReader } from "./fleet-reader.ts";
import { createDirectClient, nodeName } from "./node-client.ts";
import { isReadOnlyUser } from "./read-only-user.ts";
import type { NodeHealth } from "./verdict.ts";

export type Trial = NodeHealth & { readonly notice: NoticeTrial };

/** `untried`: there was no lock to release, or notices are off. */
interface NoticeTrial {
  readonly outcome: "heard" | "unheard" | "untried";
  readonly detail: string;
}

/** A node that takes longer to connect would not vote in time either. */
const TIMEOUT_MS = 2_000;
const POLL_MS = 10;
/** The pause between two rounds of trials. */
const ROUND_PAUSE_MS = 3_000;
/** The shorter pause after a node's state has changed. */
const ROUND_PAUSE_MIN_MS = 250;
/** A notice takes half a round trip. The rest allows for a busy host. */
const NOTICE_MS = 1_000;
/** Short, so that a trial leaves nothing behind. */
const FENCE_TTL_MS = 1_000;
const TRIAL_TTL_MS = 1_000;

/** Has both ids but the wrong separator, so the script admits nothing, even on a server without INFO in scripts. */
const NO_INCARNATION = `${"0".repeat(40)}-${"0".repeat(40)}`;

const UNTRIED: NoticeTrial = { outcome: "untried", detail: "there was no lock to release" };
const SWITCHED_OFF: NoticeTrial = { outcome: "untried", detail: "switched off (notify: false)" };

/** Tries a lock and a release notice on each node. In a cluster, the nodes are the masters. */
export async function tryNodes(
  shard: ShardSettings,
  settings: Settings,
  keyPrefix: string,
): Promise<readonly Trial[]> {
  const isCluster = settings.mode === "cluster";
  await using trials = new Trials({ ...settings, shards: [shard] }, keyPrefix);
  const subscribers = shard.nodes.map((input) => new Subscription(input, machine.entropy.unique()));
  try {
    await Promise.all([trials.opened(), ...subscribers.map((each) => settings.notify && each.open())]);
    await trials.round(({ name }, index) =>
      isCluster ? subscribers.find(({ node }) => node === name) : subscribers[index],
    );
    const found = trials.nodes();
    const notices = await Promise.all(
      subscribers.map((each) => (settings.notify ? each.notice() : Promise.resolve(SWITCHED_OFF))),
    );
    return subscribers.map(({ node: name }, index) => {
      const health = isCluster ? found.find(({ node }) => node === name) : found[index];
      return { ...(health ?? { ...NOT_A_MASTER, node: name }), notice: notices[index] ?? UNTRIED };
    });
  } finally {
    for (const each of subscribers) each.close();
  }
}

const NOT_A_MASTER = {
  state: "unreachable",
  votes: false,
  detail: "the cluster does not name it as a master",
} as const;

/** Runs `work` with a reader whose node states come from repeated trials, or from the markers if the user may not write. */
export async function withTrials<T>(
  options: LockerOptions,
  work: (reader: FleetReader) => Promise<T>,
): Promise<T> {
  await using trials = new Trials(resolveOptions(options));
  await using reader = await FleetReader.create(trials, options);
  void trials.repeat();
  return await work(reader);
}

/** Takes test locks on each node of a locker with these settings. */
class Trials implements AsyncDisposable {
  readonly #settings: Settings;
  readonly #keyPrefix: string;
  readonly #shards: readonly Shard[];
  readonly #closing = new AbortController();
  readonly #clock = new SystemClock(
    machine.clocks(),
    () => {},
    () => {},
  );
  /** Undefined before the first round. */
  #last: ReadonlyMap<LockNode | undefined, TrialResult> | undefined;

  /** Whether the user of each address is read-only, for the servers that have replied. */
  readonly #isReadOnly = new Map<NodeInput, boolean>();

  constructor(settings: Settings, keyPrefix?: string) {
    const shortLived = { fenceTtlMs: FENCE_TTL_MS, hasFenceTtl: true, lingerMs: 0 };
    this.#settings = { ...settings, ...shortLived, readOnly: true, owner: "doctor" };
    // With a hash tag, the fence and queue keys share the prefix, which the ACL pattern `~holdfast:*` allows.
    this.#keyPrefix = keyPrefix ?? PROBE_PREFIX + (settings.mode === "cluster" ? "" : "{0}");
    const context = {
      settings: this.#settings,
      entropy: machine.entropy,
      clock: this.#clock,
      background: this.#clock,
      events: new Events(undefined),
      closing: this.#closing.signal,
      memory: machine.memory,
      servers: machine.servers,
      warn: () => {},
    };
    this.#shards = settings.shards.map((shard) => new Shard(shard, context));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#shards.map((shard) => shard.close(AbortSignal.abort())));
    this.#clock.close();
  }

  /** The result of the last round, unless a node has failed since. Only the next round can prove a recovery. */
  nodes(): readonly NodeHealth[] {
    return this.#shards.flatMap(({ fleet }) =>
      fleet.state().map((now, index) => {
        if (this.#last === undefined) return { ...now, state: "connecting", votes: false };
        const last = this.#last.get(fleet.nodes[index]);
        const isCurrent =
          last?.stateThen === now.state || now.state === "admitted" || now.state === "unadmitted";
        return last !== undefined && isCurrent ? last.health : { ...now, votes: false };
      }),
    );
  }

  /** Resolves once each node has connected, failed or timed out. */
  async opened(): Promise<void> {
    const isOpen = (): boolean =>
      this.#shards.every(({ fleet }) => fleet.state().every(({ state }) => state !== "connecting"));
    for (let waitedMs = 0; waitedMs < TIMEOUT_MS && !isOpen(); waitedMs += POLL_MS) await sleep(POLL_MS);
  }

  /** Runs rounds until disposal. */
  async repeat(): Promise<void> {
    const { signal } = this.#closing;
    await this.opened();
    while (!signal.aborted) {
      await this.#detectReadOnlyUsers();
      await this.round();
      const dueAt = performance.now() + ROUND_PAUSE_MS;
      do await sleep(ROUND_PAUSE_MIN_MS, undefined, { signal }).catch(() => {});
      while (!signal.aborted && performance.now() < dueAt && !this.#hasChanged());
    }
  }

  /** Runs before the test locks, because a denied lock would mark the node as excluded and reset its connection. */
  async #detectReadOnlyUsers(): Promise<void> {
    const key = this.#settings.keyPrefix + this.#keyPrefix + machine.entropy.unique();
    const asked = this.#shards.flatMap((shard) =>
      shard.fleet.state().flatMap(({ state }, index) => {
        const isSilent = state === "connecting" || state === "unreachable";
        return isSilent || this.#hasReadOnlyUser(shard, index) !== undefined
          ? []
          : this.#addressesFor(shard, index);
      }),
    );
    const answers = [...new Set(asked)].map(async (input) => {
      const isReadOnly = await isReadOnlyUser(input, key);
      if (isReadOnly !== undefined) this.#isReadOnly.set(input, isReadOnly);
    });
    await Promise.all(answers);
  }

  #hasReadOnlyUser(shard: Shard, index: number): boolean | undefined {
    const answers = this.#addressesFor(shard, index).map((input) => this.#isReadOnly.get(input));
    return answers.find((answer) => answer !== undefined);
  }

  /** The configured addresses whose user applies to this node. The masters of a cluster inherit the user of its seeds. */
  #addressesFor({ name }: Shard, index: number): readonly NodeInput[] {
    const { nodes = [] } = this.#settings.shards.find((shard) => shard.name === name) ?? {};
    return this.#settings.mode === "cluster" ? nodes : nodes.slice(index, index + 1);
  }

  #hasChanged(): boolean {
    return this.#shards.some(({ fleet }) =>
      fleet.state().some(({ state }, index) => this.#last?.get(fleet.nodes[index])?.stateThen !== state),
    );
  }

  /** Tries all nodes in parallel, so that the timeouts of dead nodes do not add up. */
  async round(subscriberAt?: (node: LockNode, index: number) => Subscription | undefined): Promise<void> {
    const rounds = this.#shards.map(async (shard) => {
      const { nodes } = shard.fleet;
      const states = shard.fleet.state();
      const tried = nodes.map((node, index) => {
        const state = states[index] ?? { node: node.name, ...NOT_A_MASTER };
        return this.#tryNode(shard, { index, node, state, subscriber: subscriberAt?.(node, index) });
      });
      const [found, conflict] = await Promise.all([Promise.all(tried), findListConflict(shard)]);
      return found.map((each, index) => {
        const fault = each.votes ? this.#clockFault(shard, index) : undefined;
        const weakness = asRedisNode(nodes[index])?.weakness;
        const warning =
          conflict?.node === each.node
            ? `${describedList(conflict, nodes.length)}: if both lists are in use for one key, it can have two holders`
            : undefined;
        const health = fault === undefined ? { ...each, warning, weakness } : excludedHealth(each, fault);
        return [nodes[index], { stateThen: states[index]?.state ?? "", health }] as const;
      });
    });
    this.#last = new Map((await Promise.all(rounds)).flat());
  }

  async #tryNode(shard: Shard, tried: Target): Promise<NodeHealth> {
    const { node, state } = tried;
    const { backend } = shard;
    if (this.#hasReadOnlyUser(shard, tried.index) === true) {
      const votes =
        state.state === "unadmitted" ? this.#votesOnceAdmitted(shard) : state.state === "admitted";
      return { ...state, votes, isUntested: true };
    }
    const key = this.#keyPrefix + backend.tagFor(node) + machine.entropy.unique();
    // An admitted server that refused a request stays `excluded` until one succeeds, so try it too.
    if (node.identity !== undefined && state.state !== "quarantined")
      return this.#takeTestLock(shard, tried, key);
    if (state.state !== "unadmitted" && state.state !== "quarantined") return { ...state, votes: false };
    // A server that has paused writes would block the round.
    const late = sleep(TIMEOUT_MS, `no answer within ${TIMEOUT_MS} ms`, { ref: false });
    const fault = await Promise.race([this.#admissionFault(shard, tried, key), late]);
    if (fault !== undefined) return excludedHealth(state, fault);
    return { ...state, votes: state.state === "unadmitted" && this.#votesOnceAdmitted(shard) };
  }

  /** Acquires and releases a lock. With a subscription, also queues a waiter to test the notice. */
  async #takeTestLock(shard: Shard, { node, state, subscriber }: Target, key: string): Promise<NodeHealth> {
    const protocol = shard.backend.protocolThrough(node);
    const isLongEnough = validityMs(TRIAL_TTL_MS, this.#settings) >= this.#settings.nodeTimeoutMs;
    const request: AttemptRequest = {
      nodeKeys: [key],
      owner: this.#settings.owner,
      // Keep it short: the marker records this ttl, which sets the quarantine after a data loss.
      ttlMs: isLongEnough ? TRIAL_TTL_MS : this.#settings.ttlMs,
      minValidityMs: 0,
    };
    const asked = performance.now();
    let first = await protocol.attempt(request);
    // Retry with a longer timeout, as a real acquire does.
    if (first.kind === "denied" && first.isSilent === true)
      first = await protocol.attempt(request, { timeoutsInARow: 2 });
    const tookMs = performance.now() - asked;
    if (first.kind === "denied") return deniedHealth(state, first.reports());
    if (subscriber?.isListening === true) {
      const queuePlace = { id: subscriber.waiter, since: this.#clock.now(), leavesOthers: false };
      const second = await protocol.attempt(request, { queuePlace: () => queuePlace });
      if (second.kind === "granted") await second.lock.release();
    }
    const { outcome } = await first.lock.release();
    subscriber?.expectNotice();
    if (outcome === "released")
      return {
        ...state,
        state: "admitted",
        votes: true,
        detail: `granted and released a lock in ${tookMs.toFixed(1)} ms`,
      };
    const fault = await this.#releaseFault(node, key, first.lock.holder);
    return excludedHealth(state, `granted a lock, and did not release it in time${fault}`);
  }

  #releaseFault(node: LockNode, key: string, holder: string): Promise<string> {
    const late = new Latch(this.#clock, TIMEOUT_MS);
    return new Promise((resolve) => {
      void late.settled.then(() => resolve(""));
      node.ask({ op: "release", keys: [key], holder, proposal: 1, wakes: false }, (vote) => {
        late.settle();
        resolve(vote.kind === "faulted" ? `: ${vote.detail}` : "");
      });
    });
  }

  /** Why a client could not admit the node or lock on it afterwards. */
  async #admissionFault(
    { backend }: Shard,
    { index, node }: Target,
    key: string,
  ): Promise<string | undefined> {
    const server = asRedisNode(node);
    if (server === undefined) return undefined;
    const askedAt = this.#clock.now();
    const answer = await server.admit({ ...NEUTRAL_ADMISSION, incarnation: NO_INCARNATION });
    if (answer.kind === "faulted") return answer.detail;
    backend.nodeTime?.observe(index, answer.nowUs, askedAt, this.#clock.now());
    // Like a vote, an inspection names the marker and a lock, which a sharded service refuses with CROSSSLOT.
    const snapshot = await new Promise<NodeSnapshot | Faulted>((resolve) => server.inspect([key], resolve));
    if ("kind" in snapshot) return snapshot.detail;
    return (await server.writeFault(key, TRIAL_TTL_MS))?.detail;
  }

  /** G4: whether the node votes right after its admission, without a quarantine. */
  #votesOnceAdmitted({ fleet }: Shard): boolean {
    const { restartGuard } = this.#settings;
    if (restartGuard !== "first-use") return restartGuard === "trust";
    const servers = fleet.nodes.map((node) => (node instanceof RedisNode ? node.status.server : undefined));
    return servers.every((server) => server !== undefined && server.marker === undefined);
  }

  /** Rules C4 and G3: votes whose clocks disagree do not count together. */
  #clockFault({ backend: { nodeTime, quorum } }: Shard, index: number): string | undefined {
    const { clockWindowMs } = this.#settings;
    const now = this.#clock.now();
    if (clockWindowMs === 0 || nodeTime === undefined || nodeTime.known(now) < quorum) return undefined;
    if (nodeTime.agreeing(index, clockWindowMs, now) >= quorum) return undefined;
    const skewMs = Math.round(nodeTime.skewMs(index) ?? 0);
    return `its clock is ${skewMs} ms from the median of the nodes, and fewer than ${quorum} clocks agree within ${clockWindowMs} ms`;
  }
}

interface TrialResult {
  /** The node's state when the round began. */
  readonly stateThen: string;
  readonly health: NodeHealth;
}

interface Target {
  readonly index: number;
  readonly node: LockNode;
  readonly state: FleetNodeState;
  readonly subscriber: Subscription | undefined;
}

/** A node that hangs must not block the round. */
async function findListConflict({ fleet }: Shard): Promise<OtherList | undefined> {
  if (!(fleet instanceof RedisFleet)) return undefined;
  const own = await Promise.race([fleet.lists?.read(), sleep(TIMEOUT_MS, undefined, { ref: false })]);
  return own && conflictingList(own);
}

function asRedisNode(node: LockNode | undefined): RedisNode | undefined {
  const server = node instanceof Slot ? node.fleet.nodes[0] : node;
  return server instanceof RedisNode ? server : undefined;
}

function deniedHealth(state: FleetNodeState, [report]: readonly NodeReport[]): NodeHealth {
  const refused = excludedHealth(state, report?.detail ?? "the node did not grant the test lock");
  return report?.reason === "timeout" ? { ...refused, state: "unreachable" } : refused;
}

function excludedHealth(state: FleetNodeState, detail: string): NodeHealth {
  return { node: state.node, state: "excluded", detail, votes: false };
}

/** A subscriber connection on which one waiter receives release notices. */
class Subscription {
  readonly node: string;
  readonly waiter: string;
  readonly #client: ReturnType<typeof createDirectClient>;
  readonly #heard = new AbortController();
  #fault: string | undefined = "could not subscribe to release notices";
  #isDue = false;

  constructor(input: NodeInput, waiter: string) {
    this.waiter = waiter;
    this.#client = createDirectClient(input);
    this.node = nodeName(this.#client);
  }

  get isListening(): boolean {
    return this.#fault === undefined;
  }

  async open(): Promise<void> {
    let lastError: string | undefined;
    this.#client.on("error", (error: Error) => (lastError = messageOf(error)));
    this.#client.on("message", () => this.#heard.abort());
    try {
      await this.#client.connect();
      await this.#client.subscribe(noticeChannel(this.waiter));
      this.#fault = undefined;
    } catch (error) {
      this.#fault = lastError ?? messageOf(error);
    }
  }

  /** Call after the release: a notice is now due. */
  expectNotice(): void {
    this.#isDue = true;
  }

  async notice(): Promise<NoticeTrial> {
    if (!this.#isDue) return UNTRIED;
    if (this.#fault !== undefined) return { outcome: "unheard", detail: this.#fault };
    const { signal } = this.#heard;
    await sleep(NOTICE_MS, undefined, { signal }).catch(() => {});
    return signal.aborted
      ? { outcome: "heard", detail: "a waiting client was notified of the release" }
      : { outcome: "unheard", detail: `no notification of the release within ${NOTICE_MS} ms` };
  }

  close(): void {
    this.#client.disconnect();
  }
}
