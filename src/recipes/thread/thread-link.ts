/**
 * A locker's side of the thread that renews its leases with `maxBlockMs`. It starts at the first such call.
 * Trusted: the kernel relies on this file to give each report to its own lease.
 */
import { type Clock, nextMicrotask } from "../../clock/clock.ts";
import { hasAborted, sleep, within } from "../../clock/latch.ts";
import { QuorumUnreachableError } from "../../errors.ts";
import type { Events } from "../../events.ts";
import { contactMsOf } from "../../waiting/patience.ts";
import type { HeldLock } from "../../quorum/lock.ts";
import { type Holding, tokenOf } from "../../lease/lease-control.ts";
import { outside } from "../../support/callbacks.ts";
import { quoted } from "../../support/text.ts";
import {
  type FromThread,
  type Keep,
  PULSE_MS,
  type Reply,
  type Request,
  type Standing,
  type ThreadPort,
} from "./messages.ts";
import { ThreadLease } from "./thread-lease.ts";

/** What a request gets that no thread will serve. */
const NO_REPLY: Omit<Reply, "id"> = { type: "reply", nodes: [], why: "it has ended" };

/** The servers granted the lock, but the thread could not extend it. */
export class ThreadRefusal extends QuorumUnreachableError {}

export class ThreadLink {
  readonly #start: () => Promise<ThreadPort>;
  readonly #clock: Clock;
  readonly #events: Events;
  /** Those that may still hear from the thread. */
  readonly #leases = new Map<number, ThreadLease>();
  /** The last report on each lock that has no lease yet. */
  readonly #offered = new Map<number, Partial<Standing>>();
  readonly #replies = new Map<number, (reply: Omit<Reply, "id">) => void>();
  #starting: Promise<ThreadPort> | undefined;
  #opened: Promise<unknown> | undefined;
  #port: ThreadPort | undefined;
  #isPulsePlanned = false;
  #isTurnWatched = false;
  #pulsedAt = -Infinity;
  #lastId = 0;

  constructor(start: () => Promise<ThreadPort>, clock: Clock, events: Events) {
    this.#start = start;
    this.#clock = clock;
    this.#events = events;
  }

