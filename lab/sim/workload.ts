/**
 * What a locker does in a swarm run: it acquires in every way that the library offers, holds for a random time, writes to a fenced
 * resource, and sometimes misuses its lease, for example by writing after it expired.
 */
import slotOf from "cluster-key-slot";

import {
  type AcquireOptions,
  AcquireTimeoutError,
  ConfigError,
  type Lease,
  LeaseLostError,
  type LeaseToken,
  LockerClosedError,
  OptionRangeError,
  QuorumUnreachableError,
  type Semaphore,
} from "../../src/index.ts";
import type { FencedStore } from "../history/fenced-store.ts";
import type { Operation } from "../history/history.ts";
import { STALE_MS } from "../history/truth.ts";
import type { Contender } from "./contender.ts";
import { permitsOf } from "./plan.ts";
import type { Prng } from "./prng.ts";
import { MANDATE_MS } from "./promised.ts";
import type { RunContext } from "./recorder.ts";
import { POOL, semaphoreOf } from "./semaphores.ts";

export interface Site extends RunContext {
  readonly resource: FencedStore;
  /** The open lockers of the live processes. */
  readonly contenders: () => readonly Contender[];
  readonly isFaultyPhase: () => boolean;
}

type CallOptions = Omit<AcquireOptions, "retry"> & { readonly minValidityMs: number };

/** With `isInStep`, sections begin at multiples of this time. */
const STEP_MS = 5_000;
/** The longest times of a section, in ttls. */
const HOLDS = [0, 0.02, 0.1, 0.5, 2];
const MIXED_HOLDS = [0.02, 0.1, 0.5, 2, 6];
const LONG_HOLDS = [0.02, 0.5, 3, 10, 10];

export class Workload {
  readonly #client: Contender;
  readonly #site: Site;
  readonly #prng: Prng;

  constructor(client: Contender, site: Site, prng: Prng) {
    this.#client = client;
    this.#site = site;
    this.#prng = prng;
  }

  /** Runs one critical section after another until the faulty phase ends. */
  async run(): Promise<void> {
    const { process } = this.#client;
    const { plan, isFaultyPhase } = this.#site;
    while (isFaultyPhase() && !this.#client.isClosed) {
      const pauseMs = this.#prng.pick([0, 20, 200, 1_000]) * this.#prng.next();
      await process.sleep(plan.isInStep ? STEP_MS - (process.localNow % STEP_MS) : pauseMs);
      await (plan.permits > 0 && this.#prng.chance(0.5) ? this.#withPermit() : this.#withLock());
    }
  }

  /** L1: after healing, the locker acquires each key within `waitMs`. */
  async confirm(waitMs: number): Promise<void> {
    const { keys, permits } = this.#site.plan;
    for (const key of keys) await this.#confirm(key, () => this.#client.locker.acquire(key, { waitMs }));
    if (permits > 0) await this.#confirm(POOL, () => this.#pool().acquire({ waitMs }));
  }

  /** The first try may fail: a clock jump that the locker only now notices ends its wait at once, and so does a login that failed before its repair (R1). */
  async #confirm(key: string, acquire: () => Promise<Lease>, mustSucceed = false): Promise<void> {
    const { log } = this.#client;
    const op = log.acquiring([key], mustSucceed);
    try {
      const lease = await acquire();
      log.acquired(op, lease, this.#site.plan.ttlMs / 10);
      log.add({ type: "releasing", op });
      await lease.release();
    } catch (error) {
      log.add({ type: "not-acquired", op, code: codeOf(error) });
      if (mustSucceed) return;
      await this.#client.process.sleep(STALE_MS);
      await this.#confirm(key, acquire, true);
    }
  }

  #pool(): Semaphore {
    return semaphoreOf(this.#client.locker, POOL, permitsOf(this.#site.plan, this.#client.role.index));
  }

  #withLock(): Promise<void> {
    const { locker, log } = this.#client;
    const keys = this.#drawKeys();
    const options = { ...this.#drawOptions(), ...this.#drawSharing(keys) };
    return this.#call(keys, options, async (op) => {
      if (!this.#site.plan.hasAllWork || !this.#prng.chance(0.3))
        return this.#hold(op, await locker[this.#drawMethod()](keys, options), options);
      await locker.using(keys, options, async (lease) => {
        log.acquired(op, lease, promisedValidityMs(options));
        await this.#workUnder(op, lease);
        log.add({ type: "releasing", op });
      });
      log.add({ type: "released", op, outcome: "released" });
    });
  }

