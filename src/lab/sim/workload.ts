/**
 * The work of the clients of a swarm run: acquire locks in every way that the library offers, hold them for random times, write to a resource
 * that checks fences, and now and then misuse a lease, such as by writing after its end.
 */
import {
  AcquireTimeoutError,
  ConfigError,
  LeaseLostError,
  LockerClosedError,
  OptionRangeError,
  QuorumUnreachableError,
} from "../../errors.ts";
import type { Operation } from "../history/history.ts";
import type { Lease } from "../../lease/lease.ts";
import type { LeaseToken } from "../../lease/terms.ts";
import type { Semaphore } from "../../locker/semaphore/semaphore.ts";
import type { AcquireOptions } from "../../options/options.ts";
import { permitsOf, type Plan } from "./plan.ts";
import type { Prng } from "./prng.ts";
import type { Recorder } from "./recorder.ts";
import { semaphoreOf } from "./semaphores.ts";
import type { Client, Simulation } from "./simulation.ts";
import type { FencedStore } from "../history/fenced-store.ts";

export interface Site {
  readonly plan: Plan;
  readonly simulation: Simulation;
  readonly recorder: Recorder;
  readonly resource: FencedStore;
  /** The clients that live now. */
  readonly clients: () => readonly Client[];
  /** Whether the faulty phase goes on. */
  isOn: () => boolean;
  /** Whether an operator has put another client in the place of this one, which only ends its work. */
  isReplaced: (client: Client) => boolean;
}

/** Acquires and releases locks until the faulty phase is over. */
export async function work(client: Client, index: number, site: Site, prng: Prng): Promise<void> {
  const { process } = client;
  while (site.isOn() && !site.isReplaced(client)) {
    const pauseMs = prng.pick([0, 20, 200, 1_000]) * prng.next();
    await process.sleep(site.plan.isInStep ? STEP_MS - (process.localNow % STEP_MS) : pauseMs);
    await oneSection(client, index, site, prng);
  }
}

const STEP_MS = 5_000;

/** After the healing every client acquires every key once, within `waitMs`. */
export async function confirm(client: Client, site: Site, waitMs: number): Promise<void> {
  for (const key of site.plan.keys) {
    // A jump of the client's own clock that is noticed only now may end the first try before any time has passed.
    const acquire = () => client.locker.acquire(key, { waitMs });
    if (!(await confirmed(client, key, site, acquire, false)))
      await confirmed(client, key, site, acquire, true);
  }
  if (site.plan.permits === 0) return;
  const permit = () => poolOf(client, site).acquire({ waitMs });
  if (!(await confirmed(client, POOL, site, permit, false)))
    await confirmed(client, POOL, site, permit, true);
}

/** The semaphore that all clients of a run share. */
const POOL = "pool";

function poolOf({ process, locker }: Client, { plan }: Site): Semaphore {
  return semaphoreOf(locker, POOL, permitsOf(plan, process.name));
}

async function confirmed(
  client: Client,
  key: string,
  site: Site,
  acquire: () => Promise<Lease>,
  mustSucceed: boolean,
): Promise<boolean> {
  const { process } = client;
  const { recorder, plan } = site;
  const op = recorder.acquiring(process, [key], mustSucceed);
  try {
    const lease = await acquire();
    recorder.acquired(op, process, lease, plan.ttlMs / 10);
    recorder.releasing(op, process);
    await lease.release();
    return true;
  } catch (error) {
    notAcquired(op, client, site, codeOf(error));
    return false;
  }
}

async function oneSection(client: Client, index: number, site: Site, prng: Prng): Promise<void> {
  const { plan, recorder } = site;
  const { process, locker } = client;
  if (plan.permits > 0 && prng.chance(0.5)) return withPermit(client, index, site, prng);
  const keys = drawKeys(locker, plan, prng);
  const options = { ...drawOptions(client, index, plan, prng), ...drawSharing(keys, plan, prng) };
  const op = recorder.acquiring(process, keys, false);
  try {
    mayStop(client, site, prng);
    if (plan.hasAllWork && prng.chance(0.3)) return await inBody(op, client, site, prng, keys, options);
    const lease = await (prng.chance(0.3) ? locker.tryAcquire(keys, options) : locker.acquire(keys, options));
    if (lease === undefined) return notAcquired(op, client, site, "CONTENDED");
    recorder.acquired(op, process, lease, boundOf(options));
    await hold(op, lease, client, site, prng);
  } catch (error) {
    const isLost = plan.hasAllWork && error instanceof LeaseLostError;
    if (!isLost && !isExpected(error, site, options.signal)) throw error;
    notAcquired(op, client, site, codeOf(error));
  }
}

function drawKeys(locker: Client["locker"], { keys, isInStep }: Plan, prng: Prng): readonly string[] {
  if (isInStep) return [keys[prng.int(0, keys.length - 1)] ?? "red"];
  return prng.chance(0.2) ? together(keys, locker) : [prng.pick(["red", ...keys])];
}

