/** Turns a call into a lease: its turn in the locker, then attempts until one wins. */
import type { Instant } from "../clock/clock.ts";
import { hasAborted, Latch, within } from "../clock/latch.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { afterRunning } from "../clock/running-time.ts";
import type { SystemClock } from "../clock/system-clock.ts";
import { unrefed } from "../clock/unref.ts";
import { LockerClosedError, QueueFullError } from "../errors.ts";
import { HeldLeases } from "../lease/held-leases.ts";
import { CONTROL, controlOf, LeaseControl } from "../lease/lease-control.ts";
import { noteWaiters } from "../lease/lease-events.ts";
import type { Lease } from "../lease/lease.ts";
import type { LeaseToken } from "../lease/terms.ts";
import { type AcquireCall, isSingleTry } from "../locker/call.ts";
import type { Fleet, Fleets } from "../quorum/fleet.ts";
import { attempt, HeldLock } from "../quorum/lock.ts";
import { verify } from "../quorum/reads.ts";
import { reportsOf } from "../quorum/reports.ts";
import type { Round } from "../quorum/round.ts";
import type { FleetContext } from "../quorum/shared.ts";
import type { ThreadLink } from "../recipes/thread/thread-link.ts";
import type { Place } from "../table/calls.ts";
import { adopt } from "./adoption.ts";
import type { AcquireFailure } from "./failures.ts";
import { type Line, type LineEntry, Lines } from "./lines.ts";
import { Notices } from "./notices.ts";
import { deadlineOf } from "./patience.ts";
import { recheckMs, Search } from "./search.ts";

export interface AcquirerContext extends FleetContext {
  readonly clock: SystemClock;
  readonly thread: ThreadLink;
  /** For the simulation, whose runs must not depend on the garbage collector: no lease counts as dropped. */
  readonly ignoresGarbage?: boolean;
}

/** What the calls and leases of one shard share. */
interface Home extends AcquirerContext {
  readonly fleets: Fleets;
  readonly lines: Lines;
  readonly notices: Notices | undefined;
  readonly held: HeldLeases;
  /** Calls and releases that `close` waits for. */
  readonly open: OpenCalls;
}

/** Longer keeps idle connections for notices open; shorter reconnects more often. */
const LISTENING_IDLE_MS = 5_000;
/** How long a call waits for a holder of its own locker. It then asks the servers, since the lock may be gone, as after a forced release. */
const OWN_HOLDER_MS = 250;
/** An attempt that begins at the deadline gets this long, beyond three round trips. */
const LAST_ATTEMPT_MS = 10;
/** A waiter keeps its place for so many of its mean pauses. */
const STAYS_PAUSES = 4;

/** One call, from its start until its lease has ended. */
export class Acquisition {
  call: AcquireCall;
  readonly home: Home;
  /** The order of arrival. */
  readonly serial: number;
  /** Its place in the locker, and whether it may ask the servers. */
  line: Line | undefined;
  previous: LineEntry | undefined;
  next: LineEntry | undefined;
  hasTurn = true;
  /** How often it has gone to the line of another of its keys. */
  moves = 0;
  /** The key may have become free since its last attempt began. */
  isNotified = false;
  search: Search | undefined;
  control: LeaseControl | undefined;
  /** How many it took to get the lease. */
  attempts = 1;
  /** In the list of held leases, or -1. */
  index = -1;
  /** When the caller got the lease; set only with `holdAtLeastMs`. */
  handedOutAt: Instant = 0;
  /** Set before the release by a caller that does not wait for its confirmation. */
  onReleaseWritten: (() => void) | undefined;
  /** Set before the release: if the work is done, the servers keep the lock until then. */
  doneUntil: Instant | undefined;
  #latch: Latch | undefined;
  #sinceUs: number | undefined;

  constructor(call: AcquireCall, home: Home, serial: number) {
    this.call = call;
    this.home = home;
    this.serial = serial;
  }

  get fleet(): Fleet {
    return this.home.fleets.of(this.call.nodeKeys);
  }