  /** The call names no key, because the semaphore picks the slot. */
  #withPermit(): Promise<void> {
    const options = { ...this.#drawOptions(), all: this.#prng.chance(0.15) };
    return this.#call([], options, async (op) =>
      this.#hold(op, await this.#pool()[this.#drawMethod()](options), options),
    );
  }

  /** Records a call, and rethrows any error that the run's faults do not explain. */
  async #call(
    keys: readonly string[],
    { signal, waitMs }: Pick<CallOptions, "signal" | "waitMs">,
    section: (op: Operation) => Promise<void>,
  ): Promise<void> {
    const { plan } = this.#site;
    const op = this.#client.log.acquiring(keys, false, waitMs);
    try {
      this.#mayStop();
      await section(op);
    } catch (error) {
      const isExpected =
        [AcquireTimeoutError, QuorumUnreachableError].some((kind) => error instanceof kind) ||
        (error instanceof LockerClosedError && this.#client.isClosed) ||
        (error instanceof LeaseLostError && plan.hasAllWork) ||
        // Two names led to one server when the locker first connected.
        (error instanceof ConfigError && plan.faults.has("lead to a twin")) ||
        (signal?.aborted === true && error === signal.reason);
      if (!isExpected) throw error;
      this.#client.log.add({ type: "not-acquired", op, code: codeOf(error) });
    }
  }

  #drawMethod(): "tryAcquire" | "acquire" {
    return this.#prng.chance(0.3) ? "tryAcquire" : "acquire";
  }

  /** The keys of one lock must be on one shard, and in a cluster in one hash slot. */
  #drawKeys(): readonly string[] {
    const { keys, isInStep, mode } = this.#site.plan;
    const { locker } = this.#client;
    if (isInStep) return [this.#prng.pick(keys)];
    if (!this.#prng.chance(0.2)) return [this.#prng.pick(["red", ...keys])];
    const homeOf = (key: string) => (mode === "cluster" ? slotOf(key) : locker.shardOf(key));
    return keys.filter((key) => homeOf(key) === homeOf("red"));
  }

  #drawSharing(keys: readonly string[]): Pick<AcquireOptions, "shared"> {
    if (!this.#site.plan.hasReaders || this.#prng.chance(1 / 3)) return {};
    return { shared: this.#prng.chance(0.8) ? true : keys.slice(0, 1) };
  }

  #drawOptions(): Omit<CallOptions, "shared"> {
    const { process } = this.#client;
    const { plan } = this.#site;
    const prng = this.#prng;
    const isLonger = prng.chance(plan.hasLongLocks ? 0.9 : 0.3);
    const ttlMs = isLonger ? prng.int(plan.ttlMs, plan.maxTtlMs) : plan.ttlMs;
    // C1: a longer ttl gives no more validity than the horizon, which is at least the plan's ttl.
    const minValidityMs = plan.ttlMs * prng.pick([0.05, 0.1, 0.3]);
    // Only leases with the locker's default ttl are extended together.
    if (plan.isInStep) return { minValidityMs: plan.ttlMs / 10, autoExtend: true, waitMs: plan.ttlMs };
    const giveUp = new AbortController();
    if (prng.chance(0.1))
      void process.sleep(prng.between(0, ttlMs)).then(() => giveUp.abort(new Error("given up")));
    return {
      ttlMs,
      minValidityMs,
      autoExtend: prng.chance(plan.hasLongHolds ? 0.9 : 0.5),
      signal: giveUp.signal,
      waitMs: prng.pick([0, 0.2, 1, 3]) * (plan.hasLongLocks ? plan.ttlMs : ttlMs),
      maxHoldMs: prng.chance(0.1) ? prng.between(0.2, 3) * ttlMs : undefined,
    };
  }

  async #hold(op: Operation, lease: Lease | undefined, options: CallOptions): Promise<void> {
    const { log } = this.#client;
    if (lease === undefined) return log.add({ type: "not-acquired", op, code: "CONTENDED" });
    log.acquired(op, lease, promisedValidityMs(options));
    await this.#workUnder(op, lease);
    if (this.#site.plan.hasAllWork && this.#prng.chance(0.3)) return this.#detach(op, lease);
    await this.#release(op, lease);
  }

  async #release(op: Operation, lease: Lease): Promise<void> {
    this.#client.log.add({ type: "releasing", op });
    this.#mayStop();
    const { outcome } = await lease.release();
    this.#client.log.add({ type: "released", op, outcome });
  }

  /** After a random delay, any locker with the same prefix tries to adopt the lease. */
  async #detach(op: Operation, lease: Lease): Promise<void> {
    const { log, keyPrefix } = this.#client;
    const { plan, contenders } = this.#site;
    log.add({ type: "detached", op });
    this.#mayStop();
    const token = await lease.detach().catch(ignoring(LeaseLostError));
    if (token === undefined) return;
    // A process that is paused in this turn cannot pass the token on before it resumes.
    await this.#client.process.sleep(0);
    const next = this.#prng.pick([
      this.#client,
      ...contenders().filter((each) => each.keyPrefix === keyPrefix),
    ]);
    await next.process.sleep(
      this.#prng.pick([0, 0.1, plan.hasLongLocks ? 6 : 1]) * plan.ttlMs * this.#prng.next(),
    );
    await new Workload(next, this.#site, this.#prng).#adopt(token, op);
  }

  #adopt(token: LeaseToken, from: Operation): Promise<void> {
    const { locker, log } = this.#client;
    const { plan } = this.#site;
    const minValidityMs = 0.2 * plan.ttlMs;
    return this.#call(token.keys, {}, async (op) => {
      const lease = await locker.adopt(token, {
        ttlMs: token.ttlMs,
        minValidityMs,
        autoExtend: this.#prng.chance(0.5),
      });
      log.acquired(op, lease, minValidityMs, from);
      await this.#workUnder(op, lease);
      await this.#release(op, lease);
    });
  }

  #sectionMs(): number {
    const { plan } = this.#site;
    // A lease with a short ttl must be able to outlast a failover too.
    const unitMs = Math.max(plan.ttlMs, plan.topology === undefined ? 0 : MANDATE_MS);
    const holds = plan.hasLongHolds ? LONG_HOLDS : plan.hasLongLocks ? MIXED_HOLDS : HOLDS;
    return this.#prng.pick(holds) * unitMs * this.#prng.next();
  }

  async #workUnder(op: Operation, lease: Lease): Promise<void> {
    const { plan, isFaultyPhase } = this.#site;
    const { process, log, role } = this.#client;
    const prng = this.#prng;
    if (role.traits.includes("signal listener blocks"))
      lease.signal.addEventListener("abort", () => this.#client.mayBlock("signal listener blocks", 1));
    const sectionMs = this.#sectionMs();
    const endsAt = process.localNow + sectionMs;
    while (process.localNow < endsAt && isFaultyPhase()) {
      await process.sleep(prng.next() * Math.max(1, Math.min(sectionMs / 3, plan.ttlMs)));
      const askedAt = process.localNow;
      const isHeld = lease.isHeld();
      log.add({ type: "asked", op, isHeld }, askedAt);
      // One in four writes regardless, like a holder that was paused between `isHeld` and its write.
      if (isHeld || prng.chance(0.25)) this.#write(op, lease);
      await this.#exercise(op, lease);
      if (!isHeld && prng.chance(plan.hasLongLocks ? 0.3 : 0.8)) break;
    }
    if (prng.chance(0.05)) this.#write(op, lease);
  }

  async #exercise(op: Operation, lease: Lease): Promise<void> {
    const { hasReaders, ttlMs, maxTtlMs } = this.#site.plan;
    const tolerate = ignoring(LeaseLostError, QuorumUnreachableError);
    this.#mayStop();
    if (hasReaders && this.#prng.chance(0.2)) {
      this.#client.log.add({ type: "shared", op });
      await lease.downgrade().catch(tolerate);
    }
    if (this.#prng.chance(0.3))
      await lease.extend(this.#prng.pick([undefined, ttlMs, maxTtlMs])).catch(tolerate);
    if (this.#prng.chance(0.1)) await this.#check(op, async () => (await lease.verify()) === "held");
    if (this.#site.plan.hasLongLocks && this.#prng.chance(0.3))
      await this.#check(op, async () => (await lease.refresh().catch(tolerate)) !== undefined);
  }

  /** A check that succeeds says that the lease was held when it began. */
  async #check(op: Operation, isHeld: () => Promise<boolean>): Promise<void> {
    const { log, process } = this.#client;
    const askedAt = process.localNow;
    if (await isHeld()) log.add({ type: "asked", op, isHeld: true }, askedAt);
  }

  /** Pauses the process while the requests or replies of its next call are in flight. */
  #mayStop(): void {
    const { plan, simulation, recorder, isFaultyPhase } = this.#site;
    if (!plan.faults.has("stop a client in a call") || !this.#prng.chance(0.2)) return;
    // L5 is judged from the end of the faults.
    if (plan.topology !== undefined && !isFaultyPhase()) return;
    const { clock, network } = simulation;
    const ms = this.#prng.pick([0.3, 0.7, 1, 2]) * plan.ttlMs * this.#prng.next();
    clock.at(clock.now() + 3 * network.weather.delayMsMax * this.#prng.next(), () => {
      recorder.fault("stop a client in a call", this.#client.process.name);
      this.#client.process.stop(ms);
    });
  }

  /** The write arrives after a network delay. Readers do not write to the keys that they share. */
  #write(op: Operation, { keys, fence, shared }: Lease): void {
    const { simulation, resource } = this.#site;
    const { process, log } = this.#client;
    simulation.clock.at(process.localNow + simulation.network.delayMs(), () => {
      for (const key of log.nodeKeys(keys.filter((each) => !shared.includes(each)))) {
        const isStored = resource.write(key, fence);
        log.add({ type: "write", op, key, fence, isStored }, simulation.clock.now());
      }
    });
  }
}

/** `maxHoldMs` may cut a lease shorter than `minValidityMs`. */
function promisedValidityMs({ minValidityMs, maxHoldMs }: CallOptions): number {
  return maxHoldMs === undefined ? minValidityMs : 0;
}

function ignoring(...kinds: (new (...args: never[]) => Error)[]): (error: unknown) => undefined {
  return (error) => {
    if (!kinds.some((kind) => error instanceof kind)) throw error;
  };
}

function codeOf(error: unknown): string {
  if (error instanceof OptionRangeError) return error.message;
  return error instanceof Error && "code" in error ? String(error.code) : "ABORTED";
}
