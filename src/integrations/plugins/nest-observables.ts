/**
 * An Observable works only while it has a subscriber, so its lock must outlast the method that returned it. The first subscription runs under
 * the method's lease. Any other one repeats the work, as `retry` does, and takes the lock again. A job that reports to a Subject works
 * without a subscriber too, so it keeps the lock when nobody listens.
 */
import {
  EMPTY,
  fromEvent,
  interval,
  isObservable,
  merge,
  NEVER,
  type Observable,
  of,
  ReplaySubject,
  Subject,
  type Subscriber,
  type Subscription,
  timer,
} from "rxjs";
import { catchError, debounceTime, map, startWith, switchMap, take, takeUntil, tap } from "rxjs/operators";

import { ConfigError, LeaseLostError } from "../../errors.ts";
import { controlOf } from "../../lease/lease-control.ts";
import { Lease } from "../../lease/lease.ts";
import { SavedContext } from "../../support/callbacks.ts";
import { OwnAbort } from "../../support/own-abort.ts";
import { warnOnce } from "../../support/warn-once.ts";

/** How long a lease waits for the first subscriber. Longer blocks the key for a result that is never used; shorter locks twice more often. */
const SUBSCRIBER_WAIT_MS = 1_000;

/** How long a job without a listener may be silent. Shorter stops slow jobs; longer blocks the key for a Subject that never completes. */
const SILENCE_MS = 60_000;

/** An open Subject is reported once a call waits for its key, or after 10 s: a call that only tries never shows as waiting. */
const BLOCKING_CHECK_MS = 250;
const BLOCKING_CHECKS = 40;

/** The fake lockers in users' tests pass a partial lease, or none. */
type GivenLease = Partial<Lease> | undefined;

/** Runs `body` under a new lease. `@OncePer` may skip it. */
export type Lock = (body: (lease: GivenLease) => Promise<unknown>) => Promise<unknown>;

/** Subscribes to the source for one subscriber, and settles when that subscription ends: true if the source has completed. */
type Relay = (lease: GivenLease) => Promise<boolean>;

/** One call of a decorated method. */
interface MethodCall {
  readonly title: string;
  readonly service: object;
  readonly run: () => unknown;
}

/**
 * Runs the method under the lock. Resolves after the release, or at once for an Observable, which keeps the lock until it ends. A Subject
 * that the service had in a field before the call is a feed: it outlives the call, so it is returned after the release.
 */
export function callLocked({ title, service, run }: MethodCall, lock: Lock): Promise<unknown> {
  return new Promise((resolve, reject) => {
    /** Kept from `using`, which would refuse it. */
    let feed: unknown;
    /** Its work goes on without a subscriber, and so may outlast the lock. */
    let subject: SubjectLike | undefined;
    const released: Promise<unknown> = lock(async (lease) => {
      const fields = fieldsOf(service);
      const result = await run();
      if (!isObservable(result)) return result;
      subject = subjectBehind(result);
      if (subject !== undefined && subject === result && fields.includes(subject)) {
        feed = result;
        return undefined;
      }
      if (lease?.isHeld?.() === false) return undefined; // The call rejects with `LeaseLostError`.
      const job = fields.includes(subject) ? undefined : (subject as Observable<unknown> | undefined);
      const first = new FirstSubscription(lease, job);
      let isFirst = true;
      let watch: Subscription | undefined;
      const subscribe = async (relay: Relay): Promise<unknown> => {
        if (!isFirst) return lockAgain(title, lock, relay);
        isFirst = false;
        const isInTime = first.begin(relay);
        if (isInTime && subject) watch = warnIfBlocking(title, lease);
        await released;
        return isInTime ? undefined : lockAgain(title, lock, relay);
      };
      resolve(withSubscriptions(result, job !== undefined, subscribe));
      if (await first.hasCompleted.finally(() => watch?.unsubscribe())) subject = undefined;
      stopIfOpen(subject, lease);
      return undefined;
    });
    released.then((result) => {
      if (subject?.isStopped === false) warnOfOpenSubject(title);
      return resolve(feed ?? result);
    }, reject);
  });
}

/** With the static fields of its classes. No code outside a class can read its `#` fields. */
function fieldsOf(service: object): unknown[] {
  const owners = [service];
  for (
    let each: unknown = service.constructor;
    typeof each === "function";
    each = Object.getPrototypeOf(each)
  )
    owners.push(each);
  return owners
    .flatMap((owner) => Object.values(Object.getOwnPropertyDescriptors(owner)))
    .map(({ value }): unknown => value);
}

/** A feed that `fieldsOf` misses looks like the progress of a job, whose lock must stay. So its author is told once it is in the way. */
function warnIfBlocking(title: string, lease: GivenLease): Subscription {
  return interval(BLOCKING_CHECK_MS).subscribe((checks) => {
    if (!lease?.waiters && checks < BLOCKING_CHECKS) return;
    warnOnce(
      "HOLDFAST_OPEN_SUBJECT",
      `${title} keeps its key locked until the Subject that it returned completes. ` +
        "If that Subject is a feed that needs no lock, return it inside an object, as in { feed }",
      title,
    );
  });
}

interface SubjectLike {
  readonly source?: SubjectLike | undefined;
  readonly next?: unknown;
  readonly isStopped?: boolean;
}

