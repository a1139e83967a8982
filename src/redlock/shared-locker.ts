/**
 * One locker for all Redlock instances over the same clients. Some programs make an instance for every request, which is free in redlock and
 * would cost connections here. The locker lives as long as any of its clients.
 *
 * When the user has ended all clients, the locker closes too, since the program is to exit. A client also ends when its retry strategy gives
 * up during an outage: then the locker keeps its held locks, and new calls connect anew, but nothing connects without a call or a lock.
 *
 * A client that the user ends between two dials of an outage sends no event, and its status stays `reconnecting`. So this file looks at such clients
 * from time to time: the locker would dial for ever, and keep the process alive.
 */
import { outside } from "../callbacks.ts";
import { unlessIdle } from "../clock/machine-clocks.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import { LockerClosedError } from "../errors.ts";
import type { Locker } from "../locker/locker.ts";
import type { RedlockClient } from "./errors.ts";

/** Between two looks at clients that have lost their servers. */
const LOOK_MS = 250;

/** By the first client. */
const known = new WeakMap<RedlockClient, SharedLocker[]>();

export class SharedLocker {
  /** The routines of `using`, which `close` waits for. */
  readonly routines: OpenCalls = new OpenCalls();
  readonly #clients: readonly RedlockClient[];
  readonly #options: string;
  readonly #make: () => Locker;
  #locker: Locker | undefined;
  #calls = 0;
  #isLooking = false;

  /** Makes the locker at once, and throws a wrong configuration. `options` are equal where `make` makes equal lockers; undefined shares with nobody. */
  static over(
    clients: readonly RedlockClient[],
    options: string | undefined,
    make: () => Locker,
  ): SharedLocker {
    const [first] = clients;
    if (options === undefined || first === undefined) return new SharedLocker(clients, "", make);
    const others = known.get(first) ?? [];
    const same = others.find((each) => each.#isOver(clients, options));
    if (same !== undefined) return same.#opened();
    const made = new SharedLocker(clients, options, make);
    known.set(first, [...others, made]);
    return made;
  }

  private constructor(clients: readonly RedlockClient[], options: string, make: () => Locker) {
    this.#clients = clients;
    this.#options = options;
    this.#make = make;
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

  /** The names of the nodes, in the order of the clients. */
  get names(): readonly string[] {
    return this.#locker?.nodes().map(({ node }) => node) ?? [];
  }

  /** Runs a user's call, which keeps the locker open until the call has settled. */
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
    if (!this.#areEnded()) this.#locker ??= this.#make();
    return this;
  }

  #isOver(clients: readonly RedlockClient[], options: string): boolean {
    return (
      options === this.#options &&
      clients.length === this.#clients.length &&
      clients.every((client, index) => client === this.#clients[index])
    );
  }

  #areEnded(): boolean {
    return this.#clients.every((client) => client.status === "end" || wasLeftAlone(client));
  }

  /** Whether the user has ended the clients: `quit` and `disconnect` leave no count of attempts to reconnect, which a client that gave up has. */
  #wereEndedByHand(): boolean {
    return !this.#clients.some(
      (client) => !wasLeftAlone(client) && "retryAttempts" in client && client.retryAttempts !== 0,
    );
  }

  /** Looks at the clients for as long as one of them has lost its server. */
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

  /** Closes the locker if no call, no lease and no client needs it any more. */
  #closeIfIdle(): void {
    if (this.#locker === undefined || this.#calls > 0 || !this.#areEnded()) return;
    const leases = this.#locker.leases();
    if (leases.length === 0) return void this.close();
    // The signals may be made here, in the context of any call.
    outside(() => leases.forEach(({ signal }) => signal.addEventListener("abort", this.#leaseLost)));
  }

  /** One function object, so that a signal never has two such listeners. */
  readonly #leaseLost = (): void => this.#closeIfIdle();
}

/** Whether the user has ended a client that had lost its server: the client dials no more, and says nothing of it. */
function wasLeftAlone(client: RedlockClient): boolean {
  return client.status === "reconnecting" && "manuallyClosing" in client && client.manuallyClosing === true;
}
