/**
 * Runs the bodies of `using`, under their own lease or an outer one.
 *
 * The async context proves that a body started the current code, but not that it awaits it: queues, event emitters and batch loaders run
 * unrelated tasks in one context. That is why re-entry by context is opt-in (`reentrant`).
 */
import { type AcquireCall, NO_OPTIONS } from "../acquire/call.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { ConfigError, DeadlockError, LeaseLostError, OptionRangeError, UpgradeError } from "../errors.ts";
import { withCallersStack } from "../lease/lease-control.ts";
import { controlOf, Lease } from "../lease/lease.ts";
import { assertCovers } from "../lease/lock-keys.ts";
import type { ReleaseOptions } from "../lease/terms.ts";
import { isShared } from "../node/format/readers.ts";
import type { UsingOptions } from "../options/options.ts";
import { shown, shownName } from "../support/text.ts";
import { BodyContext } from "./body-context.ts";
import { checkBody, workIn } from "./deferred-work.ts";
import type { LockerParts } from "./environment.ts";
import type { Shards } from "./shards.ts";

/** A function that runs under a lease. */
export type Body<T, Held = Lease> = (lease: Held) => T | Promise<T>;

/** One `using` that encloses the current code. */
interface Scope {
  readonly nodeKeys: readonly string[];
  /** Cleared when the body ends, so that long-lived promises do not retain the lease. */
  lease: Lease | undefined;
  outer: Scope | undefined;
}

/** Shared by all lockers: before Node 24, every promise copies every storage. With 200 storages, a lease cost 30 ms of CPU. */
const contexts = new BodyContext<Scope>();

const NOT_DONE: ReleaseOptions = { done: false };

type Outcome<T> = { readonly value: T } | { readonly error: unknown };

/** Resolves the overloads `using(body)` and `using(options, body)`. */
export function usingArguments<Options, Run>(first: Options | Run, second?: Run): [Options, Run] {
  const [options = NO_OPTIONS, body] = typeof first === "function" ? [NO_OPTIONS, first] : [first, second];
  checkBody("body", body);
  return [options as Options, body as Run];
}

/** Releases the lease after the body and all nested bodies. Skips the body if the lease has expired since the vote (K8). */
export async function workUnder<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
  awaitRelease = true,
): Promise<T> {
  if (controlOf(lease).isInDoubt) await controlOf(lease).resolveDoubt();
  const lossBefore = controlOf(lease).lossSinceGrant();
  const { watchBody } = controlOf(lease);
  const run = watchBody === undefined ? body : () => watchBody(body);
  const outcome = lossBefore === undefined ? await runInScope(lease, nodeKeys, run) : { error: lossBefore };
  if (controlOf(lease).isInDoubt) await controlOf(lease).resolveDoubt();
  const { nestedBodies } = controlOf(lease);
  // Another body may begin before this function resumes, so no `await` may come between the last check and the release.
  while (nestedBodies?.count) await nestedBodies.allEnded();
  const loss = controlOf(lease).lossOfWork();
  // A body that fails while its locker closes was interrupted, so its work does not count as done (K10).
  const wasInterrupted = "error" in outcome && !controlOf(lease).isOpen;
  const options = wasInterrupted ? NOT_DONE : undefined;
  await (awaitRelease ? lease.release(options) : releaseUnconfirmed(lease, options));
  return resultOrThrow(outcome, loss);
}

/** Resolves once the release is written to a quorum's sockets (K5). If it cannot be written, resolves with its report. */
function releaseUnconfirmed(lease: Lease, options: ReleaseOptions | undefined): Promise<void> {
  return new Promise((resolve) => {
    controlOf(lease).terms.onReleaseWritten = resolve;
    void lease.release(options).then(() => resolve());
  });
}

/** Runs the body under an outer lease. An early release aborts the signal, and counts as a loss. */
export async function workWithin<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
): Promise<T> {
  const nestedBodies = (controlOf(lease).nestedBodies ??= new OpenCalls());
  nestedBodies.begin();
  if (controlOf(lease).isInDoubt) await controlOf(lease).resolveDoubt();
  const lossBefore = controlOf(lease).lossSinceGrant();
  const outcome =
    lossBefore === undefined ? await runInScope(lease, nodeKeys, body, true) : { error: lossBefore };
  if (controlOf(lease).isInDoubt) await controlOf(lease).resolveDoubt();
  const loss =
    controlOf(lease).lossOfWork() ??
    (controlOf(lease).isReleased ? new LeaseLostError(lease, "released") : undefined);
  nestedBodies.end();
  return resultOrThrow(outcome, loss);
}

