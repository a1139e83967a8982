/**
 * Redlock instances over the same clients share one locker. Some programs create an instance per request and never quit it.
 * A locker for each would stay open, with its check-ups and its listeners on the clients.
 *
 * The locker closes once the user has ended all clients, so that the program can exit. If a client gives up during an outage
 * instead, held locks are kept, and the locker reconnects only for a call or a lock.
 *
 * A client ended between two reconnection attempts emits no event and stays `reconnecting`. Such clients are polled;
 * otherwise the locker would reconnect forever and keep the process alive.
 */
import { outside } from "../callbacks.ts";
import { unlessIdle } from "../clock/machine-clocks.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { LockerClosedError } from "../errors.ts";
import { machine } from "../locker/environment.ts";
import { Locker } from "../locker/locker.ts";
import type { LockerOptions } from "../options/options.ts";
import { resolveOptions } from "../options/settings.ts";
import { isStub, type RedlockClient } from "./clients.ts";
import { unlimitedKinds } from "./resources.ts";

/** Polling interval for reconnecting clients. */
const LOOK_MS = 250;

/** Keyed by the first client. */
const known = new WeakMap<RedlockClient, SharedLocker[]>();

export class SharedLocker {
  /** The routines of `using`, which `close` waits for. */
  readonly routines: OpenCalls = new OpenCalls();
  readonly #clients: readonly RedlockClient[];
  readonly #likeness: string;
  readonly #options: LockerOptions;
  #locker: Locker | undefined;
  #calls = 0;
  #isLooking = false;

  /** Throws on an invalid configuration. Callers with equal `likeness` share a locker; undefined disables sharing. */
  static over(
    clients: readonly RedlockClient[],
    likeness: string | undefined,
    options: LockerOptions,
  ): SharedLocker {
    const [first] = clients;
    if (likeness === undefined || first === undefined) return new SharedLocker(clients, "", options);
    const others = known.get(first) ?? [];
    const same = others.find((each) => each.#isOver(clients, likeness));
    if (same !== undefined) return same.#opened();
    const made = new SharedLocker(clients, likeness, options);
    known.set(first, [...others, made]);
    return made;
  }

  private constructor(clients: readonly RedlockClient[], likeness: string, options: LockerOptions) {
    this.#clients = clients;
    this.#likeness = likeness;
    this.#options = options;
    this.#opened();
    for (const client of clients) {
      client.on?.("end", () => this.#afterAnEnd());
      client.on?.("reconnecting", () => this.#lookAgain());
      if (client.status === "reconnecting") this.#lookAgain();
    }
  }

  /** Throws a `LockerClosedError` if the user has ended all clients. */
  get locker(): Locker {
    if (this.#areEnded() && this.#wereEndedByHand()) throw new LockerClosedError();
    return (this.#locker ??= this.#make());
  }

  /** Keeps the locker open until the call settles. */
  async during<T>(call: () => Promise<T>): Promise<T> {
    this.#calls++;
    try {
      return await call();
    } finally {
      this.#calls--;
      this.#closeIfIdle();
    }
  }

  /** Waits for the routines, whose signals abort at once. Locks without a routine stay until they expire. */
  async close(): Promise<void> {
    const locker = this.#locker;
    this.#locker = undefined;
    if (locker === undefined) return;
    await Promise.race([locker.close(), this.routines.allEnded()]);
    await locker.close({ withinMs: 0 });
  }

  #opened(): this {
    if (this.#areEnded() || this.#clients.some(isStub)) return this;
    // With `lazyConnect`, a program that never locks opens no connection.
    if (this.#clients.every(({ status }) => status === "wait")) resolveOptions(this.#options);
    else this.#locker ??= this.#make();
    return this;
  }

  #make(): Locker {
    return new Locker(this.#options, { ...machine, callKinds: unlimitedKinds });
  }

  #isOver(clients: readonly RedlockClient[], likeness: string): boolean {
    return (
      likeness === this.#likeness &&
      clients.length === this.#clients.length &&
      clients.every((client, index) => client === this.#clients[index])
    );
  }

  #areEnded(): boolean {
    return this.#clients.every((client) => client.status === "end" || wasLeftAlone(client));
  }

  /** `quit` and `disconnect` leave no retry count, unlike a client that gave up. */
  #wereEndedByHand(): boolean {
    return !this.#clients.some(
      (client) => !wasLeftAlone(client) && "retryAttempts" in client && client.retryAttempts !== 0,
    );
  }

  /** Polls while any client is reconnecting. */
  #lookAgain(): void {
    if (this.#isLooking) return;
    this.#isLooking = true;
    const look = (): void => {
      this.#isLooking = false;
      if (this.#areEnded()) this.#afterAnEnd();
      else if (this.#clients.some(({ status }) => status === "reconnecting")) this.#lookAgain();
    };
    outside(() => unlessIdle(LOOK_MS, look));
  }

  #afterAnEnd(): void {
    if (!this.#areEnded()) return;
    if (this.#wereEndedByHand()) void this.close();
    else this.#closeIfIdle();
  }

  #closeIfIdle(): void {
    if (this.#locker === undefined || this.#calls > 0 || !this.#areEnded()) return;
    const leases = this.#locker.leases();
    if (leases.length === 0) return void this.close();
    // Signals are created lazily and must not retain the caller's async context.
    outside(() => leases.forEach(({ signal }) => signal.addEventListener("abort", this.#leaseLost)));
  }

  /** A single function object, so that signals deduplicate the listener. */
  readonly #leaseLost = (): void => this.#closeIfIdle();
}

/** Detects a client that was ended while reconnecting, which emits no event. */
function wasLeftAlone(client: RedlockClient): boolean {
  return client.status === "reconnecting" && "manuallyClosing" in client && client.manuallyClosing === true;
}
