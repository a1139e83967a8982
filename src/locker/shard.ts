/**
 * Shards: nodes that decide together. Most lockers have one; with several, each key lives on one of them. A call is passed to the acquirer of its
 * shard, and what concerns the whole locker is asked of all shards.
 *
 * Rendezvous hashing decides on which shard a key lives: every shard scores every key, and the highest score wins. A new shard therefore only
 * takes keys for itself, a removed shard only gives up its own, and clients need to agree on the names alone. All clients of all versions
 * must compute the same answer: the numbers here are part of the protocol, and a test pins them.
 */
import { Acquirer } from "../acquire/acquirer.ts";
import { type AcquireCall, checkKeys, nodeKeyOf } from "../acquire/call.ts";
import { type AcquireFailure, Failures } from "../acquire/failures.ts";
import type { Instant } from "../clock/clock.ts";
import { Latch, sleep, within } from "../clock/latch.ts";
import { patiently } from "../clock/patiently.ts";
import { heldBy } from "../clock/unref.ts";
import { ConfigError, LockerClosedError, OptionRangeError, QuorumUnreachableError } from "../errors.ts";
import { Lease } from "../lease/lease.ts";
import type { LeaseToken } from "../lease/terms.ts";
import type { Fleet, FleetNodeState } from "../node/fleet.ts";
import { inspectAll, type Inspection, readAll } from "../node/inspection.ts";
import type { NodeSnapshot } from "../node/lock-node.ts";
import { isHeldBy } from "../node/readers.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import type { DetachedLock } from "../protocol/contract.ts";
import { reportsOfStates } from "../protocol/report.ts";
import { doesRedisRun, printable, QUARANTINE_ADVICE, shown } from "../text.ts";
import { type Deciders, decidersOf, type ShardContext } from "./build.ts";
import { leasesAround } from "./using.ts";

/** Between two attempts of `claim`. */
const CLAIM_AGAIN_MS = 100;

/** The shards of a locker: made together, and found by key. */
export class Shards {
  readonly all: Shard[] = [];
  readonly #context: ShardContext;
  readonly #names: readonly HashedName[];

  /** Throws a `ConfigError` where a server belongs to two shards. */
  constructor(context: ShardContext) {
    this.#context = context;
    try {
      for (const each of context.settings.shards) this.all.push(new Shard(each, context));
      refuseTwins(this.all);
    } catch (error) {
      for (const shard of this.all) void shard.close(context.closing);
      throw error;
    }
    this.#names = hashedNames(this.all.map(({ name }) => name));
  }

