/**
 * The bodies of `using`: the lease that each works under, its own or an outer one, who releases the lease, and which error wins.
 *
 * AsyncLocalStorage tells which bodies are around the current code. The context proves that the body of a `using` has started the current code,
 * directly or not. The context does not prove that the body waits for this code: a queue, an event emitter or a batch loader may run a task in the
 * context of another caller. So the context grants re-entry only on request (`reentrant`); otherwise it only adds a remark to an error.
 */
import { AsyncLocalStorage } from "node:async_hooks";

import type { AcquireCall } from "../acquire/call.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { ConfigError, DeadlockError, LeaseLostError, OptionRangeError, UpgradeError } from "../errors.ts";
import { Lease } from "../lease/lease.ts";
import type { ReleaseOptions } from "../lease/terms.ts";
import { isShared } from "../node/readers.ts";
import type { UsingOptions } from "../options/options.ts";
import { shown } from "../text.ts";
import type { LockerParts } from "./environment.ts";
import type { Shards } from "./shard.ts";

/** One `using` around the current code, linked to the next outer one. */
interface Tenure {
  readonly nodeKeys: readonly string[];
  /** Undefined after the end of the body: promises made under it may live long, and must not keep the lease in memory. */
  lease: Lease | undefined;
  outer: Tenure | undefined;
}

/**
 * One storage for all lockers of the process. Before Node 24, every promise copies the value of every storage that was ever used: with one
 * storage for each of 200 lockers, a lease cost 30 ms of CPU, and a closed locker would go on costing.
 */
const contexts = new AsyncLocalStorage<Tenure | undefined>();

/** The bodies of inner calls that work under a lease, which ends with the last of them. */
const guests = new WeakMap<Lease, OpenCalls>();

const STOPPED: ReleaseOptions = { done: false };

type Outcome<T> = { readonly value: T } | { readonly error: unknown };

/**
 * Runs the body under a lease of its own, and releases the lease when all bodies under it have ended. The body does not begin under a lease that has
 * ended since the votes were counted (K8): the process may have been stopped, or busy with other bodies.
 */
export async function workUnder<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
): Promise<T> {
  const lossBefore = lease.lossSinceGrant();
  const outcome = lossBefore === undefined ? await outcomeOf(lease, nodeKeys, body) : { error: lossBefore };
  const others = guests.get(lease);
  if (others !== undefined) await others.allEnded();
  const loss = lease.lossOfWork();
  // K10: a body that fails after its locker began to close was stopped midway.
  await lease.release("error" in outcome && !lease.isOpen ? STOPPED : undefined);
  return resultOf(outcome, loss);
}

/** Runs the body under the lease of an outer call. A release before the end of the body counts as a loss. */
export async function workWithin<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
): Promise<T> {
  const others = guests.get(lease) ?? new OpenCalls();
  guests.set(lease, others);
  others.begin();
  const outcome = await outcomeOf(lease, nodeKeys, body);
  const loss = lease.lossOfWork() ?? (lease.isOver ? new LeaseLostError(lease, "released") : undefined);
  others.end();
  return resultOf(outcome, loss);
}

async function outcomeOf<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
): Promise<Outcome<T>> {
  const tenure: Tenure = { nodeKeys, lease, outer: unended(contexts.getStore()) };
  try {
    return { value: await contexts.run(tenure, body) };
  } catch (error) {
    return { error };
  } finally {
    tenure.lease = undefined;
  }
}

function resultOf<T>(outcome: Outcome<T>, loss: LeaseLostError | undefined): T {
  if (loss !== undefined)
    throw "error" in outcome && outcome.error !== loss
      ? new LeaseLostError(loss, loss.lossCause, loss.nodes, { cause: outcome.error })
      : loss;
  if ("error" in outcome) throw outcome.error;
  return outcome.value;
}

/** The lease that the call goes on under: that of `within`, or of the `using` around the call. Undefined where it has to acquire a lease of its own. */
export function outerLeaseOf(
  call: AcquireCall,
  { within, reentrant }: UsingOptions,
  { settings, shards }: LockerParts,
): Lease | undefined {
  if (within === undefined && !(reentrant ?? settings.reentrant)) return undefined;
  const { keys, nodeKeys } = call;
  const around = within === undefined ? tenuresOf(shards) : [tenureOf(within, shards)];
  const outer = around.find(({ nodeKeys: held }) => nodeKeys.every((key) => held.includes(key)))?.lease;
  /** The users' names of the keys. */
  const namesOf = (held: readonly string[]) => held.map((key) => key.slice(settings.keyPrefix.length));
  if (outer === undefined) {
    const held = nodeKeys.filter((key) => around.some((each) => each.nodeKeys.includes(key)));
    if (held.length > 0) throw new DeadlockError(keys, namesOf(held));
    if (within === undefined) return undefined;
    throw new OptionRangeError("within", `hold ${keys.map((key) => shown(key)).join(", ")}`, within.key);
  }
  outer.refuseEnded();
  const { sharedKeys } = outer.lock;
  const shared = nodeKeys.filter((key) => isShared(sharedKeys, key) && !isShared(call.sharedKeys, key));
  if (shared.length > 0) throw new UpgradeError(keys, namesOf(shared));
  call.signal?.throwIfAborted();
  return outer;
}

/** As if the call were made in a `using` under this lease. */
function tenureOf(lease: Lease, shards: Shards): Tenure {
  if (!(lease instanceof Lease && shards.haveMade(lease)))
    throw new ConfigError(`within must be a lease of this locker, got ${shown(lease)}`);
  return { nodeKeys: lease.lock.nodeKeys, lease, outer: undefined };
}

/** Every `using` of this locker around the current code, the innermost first. */
export function tenuresOf(shards: Shards): readonly Tenure[] {
  return tenuresAround().filter(({ lease }) => lease !== undefined && shards.haveMade(lease));
}

/** The leases of all lockers around the current code, by the async context: for messages, never for decisions. */
export function leasesAround(): readonly Lease[] {
  return tenuresAround().flatMap(({ lease }) => lease ?? []);
}

function tenuresAround(): readonly Tenure[] {
  const tenures: Tenure[] = [];
  for (let tenure = unended(contexts.getStore()); tenure !== undefined; tenure = tenure.outer)
    tenures.push(tenure);
  return tenures;
}

/**
 * The innermost tenure that has not ended; ended ones are unlinked all the way out. Work may outlive the `using` that started it: a job that
 * starts its successor inside its own `using` would otherwise keep all its ancestors in memory.
 */
function unended(tenure: Tenure | undefined): Tenure | undefined {
  if (tenure === undefined) return undefined;
  tenure.outer = unended(tenure.outer);
  const { lease, outer } = tenure;
  return lease === undefined || lease.isOver ? outer : tenure;
}