/** The Subject at the start of a chain of `pipe` and `asObservable()`. Goes by shape, since it may be of another copy of RxJS. */
function subjectBehind(observable: SubjectLike): SubjectLike | undefined {
  if (observable.source !== undefined) return subjectBehind(observable.source);
  return typeof observable.next === "function" ? observable : undefined;
}

/** The lock is about to go, so a job that has not completed must stop, and is not done. */
function stopIfOpen(subject: SubjectLike | undefined, lease: GivenLease): void {
  if (subject?.isStopped !== false || !(lease instanceof Lease)) return;
  controlOf(lease).abortSignal(new LeaseLostError(lease, "released"));
  void lease.release({ done: false });
}

function warnOfOpenSubject(title: string): void {
  warnOnce(
    "HOLDFAST_UNLOCKED_WORK",
    `${title} has released its lock before the Subject that it returned has completed, so any work that reports to that Subject and ignores the lease's signal runs WITHOUT the lock. ` +
      "Await that work inside the method. If the Subject is a feed that needs no lock, return it inside an object, as in { feed }",
    title,
  );
}

/** Keeps the method's lease for the first subscriber. */
class FirstSubscription {
  /** Settles when the lease is no longer needed. False if no subscriber came, or it left early. */
  readonly hasCompleted: Promise<boolean>;
  readonly #lease: GivenLease;
  /** That of the method, for `currentLease` and `reentrant`. */
  readonly #context = new SavedContext("HOLDFAST_METHOD");
  readonly #wait;
  #end: (subscription: Promise<boolean> | false) => void = () => {};

  constructor(lease: GivenLease, job: Observable<unknown> | undefined) {
    this.#lease = lease;
    this.hasCompleted = new Promise((resolve) => (this.#end = resolve));
    const unused = timer(SUBSCRIBER_WAIT_MS).pipe(switchMap(() => endOf(job ?? EMPTY)));
    const over = merge(unused, abortOf(lease)).pipe(take(1));
    this.#wait = over.subscribe(() => this.#end(false));
  }

  /** False if the subscriber came too late. */
  begin(relay: Relay): boolean {
    const isInTime = !this.#wait.closed && this.#lease?.isHeld?.() !== false;
    this.#wait.unsubscribe();
    this.#end(isInTime && this.#context.runInAsyncScope(relay, undefined, this.#lease));
    return isInTime;
  }
}

async function lockAgain(title: string, lock: Lock, relay: Relay): Promise<void> {
  let hasRun = false;
  await lock((lease) => {
    hasRun = true;
    return relay(lease);
  });
  if (hasRun) return;
  throw new ConfigError(
    `${title} has already run in this period: subscribe to its Observable once, within ${SUBSCRIBER_WAIT_MS} ms, and retry inside the method`,
  );
}

/** Values pass at once. The end waits for `subscribe`, and so for the release, which can turn it into `LeaseLostError`. */
function withSubscriptions(
  source: Observable<unknown>,
  isJob: boolean,
  subscribe: (relay: Relay) => Promise<unknown>,
): Observable<unknown> {
  // oxlint-disable-next-line typescript/no-deprecated -- Unlike `new Observable`, it keeps a Subject a Subject.
  return source.lift({
    call(subscriber: Subscriber<unknown>) {
      const context = new SavedContext("HOLDFAST_SUBSCRIBER");
      const next = (value: unknown) => context.runInAsyncScope(() => subscriber.next(value));
      const relay: Relay = (lease) =>
        new Promise((resolve, error) => {
          const [left, values] = [new ReplaySubject<void>(1), new Subject<unknown>()];
          subscriber.add(() => left.next());
          const unused = isJob ? left.pipe(switchMap(() => endOf(values))) : left;
          const watch = { next: (value: unknown) => values.next(value), complete: () => resolve(true) };
          source
            .pipe(tap(watch), takeUntil(merge(unused, lossOf(lease))))
            .subscribe({ next, error, complete: () => resolve(false) });
        });
      subscribe(relay).then(
        () => subscriber.complete(),
        (error: unknown) => subscriber.error(error),
      );
    },
  });
}

/** Emits once a job has ended, or has been silent for too long. */
function endOf(progress: Observable<unknown>): Observable<unknown> {
  return progress.pipe(
    catchError(() => EMPTY),
    startWith(undefined),
    debounceTime(SILENCE_MS),
  );
}

/** `lease.signal` would count as telling the job to stop. */
function signalOf(lease: GivenLease): AbortSignal | undefined {
  return lease instanceof Lease ? controlOf(lease).signal(OwnAbort) : lease?.signal;
}

function abortOf(lease: GivenLease): Observable<unknown> {
  const signal = signalOf(lease);
  if (typeof signal?.addEventListener !== "function") return NEVER;
  return signal.aborted ? of(undefined) : fromEvent(signal, "abort");
}

/** Fails when the work must stop. After `close`, it may use the rest of the validity. */
function lossOf(lease: GivenLease): Observable<never> {
  const reason = () => signalOf(lease)?.reason as LeaseLostError;
  return abortOf(lease).pipe(
    switchMap(() => (reason().lossCause === "closed" ? timer(lease?.remainingMs?.() ?? 0) : of(0))),
    map(() => {
      throw reason();
    }),
  );
}