  /** The shard on which all keys live: a lock of several keys is all or nothing, which no two quorums can be together. */
  of(nodeKeys: readonly string[]): Shard {
    const only = this.all.length === 1 ? this.all[0] : undefined;
    if (only !== undefined) return only; // It needs no hash.
    const homes = nodeKeys.map((key) => rendezvous(key, this.#names)?.name ?? "");
    const [home = ""] = homes;
    const strayed = homes.findIndex((each) => each !== home);
    const shard = this.all.find(({ name }) => name === home);
    if (strayed < 0 && shard !== undefined) return shard;
    const rule = `live on one shard (${shown(nodeKeys[0])} on ${home}, ${shown(nodeKeys[strayed])} on ${homes[strayed] ?? "none"}); a common {tag} in them keeps keys together`;
    throw new OptionRangeError("keys", rule, nodeKeys.length);
  }

  /**
   * One acquire. Throws where the locker is closed or the signal has aborted. Adds no promise, except while the nodes of the shard are met for the first
   * time.
   */
  acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const shard = this.#asked(call);
    return shard.isOpen
      ? shard.acquirer.acquire(call)
      : this.#met(call, shard, () => shard.acquirer.acquire(call));
  }

  /**
   * The lease for the first one who asks; undefined where somebody else has the lock. While too few nodes answer, it asks again until the deadline: a
   * failover must not cost the job of the night. Rejects with a `QuorumUnreachableError` after that.
   */
  async claim(asked: AcquireCall, deadline: Instant): Promise<Lease | undefined> {
    const { clock, closing } = this.#context;
    for (;;) {
      const call = { ...asked, began: clock.coarseNow() };
      const result = await this.acquire(call);
      if (result instanceof Lease) return result;
      const tried = await this.of(call.nodeKeys).failures.attempt(result, call);
      if (tried.outcome === "held") return undefined;
      if (clock.now() + CLAIM_AGAIN_MS >= deadline) throw tried.error;
      await sleep(clock, CLAIM_AGAIN_MS, [call.signal, closing]);
    }
  }

  async adopt(call: AcquireCall, lock: DetachedLock): Promise<Lease> {
    const shard = this.#asked(call);
    return this.#met(call, shard, () => shard.acquirer.adopt(call, lock));
  }

  error(failure: AcquireFailure, call: AcquireCall): Promise<unknown> {
    return this.of(call.nodeKeys).failures.error(failure, call);
  }

  haveMade(lease: Lease): boolean {
    return this.all.some(({ acquirer }) => acquirer.hasMade(lease));
  }

  /** The shard of a key, when its nodes have been met. */
  async opened(nodeKeys: readonly string[]): Promise<Shard> {
    this.refuseClosed();
    const shard = this.of(nodeKeys);
    await shard.opened();
    this.refuseClosed();
    return shard;
  }

  /** See `Locker.inspect`. */
  async inspect(key: string): Promise<Inspection> {
    this.refuseClosed();
    const { clock, settings } = this.#context;
    const nodeKey = nodeKeyOf(key, settings);
    const { quorum, homeOf } = (await this.opened([nodeKey])).deciders;
    return inspectAll(key, nodeKey, await homeOf(nodeKey), quorum, settings.nodeTimeoutMs, clock);
  }

  /**
   * See `Locker.verify`. `held` and `gone` are the answers of a quorum of nodes; everything else is `unknown`. An answer that has waited for longer than its
   * lock had left says nothing any more (K8).
   */
  async verify(token: Pick<LeaseToken, "keys" | "holder">): Promise<"held" | "gone" | "unknown"> {
    const { clock, settings } = this.#context;
    const { keys, holder } = token ?? {};
    if (typeof holder !== "string" || holder === "")
      throw new OptionRangeError("token", "have the keys and the holder of a lease", token);
    const nodeKeys = checkKeys(keys, settings.nodePrefixes).map((key) => settings.keyPrefix + key);
    const { quorum, homeOf } = (await this.opened(nodeKeys)).deciders;
    const { nodes } = await homeOf(nodeKeys[0] ?? "");
    const askedAt = clock.now();
    const heldUntil: Instant[] = [];
    let gone = 0;
    await readAll(nodes, nodeKeys, clock, settings.nodeTimeoutMs, (answer) => {
      if ("kind" in answer) return false;
      if (answer.keys.every((key) => isHeldBy(key, holder)))
        heldUntil.push(askedAt + Math.min(...answer.keys.map((key) => leftMs(key, holder))));
      else gone++;
      return Math.max(heldUntil.length, gone) >= quorum;
    });
    if (gone >= quorum) return "gone";
    const now = clock.now();
    return heldUntil.filter((until) => until > now).length >= quorum ? "held" : "unknown";
  }

  /** See `Locker.init`. */
  async init(resetsFences: boolean): Promise<readonly FleetNodeState[]> {
    this.refuseClosed();
    if (this.#context.settings.readOnly)
      throw new ConfigError("init needs a locker without the option readOnly");
    const states = await Promise.all(this.all.map(({ fleet }) => fleet.init(resetsFences)));
    for (const { fleet } of this.all) {
      const fault = fleet.misconfigured();
      if (fault !== undefined) throw fault;
    }
    return states.flat();
  }

  /** See `Locker.ready`. */
  async ready(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    this.refuseClosed();
    const { clock, closing } = this.#context;
    const ready = this.all.map((shard) => shard.ready(timeoutMs, signal));
    await within(clock, Infinity, Promise.all(ready), [closing]);
    this.refuseClosed();
  }

  refuseClosed(): void {
    if (this.#context.closing.aborted) throw new LockerClosedError();
  }

  #asked(call: AcquireCall): Shard {
    this.refuseClosed();
    call.signal?.throwIfAborted();
    return this.of(call.nodeKeys);
  }

  /** Makes the call when the nodes have been met. */
  async #met<T>(call: AcquireCall, shard: Shard, make: () => Promise<T>): Promise<T> {
    const { began, waitMs, signal } = call;
    if (!shard.isOpen) await shard.opened(began + waitMs, signal);
    const isClosing = this.#context.closing.aborted;
    if (!isClosing && signal?.aborted !== true) return make();
    const error: unknown = isClosing ? new LockerClosedError() : signal?.reason;
    throw await shard.failures.error({ kind: "given-up", error }, call);
  }
}

/** A lock without a ttl, which another program made, does not end. */
function leftMs({ remainingMs, readers }: NodeSnapshot["keys"][number], holder: string): number {
  const ownMs = readers?.find((reader) => reader.holder === holder)?.remainingMs ?? remainingMs;
  return ownMs < 0 ? Infinity : ownMs;
}

function refuseTwins(shards: readonly Shard[]): void {
  const homes = new Map<string, string>();
  for (const { name, fleet } of shards) {
    for (const node of fleet.nodes) {
      const other = homes.get(node.name);
      if (other !== undefined)
        throw new ConfigError(
          `shards: ${node.name} is in ${shown(other)} and in ${shown(name)}; shards share no server`,
        );
      homes.set(node.name, name);
    }
  }
}

/** A dial with its login, a server that loads, an introduction, an admission: each may take as long as a dial. */
const FIRST_CONTACT_STEPS = 4;

export class Shard {
  /** Empty if the locker has no named shards. */
  readonly name: string;
  readonly fleet: Fleet;
  readonly acquirer: Acquirer;
  readonly failures: Failures;
  readonly deciders: Deciders;
  /** Whether no node is being connected to for the first time any more. */
  isOpen = false;
  readonly #context: ShardContext;
  /** Those who wait for the first contact. */
  readonly #callers: Latch[] = [];
  readonly #contactMs: number;

