/** Routes each call to the shard of its keys. Most lockers have one shard. */
import { type AcquireCall, checkKeys, nodeKeyOf } from "./call.ts";
import type { AcquireFailure } from "../waiting/failures.ts";
import type { Instant } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import { ConfigError, LockerClosedError, OptionRangeError } from "../errors.ts";
import { Lease, ownLease } from "../lease/lease.ts";
import { LockKeys } from "../lease/lock-keys.ts";
import type { LeaseToken } from "../lease/terms.ts";
import type { Fleet, FleetNodeState } from "../quorum/fleet.ts";
import { deadlineOf, despitePauses, type Question, type Wait } from "../waiting/patience.ts";
import { shownName } from "../support/text.ts";
import { inspectAll, type Inspection } from "../recipes/inspection.ts";
import { verify } from "../quorum/reads.ts";
import { init, initIfUnused, type InitTerms } from "./init.ts";
import { rendezvous } from "./rendezvous.ts";
import { Shard, type ShardContext } from "./shard.ts";

type Verified = "held" | "gone" | "unknown";

/** `inspect` is for diagnosis, so it bears a stall and then shows the outage. */
const DIAGNOSIS = { withinMs: 2_500 };

export class Shards {
  readonly all: Shard[] = [];
  readonly #context: ShardContext;
  readonly #shardOf: (nodeKeys: readonly string[]) => Shard | undefined;
  /** The `init` of `first-use`. Calls wait for it as they do for the first connections. */
  #starting: Promise<void> | undefined;

  constructor(context: ShardContext) {
    this.#context = context;
    try {
      for (const each of context.settings.shards) this.all.push(new Shard(each, context));
      refuseSharedServers(this.all);
    } catch (error) {
      for (const shard of this.all) void shard.close(context.closing);
      throw error;
    }
    this.#shardOf = rendezvous(this.all);
    const { initsIfUnused, mode, readOnly } = context.settings;
    if (initsIfUnused && mode !== "memory" && !readOnly)
      this.#starting = initIfUnused(this.all, context).finally(() => (this.#starting = undefined));
  }

  of(nodeKeys: readonly string[]): Shard {
    return this.#shardOf(nodeKeys) ?? this.#throwKeysSpanShards(nodeKeys);
  }

  fleetOf(nodeKeys: readonly string[]): Fleet {
    return this.of(nodeKeys).fleets.of(nodeKeys);
  }