  /** Ends early on an abort, on `change`, and with `isWakeable` when its line calls it. */
  async sleep(ms: number, isWakeable: boolean, change?: AbortSignal): Promise<void> {
    if (isWakeable && this.isNotified) return;
    const latch = new Latch(this.home.clock, ms, [this.call.signal, this.home.closing, change]);
    if (isWakeable) this.#latch = latch;
    await latch.settled;
    this.#latch = undefined;
  }

  callsAhead(): number {
    let count = 0;
    for (let each = this.previous; each !== undefined && !this.hasTurn; each = each.previous) count++;
    return count;
  }

  wake(): void {
    this.#latch?.settle();
  }

  /** Its place in the servers' lines, if it would hear of its turn (W1). */
  place(): Place | undefined {
    const { notices } = this.home;
    if (this.line === undefined || notices?.isListening !== true) return undefined;
    const sinceUs = (this.#sinceUs ??= this.fleet.timeUs(this.call.began));
    return {
      sinceUs,
      staysMs: STAYS_PAUSES * recheckMs(notices.users),
      claimMs: this.search?.claimMs() ?? 0,
      owner: this.call.owner,
    };
  }
}

export class Acquirer {
  readonly home: Home;
  #serial = 0;

  constructor(fleets: Fleets, context: AcquirerContext) {
    const { background, settings } = context;
    const lines = new Lines(unrefed(background));
    const idleMs = settings.mode === "memory" ? 0 : LISTENING_IDLE_MS;
    const notices = settings.notify ? new Notices(fleets, lines, background, idleMs) : undefined;
    const [held, open] = [new HeldLeases({ ...context, background: unrefed(background) }), new OpenCalls()];
    this.home = { ...context, fleets, lines, notices, held, open };
    fleets.shared.onReturn = (has) => held.restoreAll(has);
    fleets.shared.isBusy = () => open.count > 0 || held.isBusy;
  }

  /** Never rejects. */
  async acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    const { lines, open } = this.home;
    const acquisition = new Acquisition(call, this.home, this.#serial++);
    let isAlone = isSingleTry(call) || lines.arrive(acquisition);
    open.begin();
    try {
      for (;;) {
        const failure =
          !isAlone && this.#mustWait(acquisition) ? await this.#awaitTurn(acquisition) : undefined;
        if (failure !== undefined) return failure;
        isAlone = false;
        const place = acquisition.place();
        const outcome = await this.#attempt(acquisition, place);
        const next =
          outcome instanceof HeldLock
            ? this.#take(acquisition, outcome)
            : this.#searchOn(acquisition, outcome, place);
        // The usual call gets its lease without another turn of the microtask queue.
        const result = next instanceof Promise ? await next : next;
        if (result !== undefined) return result;
      }
    } catch (error) {
      return { kind: "given-up", error }; // Of a retry strategy.
    } finally {
      if (acquisition.control === undefined) acquisition.search?.end(undefined);
      lines.end(acquisition);
      open.end();
    }
  }

  /** See `Locker.adopt`. */
  async adopt(call: AcquireCall, token: LeaseToken): Promise<Lease> {
    const { closing, open, thread } = this.home;
    const acquisition = new Acquisition(call, this.home, this.#serial++);
    const lock = await open.during(adopt(call, token, this.home));
    const kept = call.inThread ? await open.during(thread.keep(lock, acquisition, "detach")) : undefined;
    if (kept === undefined || kept instanceof LeaseControl) return this.#handOut(acquisition, lock, kept);
    await lock.disown();
    call.signal?.throwIfAborted();
    throw closing.aborted ? new LockerClosedError() : kept.error;
  }

  ownsLease(lease: Lease): boolean {
    return controlOf(lease).terms.home === this.home;
  }

  /** Waits for the holders until `timeout` aborts. Locks that are still held then are left to expire. */
  async close(timeout: AbortSignal): Promise<void> {
    const { clock, held, notices, open } = this.home;
    await within(clock, Infinity, Promise.all(held.all.map((control) => control.close())), [timeout]);
    await open.allEnded();
    await within(clock, Infinity, Promise.all([held.kept.storing.allEnded(), held.extending.allEnded()]), [
      timeout,
    ]);
    held.close();
    notices?.close();
  }

  #mustWait(acquisition: Acquisition): boolean {
    const { line, hasTurn, search } = acquisition;
    if (line === undefined) return false;
    return (
      !hasTurn ||
      this.home.lines.opensFor(acquisition) > -Infinity ||
      (search === undefined && this.home.lines.heldKeyOf(acquisition) !== undefined)
    );
  }