  constructor({ name, nodes }: ShardSettings, context: ShardContext) {
    const { nodeTimeoutMs, connectTimeoutMs } = context.settings;
    this.name = name;
    this.#context = context;
    this.#contactMs = Math.max(nodeTimeoutMs, FIRST_CONTACT_STEPS * connectTimeoutMs);
    this.deciders = decidersOf(nodes, context);
    this.fleet = this.deciders.fleet;
    this.acquirer = new Acquirer({ ...context, ...this.deciders });
    this.failures = new Failures({ ...context, ...this.deciders, around: leasesAround });
  }

  /**
   * Waits for the nodes' first connections, until the deadline, an abort or the end of the locker. Throws a `ConfigError` that they revealed. The
   * deadline is for locks that others hold. Without a connection no first attempt can be made, so those that come to something are waited for; a process
   * that is too busy to read what the nodes say waits longer.
   */
  async opened(deadline: Instant = Infinity, signal?: AbortSignal): Promise<void> {
    const { clock, closing } = this.#context;
    const until = Math.max(clock.now() + this.#contactMs, deadline);
    const contact = new Latch(clock, Infinity, [signal]);
    if (this.#callers.push(contact) === 1) void this.#meet();
    await contact.settled;
    if (this.isOpen) return;
    await within(clock, Math.max(0, until - clock.now()), this.fleet.opened(), [signal, closing]);
    const fault = this.fleet.misconfigured();
    if (fault !== undefined) throw fault;
    this.#look();
  }

  /** The first contact, for all callers together and in the order of their calls: a program may make 100,000 of them before. */
  async #meet(): Promise<void> {
    const { clock, settings, closing } = this.#context;
    const opened = this.fleet.opened();
    const contact = new Latch(clock, Infinity, [closing]);
    const patience = patiently(clock, this.#contactMs, () => contact.settle());
    void (settings.unref ? heldBy(clock, opened) : opened).then(() => contact.settle());
    await contact.settled;
    patience.cancel();
    if (this.fleet.misconfigured() === undefined) this.#look();
    for (const caller of this.#callers.splice(0)) caller.settle();
  }

  #look(): void {
    const states = this.fleet.state();
    this.isOpen = states.every(({ state }) => state !== "connecting");
    this.#tellOfQuarantine(states);
    this.#tellOfSilence(states);
    if (this.fleet.warning !== undefined) this.#context.warn("HOLDFAST_REPLICAS", this.fleet.warning);
    if (this.fleet.weakness !== undefined) this.#context.warn("HOLDFAST_SERVER", this.fleet.weakness);
  }

  /**
   * Waits until a quorum of the nodes may vote; rejects after `timeoutMs`, or when the signal aborts. A caller who aborts with a reason gets the same
   * reason back. The reason of `AbortSignal.timeout` says nothing of the nodes, so the error here reports the nodes instead.
   */
  async ready(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.now() + timeoutMs;
    if (await this.fleet.ready(deadline, signal)) return this.opened(deadline, signal);
    const isGivenUp = signal?.aborted === true;
    if (isGivenUp && !isTimeLimit(signal.reason)) throw signal.reason;
    let what = "the locker cannot become ready, and waiting will not help";
    if (isGivenUp) what = "the locker was not ready before its signal timed out";
    else if (clock.now() >= deadline) what = `the locker was not ready within ${timeoutMs} ms`;
    const cause = isGivenUp ? { cause: signal.reason as unknown } : undefined;
    const reports = reportsOfStates(this.fleet.state());
    throw new QuorumUnreachableError(what, this.deciders.quorum, reports, cause);
  }

  /** Warns once that a quarantine blocks all locks: otherwise users would wait for free locks and not know why. */
  #tellOfQuarantine(states: readonly FleetNodeState[]): void {
    const count = (wanted: FleetNodeState["state"]) => states.filter(({ state }) => state === wanted).length;
    const { quorum } = this.deciders;
    const [able, quarantined] = [count("admitted"), count("quarantined")];
    if (this.#context.settings.readOnly || able >= quorum || able + quarantined < quorum) return;
    const details = states.map(({ node, detail }) => printable(`${node} ${detail}`)).join(", ");
    this.#context.warn(
      "HOLDFAST_QUARANTINE",
      `no lock can be acquired yet, since ${quarantined} of ${states.length} nodes are in quarantine: ${details}. ${QUARANTINE_ADVICE}`,
    );
  }

  /** Asks once whether Redis runs there: otherwise a newcomer waits for the first lock, and reads why at the end of its time. */
  #tellOfSilence(states: readonly FleetNodeState[]): void {
    if (this.#context.settings.readOnly || states.some(({ state }) => state !== "unreachable")) return;
    const details = states.map(({ node, detail }) => `${node} (${detail})`);
    const question = doesRedisRun(details);
    const where = details.join(", ");
    if (question !== "")
      this.#context.warn(
        "HOLDFAST_UNREACHABLE",
        `no lock can be acquired yet: nothing answers at ${where}. ${question}`,
      );
  }