/** Two of three calls share all of their keys, or the first one. */
function drawSharing(keys: readonly string[], plan: Plan, prng: Prng): Pick<AcquireOptions, "shared"> {
  if (!plan.hasReaders || prng.chance(1 / 3)) return {};
  return { shared: prng.chance(0.8) ? true : keys.slice(0, 1) };
}

/** Works under one permit of the semaphore. */
async function withPermit(client: Client, index: number, site: Site, prng: Prng): Promise<void> {
  const { process } = client;
  const { plan, recorder } = site;
  const options = { ...drawOptions(client, index, plan, prng), all: prng.chance(0.15) };
  const semaphore = poolOf(client, site);
  // A call for a permit names no slot: which one it gets is decided by the semaphore.
  const op = recorder.acquiring(process, [], false);
  try {
    mayStop(client, site, prng);
    const lease = await (prng.chance(0.3) ? semaphore.tryAcquire(options) : semaphore.acquire(options));
    if (lease === undefined) return notAcquired(op, client, site, "CONTENDED");
    recorder.acquired(op, process, lease, boundOf(options));
    await hold(op, lease, client, site, prng);
  } catch (error) {
    if (!(plan.hasAllWork && error instanceof LeaseLostError) && !isExpected(error, site, options.signal))
      throw error;
    notAcquired(op, client, site, codeOf(error));
  }
}

type Wish = Omit<AcquireOptions, "retry" | "shared"> & {
  readonly minValidityMs: number;
  readonly signal: AbortSignal;
};

function drawOptions({ process }: Client, index: number, plan: Plan, prng: Prng): Wish {
  const ttlMs = prng.chance(0.3) ? prng.int(plan.ttlMs, plan.maxTtlMs[index] ?? plan.ttlMs) : plan.ttlMs;
  const minValidityMs = ttlMs * prng.pick([0.05, 0.1, 0.3]);
  if (plan.isInStep) return inStep(plan);
  const giveUp = new AbortController();
  if (prng.chance(0.1))
    void process.sleep(prng.between(0, ttlMs)).then(() => giveUp.abort(new Error("given up")));
  return {
    ttlMs,
    minValidityMs,
    autoExtend: prng.chance(0.5),
    signal: giveUp.signal,
    waitMs: prng.pick([0, 0.2, 1, 3]) * ttlMs,
    maxHoldMs: prng.chance(0.1) ? prng.between(0.2, 3) * ttlMs : undefined,
  };
}

/** The usual ttl and nothing else: such leases are extended together. */
function inStep({ ttlMs }: Plan): Wish {
  return { minValidityMs: ttlMs / 10, autoExtend: true, signal: new AbortController().signal, waitMs: ttlMs };
}

/** The validity, in ms, that a new lease must have left: none where `maxHoldMs` may be shorter. */
function boundOf({ minValidityMs, maxHoldMs }: Wish): number {
  return maxHoldMs === undefined ? minValidityMs : 0;
}

function notAcquired(op: Operation, { process }: Client, { recorder }: Site, code: string): void {
  recorder.add({ at: process.localNow, type: "not-acquired", client: process.name, op, code });
}

/** The keys on the shard of the first key: a lock of several keys is on one shard. */
function together(keys: readonly string[], locker: Client["locker"]): readonly string[] {
  const home = locker.shardOf(keys[0] ?? "");
  return keys.filter((key) => locker.shardOf(key) === home);
}

/** Works in `using`, which releases the lease. */
async function inBody(
  op: Operation,
  client: Client,
  site: Site,
  prng: Prng,
  keys: readonly string[],
  options: Wish,
): Promise<void> {
  const { process, locker } = client;
  const { recorder } = site;
  await locker.using(keys, options, async (lease) => {
    recorder.acquired(op, process, lease, boundOf(options));
    await workUnder(op, lease, client, site, prng);
    recorder.releasing(op, process);
  });
}

async function hold(op: Operation, lease: Lease, client: Client, site: Site, prng: Prng): Promise<void> {
  const { plan, recorder } = site;
  const { process } = client;
  await workUnder(op, lease, client, site, prng);
  if (plan.hasAllWork && prng.chance(0.3)) return handOn(op, lease, client, site, prng);
  recorder.releasing(op, process);
  mayStop(client, site, prng);
  const { outcome } = await lease.release();
  recorder.add({ at: process.localNow, type: "released", client: process.name, op, outcome });
}

/** Detaches the lease; after a while a process, maybe the same one, tries to adopt it. */
async function handOn(op: Operation, lease: Lease, client: Client, site: Site, prng: Prng): Promise<void> {
  const { recorder, plan } = site;
  recorder.detached(op, client.process);
  mayStop(client, site, prng);
  let token: LeaseToken;
  try {
    token = await lease.detach();
  } catch (error) {
    if (error instanceof LeaseLostError) return;
    throw error;
  }
  const heir = prng.pick([client, ...site.clients()]);
  await heir.process.sleep(prng.pick([0, 0.1, 1]) * plan.ttlMs * prng.next());
  await adopt(token, op, heir, site, prng);
}