  /** Not async: an open shard costs no extra promise. May throw synchronously. */
  acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const shard = this.#shardFor(call);
    const isReady = shard.isOpen && this.#starting === undefined && !call.inThread;
    return isReady ? shard.acquirer.acquire(call) : this.#acquireLater(call, shard);
  }

  #acquireLater(call: AcquireCall, shard: Shard): Promise<Lease | AcquireFailure> {
    if (call.inThread) return this.#withThread(call, shard, (later) => shard.acquirer.acquire(later));
    return this.#whenOpen(call, shard, () => shard.acquirer.acquire(call));
  }

  /** Undefined if another holder has the lock. */
  async claim(call: AcquireCall): Promise<Lease | undefined> {
    const result = await this.acquire(call);
    if (result instanceof Lease) return ownLease(result, call);
    const tried = await this.of(call.nodeKeys).failures.attempt(result, call);
    if (tried.outcome === "held") return undefined;
    throw tried.error;
  }

  async adopt(call: AcquireCall, token: LeaseToken): Promise<Lease> {
    const shard = this.#shardFor(call);
    const adopt = () => shard.acquirer.adopt(call, token);
    return call.inThread ? this.#withThread(call, shard, adopt) : this.#whenOpen(call, shard, adopt);
  }

  deadlineOf(wait: Wait & Pick<AcquireCall, "nodeKeys">): Instant {
    return deadlineOf(wait, this.fleetOf(wait.nodeKeys), this.#context);
  }

  error(failure: AcquireFailure, call: AcquireCall): Promise<unknown> {
    return this.of(call.nodeKeys).failures.error(failure, call);
  }

  ownsLease(lease: Lease): boolean {
    return this.all.some(({ acquirer }) => acquirer.ownsLease(lease));
  }

  async opened(nodeKeys: readonly string[]): Promise<Shard> {
    this.throwIfClosed();
    const shard = this.of(nodeKeys);
    await this.#started();
    await shard.opened();
    this.throwIfClosed();
    return shard;
  }

  async inspect(
    key: string,
    limits: Pick<Question<never>, "withinMs" | "signal"> = DIAGNOSIS,
  ): Promise<Inspection> {
    this.throwIfClosed();
    const nodeKey = nodeKeyOf(key, this.#context.settings);
    const shard = await this.opened([nodeKey]);
    const found = await despitePauses(this.#context, () => this.fleetOf([nodeKey]), {
      ...limits,
      ask: () => inspectAll(key, nodeKey, shard),
      isDecided: ({ state }) => state !== "unknown",
    });
    if (found.state === "unknown") this.throwIfClosed();
    return found;
  }

  async verify(token: Pick<LeaseToken, "keys" | "holder">): Promise<Verified> {
    const { settings } = this.#context;
    const { keys, holder } = token ?? {};
    if (typeof holder !== "string" || holder === "")
      throw new OptionRangeError("token", "have the keys and the holder of a lease", token);
    checkKeys(keys, settings.nodePrefixes);
    const { nodeKeys } = new LockKeys(keys, {}, settings);
    await this.opened(nodeKeys);
    const fleetOf = () => this.fleetOf(nodeKeys);
    const ask = () => verify(fleetOf(), nodeKeys, holder, "token");
    return despitePauses(this.#context, fleetOf, { ask, isDecided: (found) => found !== "unknown" });
  }

  async init(terms: InitTerms): Promise<readonly FleetNodeState[]> {
    this.throwIfClosed();
    if (this.#context.settings.readOnly)
      throw new ConfigError("init needs a locker without the option readOnly");
    const states = await init(this.all, terms, this.#context);
    for (const { fleets } of this.all) if (fleets.fault !== undefined) throw fleets.fault;
    return states;
  }

  async ready(wait: Pick<Wait, "waitMs" | "isBounded">, signal: AbortSignal | undefined): Promise<void> {
    this.throwIfClosed();
    const { clock, closing } = this.#context;
    await this.#started(signal);
    const ready = this.all.map((shard) => shard.ready(wait, signal));
    await within(clock, Infinity, Promise.all(ready), [closing]);
    this.throwIfClosed();
  }

  throwIfClosed(): void {
    if (this.#context.closing.aborted) throw new LockerClosedError();
  }

  async #started(signal?: AbortSignal): Promise<void> {
    const { clock, closing } = this.#context;
    if (this.#starting !== undefined) await within(clock, Infinity, this.#starting, [signal, closing]);
  }

  /** Throws if the call must not start. */
  #shardFor(call: AcquireCall): Shard {
    this.throwIfClosed();
    call.signal?.throwIfAborted();
    return this.of(call.nodeKeys);
  }

  #throwKeysSpanShards(nodeKeys: readonly string[]): never {
    const homes = nodeKeys.map((key) => this.#shardOf([key])?.name);
    const [home = ""] = homes;
    const other = homes.findIndex((each) => each !== home);
    const rule = `live on one shard (${shownName(nodeKeys[0])} on ${home}, ${shownName(nodeKeys[other])} on ${homes[other] ?? "none"}); a common {tag} in them keeps keys together`;
    throw new OptionRangeError("keys", rule, nodeKeys.length);
  }

  /** The thread's start doesn't count towards `waitMs`, like the first connections. */
  async #withThread<T>(call: AcquireCall, shard: Shard, make: (call: AcquireCall) => Promise<T>): Promise<T> {
    const { clock, closing, thread } = this.#context;
    const askedAt = clock.coarseNow();
    await within(clock, Infinity, thread.ready(), [call.signal, closing]);
    const later = { ...call, began: call.began + (clock.coarseNow() - askedAt) };
    return this.#whenOpen(later, shard, () => make(later));
  }

  async #whenOpen<T>(call: AcquireCall, shard: Shard, make: () => Promise<T>): Promise<T> {
    const { began, waitMs, signal } = call;
    await this.#started(signal);
    if (!shard.isOpen) await shard.opened(began + waitMs, signal);
    const isClosing = this.#context.closing.aborted;
    if (!isClosing && signal?.aborted !== true) return make();
    const error: unknown = isClosing ? new LockerClosedError() : signal?.reason;
    throw await shard.failures.error({ kind: "given-up", error }, call);
  }
}

function refuseSharedServers(shards: readonly Shard[]): void {
  const homes = new Map<string, string>();
  for (const { name, fleets } of shards) {
    for (const node of fleets.all.flatMap(({ voters }) => voters)) {
      const other = homes.get(node.name);
      if (other !== undefined)
        throw new ConfigError(
          `shards: ${node.name} is in ${shownName(other)} and in ${shownName(name)}; shards share no server`,
        );
      homes.set(node.name, name);
    }
  }
}