  /** Waits for the thread's first connections. Rejects with `ConfigError` if no thread can renew this locker's leases. */
  async ready(): Promise<void> {
    (await (this.#starting ??= outside(() => this.#connect()))).prepare();
    if (this.#port !== undefined)
      await (this.#opened ??= this.#send((id) => this.#port?.post({ type: "open", id })));
  }

  /** Resolves to a lease once the thread has extended the lock. `otherwise`: what the thread does with a lock that it has got too late. */
  async keep(
    lock: HeldLock,
    holding: Holding,
    otherwise: "release" | "detach",
  ): Promise<ThreadLease | { readonly error: unknown }> {
    const { call, home } = holding;
    const ends = [call.signal, home.closing];
    try {
      // The thread may have ended while the call waited.
      if (this.#opened === undefined) await within(this.#clock, Infinity, this.ready(), ends);
    } catch (error) {
      return { error };
    }
    const id = ++this.#lastId;
    const keep = { type: "keep", id, ...termsOf(lock, holding), isHeard: this.#events.isHeard } as const;
    this.#offered.set(id, {});
    this.#sendPulse();
    const reply = await within(
      this.#clock,
      Infinity,
      this.#send(() => this.#port?.post(keep), id),
      ends,
    );
    const standing = this.#offered.get(id);
    this.#offered.delete(id);
    const { nodes, why } = standing === undefined ? NO_REPLY : (reply ?? NO_REPLY);
    if (standing !== undefined && nodes === undefined && !hasAborted(ends)) {
      const lease = new ThreadLease(lock, holding, this, id);
      this.#leases.set(id, lease);
      lease.note(standing);
      this.#sendPulse();
      return lease;
    }
    void this.ask(
      id,
      otherwise === "detach" ? { op: "detach" } : { op: "release", work: "unused", doneForMs: undefined },
    );
    const what = `the thread for maxBlockMs, which has its own connections, could not extend ${quoted(call.keys)}`;
    return {
      error: new ThreadRefusal(why === undefined ? what : `${what} (${why})`, lock.fleet.quorum, nodes ?? []),
    };
  }

  remove(lease: number): void {
    this.#leases.delete(lease);
  }

  ask(lease: number, request: Request): Promise<Omit<Reply, "id">> {
    return this.#send((id) => this.#port?.post({ type: "request", lease, id, request }));
  }

  /** Reads what the thread has reported, also in the middle of a synchronous step. Runs no code of the program. */
  receive(): void {
    for (let message = this.#port?.take(); message !== undefined; message = this.#port?.take())
      this.#on(message);
  }

  /** Call after the leases' releases. The thread may still owe the nodes an extension of a kept lock, until `timeout` aborts. */
  async close(timeout: AbortSignal): Promise<void> {
    const port = await this.#starting?.catch(() => undefined);
    if (port === undefined) return;
    const close = (withinMs: number) => this.#send((id) => port.post({ type: "close", id, withinMs }));
    void sleep(this.#clock, Infinity, [timeout]).then(() => close(0));
    await close(Infinity);
    this.#onEnd("the locker has closed");
    await port.close();
  }

  async #connect(): Promise<ThreadPort> {
    try {
      const port = (this.#port = await this.#start());
      port.listen(
        (message) => this.#on(message),
        (why) => {
          this.#onEnd(why);
          void port.close();
        },
      );
      port.hold(false);
      return port;
    } catch (error) {
      this.#starting = undefined;
      throw error;
    }
  }

  #send(post: (id: number) => void, id: number = ++this.#lastId): Promise<Omit<Reply, "id">> {
    if (this.#port === undefined) return Promise.resolve(NO_REPLY);
    this.#port.hold(true);
    return new Promise((resolve) => {
      this.#replies.set(id, resolve);
      post(id);
    });
  }

  #on(message: FromThread): void {
    if (message.type === "standing") {
      if (this.#offered.has(message.lease)) this.#offered.set(message.lease, message.standing);
      return this.#leases.get(message.lease)?.note(message.standing);
    }
    if (message.type === "event") return nextMicrotask(() => this.#events.emit(() => message.event));
    this.#replies.get(message.id)?.(message);
    this.#replies.delete(message.id);
    if (this.#replies.size === 0) this.#port?.hold(false);
  }

  /** Only the event loop repeats it, so a check of a lease in an endless loop is no sign of life. */
  #sendPulse(): void {
    this.#pulsedAt = this.#clock.now();
    this.#port?.post({ type: "pulse", now: this.#pulsedAt });
    this.#watchTurn();
    const repeat = (): void => {
      this.#isPulsePlanned = false;
      for (const [id, lease] of this.#leases) {
        if (lease.isOpen) lease.warnIfDropped();
        else if (!lease.isLive) this.#leases.delete(id);
      }
      if (this.#leases.size > 0) this.#sendPulse();
    };
    if (!this.#isPulsePlanned) this.#clock.at(this.#clock.coarseNow() + PULSE_MS, repeat, true);
    this.#isPulsePlanned = true;
  }

  /** No timer runs between a step that follows I/O and one that follows `setImmediate`, so they would count as one block. */
  #watchTurn(): void {
    if (this.#isTurnWatched || this.#port === undefined) return;
    this.#isTurnWatched = true;
    const onTurn = (): void => {
      this.#isTurnWatched = false;
      if (this.#leases.size === 0) return;
      if (this.#clock.coarseNow() > this.#pulsedAt + PULSE_MS) this.#sendPulse();
      else this.#watchTurn();
    };
    outside(() => this.#port?.inNextTurn(onTurn));
  }

  /** The validity that was last reported still stands. The next call starts another thread. */
  #onEnd(why: string): void {
    this.#port = this.#starting = this.#opened = undefined;
    for (const lease of this.#leases.values()) lease.note(ended(why));
    for (const resolve of this.#replies.values()) resolve(NO_REPLY);
    this.#leases.clear();
    this.#offered.clear();
    this.#replies.clear();
  }
}

function termsOf(lock: HeldLock, { call, home }: Holding): Omit<Keep, "type" | "id" | "isHeard"> {
  const { asked, askedTtlMs, nodeKeys, maxBlockMs, maxHoldMs, holdAtLeastMs, lockDelayMs } = call;
  const minValidityMs = Math.max(0, call.minValidityMs - call.reserveMs);
  return {
    token: tokenOf(lock, asked, askedTtlMs),
    options: { maxHoldMs, holdAtLeastMs, lockDelayMs, minValidityMs },
    maxBlockMs,
    nodeKeys,
    // The other half is for the main thread, to see whether its own connections fare better.
    withinMs: Math.min(contactMsOf(home.settings), (lock.validUntil - home.clock.now()) / 2),
  };
}

function ended(why: string): Partial<Standing> {
  const what = `lost: the thread for maxBlockMs has ended, since ${why}`;
  return { loss: { cause: "expired", isWarning: true }, explanation: { nodes: [], what } };
}