async function adopt(
  token: LeaseToken,
  from: Operation,
  heir: Client,
  site: Site,
  prng: Prng,
): Promise<void> {
  const { process, locker } = heir;
  const { recorder, plan } = site;
  const op = recorder.acquiring(process, token.keys, false);
  const minValidityMs = 0.2 * plan.ttlMs;
  try {
    mayStop(heir, site, prng);
    // The heir may allow shorter locks only.
    const ttlMs = Math.min(token.ttlMs, ...plan.maxTtlMs);
    const lease = await locker.adopt(token, { ttlMs, minValidityMs, autoExtend: prng.chance(0.5) });
    recorder.acquired(op, process, lease, minValidityMs, from);
    await workUnder(op, lease, heir, site, prng);
    recorder.releasing(op, process);
    const { outcome } = await lease.release();
    recorder.add({ at: process.localNow, type: "released", client: process.name, op, outcome });
  } catch (error) {
    if (!(error instanceof LeaseLostError) && !isExpected(error, site)) throw error;
    notAcquired(op, heir, site, codeOf(error));
  }
}

async function workUnder(op: Operation, lease: Lease, client: Client, site: Site, prng: Prng): Promise<void> {
  const { plan, recorder } = site;
  const { process } = client;
  const sectionMs = prng.pick([0, 0.02, 0.1, 0.5, 2]) * plan.ttlMs * prng.next();
  const endsAt = process.localNow + sectionMs;
  while (process.localNow < endsAt && site.isOn()) {
    await process.sleep(prng.next() * Math.max(1, sectionMs / 3));
    const isHeld = recorder.asked(op, process, lease);
    // One in four writes in any case, like a holder that was paused between `isHeld` and its write.
    if (isHeld || prng.chance(0.25)) write(op, lease, client, site);
    mayStop(client, site, prng);
    if (plan.hasReaders && prng.chance(0.2)) await share(op, lease, client, site);
    if (prng.chance(0.3)) await extend(lease, prng.pick([undefined, plan.ttlMs, Math.min(...plan.maxTtlMs)]));
    if (prng.chance(0.1)) await lease.verify();
    if (!isHeld && prng.chance(0.8)) break;
  }
  if (prng.chance(0.05)) write(op, lease, client, site);
}

/** A fault: the process stops while requests or replies of its next call are under way. */
function mayStop({ process }: Client, { plan, simulation, recorder }: Site, prng: Prng): void {
  if (!plan.faults.has("stop a client in a call") || !prng.chance(STOP_CHANCE)) return;
  const { clock, network } = simulation;
  const ms = prng.pick([0.3, 0.7, 1, 2]) * plan.ttlMs * prng.next();
  clock.at(clock.now() + 3 * network.weather.delayMsMax * prng.next(), () => {
    recorder.fault("stop a client in a call", process.name);
    process.stop(ms);
  });
}

const STOP_CHANCE = 0.2;

/** Goes on as a reader. */
async function share(op: Operation, lease: Lease, { process }: Client, { recorder }: Site): Promise<void> {
  recorder.sharing(op, process);
  try {
    await lease.downgrade();
  } catch (error) {
    if (!(error instanceof LeaseLostError || error instanceof QuorumUnreachableError)) throw error;
  }
}

async function extend(lease: Lease, ttlMs: number | undefined): Promise<void> {
  try {
    await lease.extend(ttlMs);
  } catch (error) {
    if (!(error instanceof LeaseLostError || error instanceof QuorumUnreachableError)) throw error;
  }
}

/** A write arrives after a network delay. A reader writes to none of the keys that it shares. */
function write(
  op: Operation,
  lease: Lease,
  { process }: Client,
  { simulation, recorder, resource }: Site,
): void {
  const { clock, network } = simulation;
  const { fence, shared } = lease;
  const keys = lease.keys.filter((key) => !shared.includes(key));
  clock.at(process.localNow + network.delayMs(), () => {
    for (const key of keys) {
      const isStored = resource.write(key, fence);
      recorder.add({ at: clock.now(), type: "write", client: process.name, op, key, fence, isStored });
    }
  });
}

function isExpected(error: unknown, site: Site, signal?: AbortSignal): boolean {
  return (
    error instanceof AcquireTimeoutError ||
    error instanceof QuorumUnreachableError ||
    error instanceof LockerClosedError ||
    // A name led to another node's server when the server was first met.
    (error instanceof ConfigError && site.plan.faults.has("lead to a twin")) ||
    (signal?.aborted === true && error === signal.reason)
  );
}

function codeOf(error: unknown): string {
  if (error instanceof OptionRangeError) return error.message;
  return error instanceof Error && "code" in error ? String(error.code) : "ABORTED";
}
