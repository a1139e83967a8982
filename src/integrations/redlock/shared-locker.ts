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
import { outside } from "../../support/callbacks.ts";
import { unrefTimeout } from "../../clock/machine-clocks.ts";
import { OpenCalls } from "../../clock/open-calls.ts";
import { LockerClosedError } from "../../errors.ts";
import { machine } from "../../locker/environment.ts";
import { Locker } from "../../locker/locker.ts";
import type { LockerOptions } from "../../options/options.ts";
import { resolveOptions } from "../../options/settings.ts";
import { isStub, type RedlockClient, serverCountOf, statusOf } from "./clients.ts";
import { isOldNodeRedis } from "./old-node-redis.ts";
import { unlimitedKinds } from "./resources.ts";
import { withFacadeNames } from "./warnings.ts";

/** Polling interval for reconnecting clients. */
const POLL_MS = 250;

interface LockerSetup {
  readonly options: LockerOptions;
  /** The database of each node. */
  readonly databases: readonly number[];
  readonly hasNodeTimeout: boolean;
  readonly horizonMs: number;
}

/** Keyed by the first client. */
const instances = new WeakMap<RedlockClient, SharedLocker[]>();

export class SharedLocker {
  /** The routines of `using`, which `close` waits for. */
  readonly routines: OpenCalls = new OpenCalls();
  readonly #clients: readonly RedlockClient[];
  readonly #settingsKey: string;
  readonly #setup: LockerSetup;
  #locker: Locker | undefined;
  #calls = 0;
  #isPolling = false;

  /** Throws on an invalid configuration. Callers with equal `settingsKey` share a locker; undefined disables sharing. */
  static over(
    clients: readonly RedlockClient[],
    settingsKey: string | undefined,
    setup: LockerSetup,
  ): SharedLocker {
    const [first] = clients;
    if (settingsKey === undefined || first === undefined) return new SharedLocker(clients, "", setup);
    const others = instances.get(first) ?? [];
    const same = others.find((each) => each.#matches(clients, settingsKey));
    if (same !== undefined) return same.#openUnlessLazy();
    const made = new SharedLocker(clients, settingsKey, setup);
    instances.set(first, [...others, made]);
    return made;
  }

  private constructor(clients: readonly RedlockClient[], settingsKey: string, setup: LockerSetup) {
    this.#clients = clients;
    this.#settingsKey = settingsKey;
    this.#setup = setup;
    this.#openUnlessLazy();
    for (const client of clients) {
      client.on?.("end", () => this.#onClientEnd());
      client.on?.("reconnecting", () => this.#pollClients());
      if (client.status === "reconnecting") this.#pollClients();
    }
  }

  /** Throws a `LockerClosedError` if the user has ended all clients. */
  get locker(): Locker {
    if (this.#haveClientsEnded() && this.#wereEndedByUser()) throw new LockerClosedError();
    return (this.#locker ??= this.#createLocker());
  }

  /** Undefined while no locker is open. */
  get openLocker(): Locker | undefined {
    return this.#locker;
  }

  /** Keeps the locker open until the call settles. */
  async keepOpenDuring<T>(call: () => Promise<T>): Promise<T> {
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

  #openUnlessLazy(): this {
    if (this.#haveClientsEnded() || this.#clients.some(isStub)) return this;
    // With `lazyConnect`, a program that never locks opens no connection.
    const isLazy = this.#clients.every(({ status }) => status === "wait");
    // node-redis 3 may get its password only after this, from `auth`.
    if (isLazy || this.#clients.some(isOldNodeRedis)) resolveOptions(this.#setup.options);
    else this.#locker ??= this.#createLocker();
    return this;
  }

  #createLocker(): Locker {
    const { options, ...setup } = this.#setup;
    const warn = (code: string, message: string) => machine.warn(code, withFacadeNames(message));
    const notesWholeTtl = serverCountOf(this.#clients) > 1;
    const own = { warn, callKinds: unlimitedKinds, notesWholeTtl, keepsRounds: true };
    return new Locker(options, { ...machine, ...own, ...setup });
  }

  #matches(clients: readonly RedlockClient[], settingsKey: string): boolean {
    return (
      settingsKey === this.#settingsKey &&
      clients.length === this.#clients.length &&
      clients.every((client, index) => client === this.#clients[index])
    );
  }

  #haveClientsEnded(): boolean {
    return this.#clients.every((client) => statusOf(client) === "end" || wasEndedWhileReconnecting(client));
  }

  /** After `quit` or `disconnect`, a client's `retryAttempts` is 0. After it gave up reconnecting, it is not. */
  #wereEndedByUser(): boolean {
    return !this.#clients.some(
      (client) =>
        !wasEndedWhileReconnecting(client) && "retryAttempts" in client && client.retryAttempts !== 0,
    );
  }

  /** Polls while any client is reconnecting. */
  #pollClients(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const poll = (): void => {
      this.#isPolling = false;
      if (this.#haveClientsEnded()) this.#onClientEnd();
      else if (this.#clients.some(({ status }) => status === "reconnecting")) this.#pollClients();
    };
    outside(() => unrefTimeout(POLL_MS, poll));
  }

  #onClientEnd(): void {
    if (!this.#haveClientsEnded()) return;
    if (this.#wereEndedByUser()) void this.close();
    else this.#closeIfIdle();
  }

  #closeIfIdle(): void {
    if (this.#locker === undefined || this.#calls > 0 || !this.#haveClientsEnded()) return;
    const leases = this.#locker.leases();
    if (leases.length === 0) return void this.close();
    // Signals are created lazily and must not retain the caller's async context.
    outside(() => leases.forEach(({ signal }) => signal.addEventListener("abort", this.#onLeaseLost)));
  }

  /** A single function object, so that signals deduplicate the listener. */
  readonly #onLeaseLost = (): void => this.#closeIfIdle();
}

/** Detects a client that was ended while reconnecting, which emits no event. */
function wasEndedWhileReconnecting(client: RedlockClient): boolean {
  return client.status === "reconnecting" && "manuallyClosing" in client && client.manuallyClosing === true;
}
