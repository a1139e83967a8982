/**
 * Runs the bodies of `using`, under their own lease or an outer one.
 *
 * The async context proves that a body started the current code, but not that it awaits it: queues, event emitters and batch loaders run
 * unrelated tasks in one context. That is why re-entry by context is opt-in (`reentrant`).
 */
import { AsyncLocalStorage } from "node:async_hooks";

import type { UsingOptions } from "../options/call-options.ts";
import type { Settings } from "../options/settings.ts";
import { type AcquireCall, NO_OPTIONS } from "./call.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { ConfigError, DeadlockError, LeaseLostError, OptionRangeError, UpgradeError } from "../errors.ts";
import { controlOf, type LeaseControl, withCallersStack } from "../lease/lease-control.ts";
import { Lease } from "../lease/lease.ts";
import { isShared } from "../lease/lock-keys.ts";
import { shown, shownName } from "../support/text.ts";
import { checkBody, workIn } from "./deferred-work.ts";

/** A function that runs under a lease. */
export type Body<T, Held = Lease> = (lease: Held) => T | Promise<T>;

/** One `using` that encloses the current code. */
interface Scope {
  readonly nodeKeys: readonly string[];
  /** Cleared when the body ends, so that long-lived promises do not retain the lease. */
  lease: Lease | undefined;
  outer: Scope | undefined;
}

/** The shards of one locker. */
interface Shards {
  ownsLease(lease: Lease): boolean;
}

interface LockerParts {
  readonly settings: Settings;
  readonly shards: Shards;
}

/** Shared by all lockers, so that messages can name the enclosing leases of any of them. */
const contexts = new AsyncLocalStorage<Scope>();

/** What follows a body: a release that it waits for, one that it only writes, or none, since an outer `using` owns the lease. */
export type Ending = "confirmed" | "written" | "nested";

/** Resolves the overloads `using(body)` and `using(options, body)`. */
export function usingArguments<Options, Run>(
  first: Options | Run,
  second?: Run,
  name = "body",
): [Options, Run] {
  const body = typeof first === "function" ? first : second;
  checkBody(name, body);
  return [(body === first || first === undefined ? NO_OPTIONS : first) as Options, body as Run];
}

export function endingOf({ awaitRelease }: UsingOptions, settings: { awaitRelease: boolean }): Ending {
  return (awaitRelease ?? settings.awaitRelease) ? "confirmed" : "written";
}

/** Runs the body, and releases its own lease after all nested bodies. */
export async function workUnder<T, Held extends Lease>(
  lease: Held,
  nodeKeys: readonly string[],
  body: Body<T, Held>,
  ending: Ending = "confirmed",
): Promise<T> {
  const control = controlOf(lease);
  const isNested = ending === "nested";
  if (isNested) (control.nestedBodies ??= new OpenCalls()).begin();
  if (control.isInDoubt) await control.resolveDoubt();
  const scope: Scope = { nodeKeys, lease, outer: liveScope(contexts.getStore()) };
  let result: unknown;
  let hasThrown = false;
  try {
    result = await contexts.run(scope, start<T, Held>, body, lease, control, isNested);
    const work = workIn(result, lease, isNested);
    if (work !== undefined) await work;
  } catch (error) {
    [result, hasThrown] = [error, true];
  }
  scope.lease = undefined;
  if (control.isInDoubt) await control.resolveDoubt();
  if (isNested) return resultOrThrow(result as T, hasThrown, endNested(control));
  // Another body may begin before this function resumes, so no `await` may come between the last check and the release.
  while (control.nestedBodies?.count) await control.nestedBodies.allEnded();
  const loss = control.lossOfWork();
  await release(control, hasThrown, ending);
  return resultOrThrow(result as T, hasThrown, loss);
}

/** Skips the body if the lease has expired since the vote. */
function start<T, Held>(body: Body<T, Held>, lease: Held, control: LeaseControl, isNested: boolean) {
  const loss = control.lossSinceGrant();
  if (loss !== undefined) throw loss;
  const { watchBody } = control;
  return watchBody === undefined || isNested ? body(lease) : watchBody(body.bind(undefined, lease));
}

/** An early release aborts the signal of a nested body, and counts as a loss. */
function endNested(control: LeaseControl): LeaseLostError | undefined {
  const loss = control.lossOfWork();
  control.nestedBodies?.end();
  return loss ?? (control.isReleased ? new LeaseLostError(control.lease, "released") : undefined);
}

function release(control: LeaseControl, hasThrown: boolean, ending: Ending): Promise<unknown> {
  // A body that fails while its locker closes was interrupted, so its work does not count as done.
  const work = hasThrown && !control.isOpen ? "undone" : undefined;
  return ending === "confirmed" ? control.release(work) : writeRelease(control, work);
}

function writeRelease(control: LeaseControl, work: "undone" | undefined): Promise<void> {
  // If the release cannot be written to a quorum's sockets, its report ends the wait.
  return new Promise<void>((resolve) => {
    control.terms.onReleaseWritten = resolve;
    void control.release(work).then(() => resolve());
  });
}

function resultOrThrow<T>(result: T, hasThrown: boolean, loss: LeaseLostError | undefined): T {
  if (loss !== undefined) {
    if (hasThrown && result !== loss)
      throw new LeaseLostError(loss, loss.lossCause, loss.nodes, { cause: result });
    throw withCallersStack(loss);
  }
  if (hasThrown) throw result as Error;
  return result;
}

/** The lease that the call re-enters; undefined if it must acquire its own. */
export function outerLeaseOf(
  call: AcquireCall,
  options: UsingOptions,
  parts: LockerParts,
): Lease | undefined {
  const { within, reentrant } = options;
  return within === undefined && !(reentrant ?? parts.settings.reentrant)
    ? undefined
    : reenteredBy(call, within, parts);
}

function reenteredBy(
  call: AcquireCall,
  within: Lease | undefined,
  { settings, shards }: LockerParts,
): Lease | undefined {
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
  for (let scope = liveScope(contexts.getStore()); scope !== undefined; scope = scope.outer)
    scopes.push(scope);
  return scopes;
}

/** Unlinks ended scopes. Otherwise a job that starts its successor inside `using` would retain all its ancestors. */
function liveScope(scope: Scope | undefined): Scope | undefined {
  if (scope === undefined) return undefined;
  scope.outer = liveScope(scope.outer);
  const { lease, outer } = scope;
  return lease === undefined || controlOf(lease).isReleased ? outer : scope;
}