  /** Undefined once the call may ask the servers. */
  async #awaitTurn(acquisition: Acquisition): Promise<AcquireFailure | undefined> {
    const { clock, closing, lines, settings } = this.home;
    const { call } = acquisition;
    if (lines.queued >= settings.queueLengthMax && this.#joinsQueue(acquisition))
      return { kind: "given-up", error: new QueueFullError(settings.queueLengthMax) };
    lines.queued++;
    try {
      for (let askAt = Infinity; !hasAborted([call.signal, closing]);) {
        const freeAt = this.#standInLine(acquisition);
        const [now, deadline] = [clock.coarseNow(), deadlineOf(call, acquisition.fleet, this.home)];
        if (acquisition.hasTurn) askAt = Math.min(askAt, now + Math.min(OWN_HOLDER_MS, (deadline - now) / 2));
        const openAt = Math.min(askAt, freeAt);
        if (acquisition.hasTurn && now >= openAt) return undefined;
        if (now >= deadline) break;
        acquisition.isNotified = false;
        await acquisition.sleep((acquisition.hasTurn ? openAt : deadline) - now, true);
      }
      return this.#failureOf(acquisition);
    } finally {
      lines.queued--;
    }
  }

  #joinsQueue(acquisition: Acquisition): boolean {
    return (
      acquisition.search === undefined &&
      (!acquisition.hasTurn || this.home.lines.heldKeyOf(acquisition) !== undefined)
    );
  }