  /** See `Acquirer.close`. */
  async close(hurry: AbortSignal): Promise<void> {
    await this.acquirer.close(hurry);
    await this.fleet.close();
  }
}

/** Whether `AbortSignal.timeout` made the reason, in any realm. */
function isTimeLimit(reason: unknown): boolean {
  return typeof reason === "object" && reason !== null && "name" in reason && reason.name === "TimeoutError";
}

/** The name with the highest score; the alphabetically first of equal ones, since `names` are sorted. */
export function rendezvous(key: string, names: readonly HashedName[]): HashedName | undefined {
  const keyHash = hashOf(taggedPart(key));
  let best: HashedName | undefined;
  let bestScore = -1;
  for (const name of names) {
    const score = mixed(keyHash ^ name.hash);
    if (score > bestScore) [best, bestScore] = [name, score];
  }
  return best;
}

interface HashedName {
  readonly name: string;
  readonly hash: number;
}

export function hashedNames(names: readonly string[]): HashedName[] {
  return [...names].sort().map((name) => ({ name, hash: mixed(hashOf(name)) }));
}

/** The hash tag of a key, as in Redis Cluster: the non-empty text between the first `{` and the next `}`; without one, the whole key. */
function taggedPart(key: string): string {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open + 1);
  return close > open + 1 ? key.slice(open + 1, close) : key;
}

/** FNV-1a of the UTF-8 bytes, with 32 bits. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const byte of Buffer.from(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

/** The finalizer of MurmurHash3: each input bit changes about half of the output bits. */
function mixed(hash: number): number {
  let bits = hash;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}