async function runInScope<T>(
  lease: Lease,
  nodeKeys: readonly string[],
  body: () => T | Promise<T>,
  isNested = false,
): Promise<Outcome<T>> {
  const scope: Scope = { nodeKeys, lease, outer: liveScope(contexts.store) };
  try {
    const value = await contexts.begin(scope, body);
    const work = workIn(value, lease, isNested);
    if (work !== undefined) await work;
    return { value };
  } catch (error) {
    return { error };
  } finally {
    scope.lease = undefined;
    contexts.end();
  }
}

function resultOrThrow<T>(outcome: Outcome<T>, loss: LeaseLostError | undefined): T {
  if (loss !== undefined) {
    if ("error" in outcome && outcome.error !== loss)
      throw new LeaseLostError(loss, loss.lossCause, loss.nodes, { cause: outcome.error });
    throw withCallersStack(loss);
  }
  if ("error" in outcome) throw outcome.error;
  return outcome.value;
}

/** The lease that the call re-enters; undefined if it must acquire its own. */
export function outerLeaseOf(
  call: AcquireCall,
  options: UsingOptions,
  { settings, shards }: LockerParts,
): Lease | undefined {
  const { within, reentrant } = options;
  if (within === undefined && !(reentrant ?? settings.reentrant)) return undefined;
  const { keys, nodeKeys } = call;
  const scopes = within === undefined ? scopesOf(shards) : [scopeOf(within, shards)];
  const outer = scopes.find(({ nodeKeys: held }) => nodeKeys.every((key) => held.includes(key)))?.lease;
  const namesOf = (held: readonly string[]) => held.map((key) => key.slice(settings.keyPrefix.length));
  if (outer === undefined) {
    const held = nodeKeys.filter((key) => scopes.some((each) => each.nodeKeys.includes(key)));
    if (held.length > 0) throw new DeadlockError(keys, namesOf(held));
    if (within === undefined) return undefined;
    throw new OptionRangeError("within", `hold ${keys.map((key) => shownName(key)).join(", ")}`, within.key);
  }
  controlOf(outer).throwIfEnded();
  const { sharedKeys } = controlOf(outer).lock;
  const shared = nodeKeys.filter((key) => isShared(sharedKeys, key) && !isShared(call.sharedKeys, key));
  if (shared.length > 0) throw new UpgradeError(keys, namesOf(shared));
  const { maxBlockMs } = controlOf(outer).terms.call;
  if (call.maxBlockMs > maxBlockMs)
    throw new OptionRangeError(
      "maxBlockMs",
      `be at most that of the outer lease (${maxBlockMs})`,
      call.maxBlockMs,
    );
  assertCovers(controlOf(outer), call, options, settings);
  call.signal?.throwIfAborted();
  return outer;
}

function scopeOf(lease: Lease, shards: Shards): Scope {
  if (!(lease instanceof Lease && shards.ownsLease(lease)))
    throw new ConfigError(`within must be a lease of this locker, got ${shown(lease)}`);
  return { nodeKeys: controlOf(lease).lock.nodeKeys, lease, outer: undefined };
}

/** This locker's enclosing `using` calls, innermost first. */
export function scopesOf(shards: Shards): readonly Scope[] {
  return enclosingScopes().filter(({ lease }) => lease !== undefined && shards.ownsLease(lease));
}

/** The enclosing leases of all lockers. For messages only. */
export function leasesAround(): readonly Lease[] {
  return enclosingScopes().flatMap(({ lease }) => lease ?? []);
}

function enclosingScopes(): readonly Scope[] {
  const scopes: Scope[] = [];
  for (let scope = liveScope(contexts.store); scope !== undefined; scope = scope.outer) scopes.push(scope);
  return scopes;
}

/** Unlinks ended scopes. Otherwise a job that starts its successor inside `using` would retain all its ancestors. */
function liveScope(scope: Scope | undefined): Scope | undefined {
  if (scope === undefined) return undefined;
  scope.outer = liveScope(scope.outer);
  const { lease, outer } = scope;
  return lease === undefined || controlOf(lease).isReleased ? outer : scope;
}