  /** Moves a new call behind its locker's own holder, and tells that holder. Returns when the locker lets the call ask. */
  #standInLine(acquisition: Acquisition): Instant {
    const { events, lines } = this.home;
    const heldKey =
      acquisition.hasTurn && acquisition.search === undefined ? lines.heldKeyOf(acquisition) : undefined;
    if (heldKey !== undefined) lines.join(acquisition, heldKey);
    for (const { control } of events.isHeard ? lines.holdersOf(acquisition) : [])
      if (control?.isWanted === false) noteWaiters(control);
    return heldKey === undefined ? lines.opensFor(acquisition) : Infinity;
  }

  #attempt(acquisition: Acquisition, place: Place | undefined): Promise<HeldLock | Round | undefined> {
    const { agent, signal } = acquisition.call;
    if (agent !== undefined) acquisition.call = { ...acquisition.call, ...agent.nextTerms() };
    acquisition.isNotified = false;
    const asking = attempt(this.home.fleets, wishOf(acquisition), place);
    return signal === undefined && acquisition.search === undefined
      ? asking
      : this.#bounded(asking, acquisition);
  }

  /** Undefined once another attempt is due. */
  async #searchOn(
    acquisition: Acquisition,
    lost: Round | undefined,
    place: Place | undefined,
  ): Promise<AcquireFailure | undefined> {
    acquisition.call.agent?.onDenied();
    const search = (acquisition.search ??= new Search(acquisition));
    return lost !== undefined && (await search.goesOnAfter(lost, place))
      ? undefined
      : this.#failureOf(acquisition);
  }

  /** Undefined on an abort, and for any attempt but the first at a positive `waitMs`. A grant that comes later is given back. */
  async #bounded(
    asking: Promise<HeldLock | Round>,
    { call, fleet, search }: Acquisition,
  ): Promise<HeldLock | Round | undefined> {
    const { clock } = this.home;
    const leftMs =
      call.isBounded && search !== undefined ? call.began + call.waitMs - clock.coarseNow() : Infinity;
    const late = new Latch(
      clock,
      Math.max(leftMs, 3 * fleet.roundTripMs + LAST_ATTEMPT_MS),
      [call.signal],
      afterRunning,
    );
    const outcome = await Promise.race([asking, late.settled]);
    late.settle();
    if (outcome === undefined)
      void this.home.open.during(
        asking.then((late) => (late instanceof HeldLock ? late.release().decided : undefined)),
      );
    return outcome;
  }

  #failureOf(acquisition: Acquisition): AcquireFailure {
    const { call, line, search } = acquisition;
    if (call.signal?.aborted === true) return { kind: "given-up", error: call.signal.reason };
    if (this.home.closing.aborted) return { kind: "given-up", error: new LockerClosedError() };
    const holders = this.home.lines.holdersOf(acquisition).flatMap(({ control }) => control?.lease ?? []);
    const ahead = holders.length + acquisition.callsAhead();
    const denial = search?.denial ?? line?.denial;
    const isHeld = search?.denial === undefined ? denial?.why === "held" : search.isHeld;
    return { kind: "denied", denial, isHeld, attempts: search?.attempts ?? 0, holders, ahead };
  }

  #take(acquisition: Acquisition, lock: HeldLock): Lease | Promise<Lease | AcquireFailure | undefined> {
    const { inThread, signal } = acquisition.call;
    if (inThread) return this.#entrust(acquisition, lock);
    if (!this.home.closing.aborted && signal?.aborted !== true) return this.#handOut(acquisition, lock);
    return lock.release().decided.then(() => this.#failureOf(acquisition));
  }

  /** No lease before the thread has extended the lock. Undefined if the servers are at fault and not the thread, so that the call goes on. */
  async #entrust(acquisition: Acquisition, lock: HeldLock): Promise<Lease | AcquireFailure | undefined> {
    const { clock, closing, thread } = this.home;
    const { call } = acquisition;
    const ends = [call.signal, closing];
    const kept = hasAborted(ends) ? undefined : await thread.keep(lock, acquisition, "release");
    if (kept instanceof LeaseControl) return this.#handOut(acquisition, lock, kept);
    const found = await within(
      clock,
      Infinity,
      verify(lock.fleet, lock.nodeKeys, lock.holder, "lease"),
      ends,
    );
    await lock.release().decided;
    if (hasAborted(ends)) return this.#failureOf(acquisition);
    return found !== "held" && clock.now() < deadlineOf(call, acquisition.fleet, this.home)
      ? undefined
      : { kind: "given-up", error: kept?.error };
  }

  #handOut(acquisition: Acquisition, lock: HeldLock, kept?: LeaseControl): Lease {
    const { clock, events, held, lines } = this.home;
    const { call, search } = acquisition;
    if (call.holdAtLeastMs > 0) acquisition.handedOutAt = clock.now();
    // After a slow grant, the lease begins another round at once.
    const { round } = lock;
    search?.end(round);
    acquisition.attempts += search?.attempts ?? 0;
    acquisition.search = undefined;
    held.add(acquisition);
    if (!call.leavesQueue) lines.hold(acquisition);
    const control = (acquisition.control = kept ?? new LeaseControl(lock, acquisition));
    if (events.isHeard) this.#emitAcquired(control, round);
    return control.lease;
  }

  #emitAcquired(control: LeaseControl, round: Round | undefined): void {
    const { clock, events } = this.home;
    const { attempts } = control.terms;
    const { keys, agent, began } = control.terms.call;
    const { holder, fence } = control.lock;
    const [waitedMs, remainingMs, nodes] = [
      clock.coarseNow() - began,
      control.remainingMs(),
      reportsOf(control.lock.fleet, round),
    ];
    const event = { type: "acquired", keys, holder, fence, attempts, waitedMs, remainingMs, nodes } as const;
    Object.defineProperty(event, CONTROL, { value: control });
    if (agent === undefined) events.emit(() => event);
    else agent.inCallerContext(() => events.emit(() => event));
  }
}

/** A server names only the first key that it refuses, so the call asks first for the one that it waits for. */
function wishOf({ call, line }: Acquisition): AcquireCall {
  if (line === undefined || call.nodeKeys[0] === line.key) return call;
  return { ...call, nodeKeys: [line.key, ...call.nodeKeys.filter((key) => key !== line.key)] };
}
