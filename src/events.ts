/** Events, the only source of metrics, spans and logs. */
import { channel } from "node:diagnostics_channel";

import { callGuarded, outside, warn } from "./support/callbacks.ts";
import type { LossCause, NodeReport } from "./errors.ts";
import { textOf } from "./support/text.ts";

/** The events of a locker, for its `observer` and the diagnostics channel `holdfast`. Times are in milliseconds. */
export type HoldfastEvent =
  | {
      readonly type: "acquired";
      readonly keys: readonly string[];
      readonly holder: string;
      readonly fence: number;
      readonly attempts: number;
      /** From the call to the lease. */
      readonly waitedMs: number;
      /** Validity left when the lease was handed out. */
      readonly remainingMs: number;
      readonly nodes: readonly NodeReport[];
    }
  | {
      readonly type: "acquire-failed";
      readonly keys: readonly string[];
      /** The error's code, `CONTENDED` if a single try such as `tryAcquire` or `tryUsing` found a key held, or `ABORTED`. */
      readonly code: string;
      readonly attempts: number;
      readonly waitedMs: number;
      readonly nodes: readonly NodeReport[];
    }
  | {
      /** A lease got its first waiter: see `lease.waiters`. */
      readonly type: "wanted";
      readonly keys: readonly string[];
      readonly fence: number;
      readonly waiters: number;
    }
  | {
      readonly type: "extended";
      readonly keys: readonly string[];
      readonly fence: number;
      readonly durationMs: number;
      readonly remainingMs: number;
    }
  | {
      readonly type: "extension-failed";
      readonly keys: readonly string[];
      readonly fence: number;
      readonly outcome: "lost" | "unknown";
      readonly remainingMs: number;
      readonly nodes: readonly NodeReport[];
    }
  | {
      readonly type: "lost";
      readonly keys: readonly string[];
      readonly fence: number;
      readonly cause: LossCause;
      /** Validity left when the loss was signalled; 0 if it had already ended. */
      readonly marginMs: number;
    }
  | {
      readonly type: "released";
      readonly keys: readonly string[];
      readonly fence: number;
      readonly outcome: "released" | "expired" | "uncertain" | "detached";
      readonly heldMs: number;
      /** How long the release took. */
      readonly durationMs: number;
      /** Validity left when the release began. */
      readonly remainingMs: number;
    }
  | {
      readonly type: "node";
      readonly node: string;
      readonly state: "connecting" | "unreachable" | "excluded" | "unadmitted" | "quarantined" | "admitted";
      readonly detail: string;
    }
  /** How far a node's clock is ahead of the median. Sent at least every five seconds. */
  | { readonly type: "node-clock"; readonly node: string; readonly skewMs: number }
  /** A client with different options admitted this node, so the weaker guarantees apply to both. */
  | { readonly type: "mixed-options"; readonly node: string; readonly own: string; readonly others: string }
  /** The client's clock jumped ahead, as after a suspend. Leases end that much earlier. */
  | { readonly type: "clock-jump"; readonly jumpMs: number }
  /** Most nodes' clocks run `rate` times as fast as the client's, so leases end earlier. Sent on changes from 1.01, and on return to 1. */
  | { readonly type: "clock-rate"; readonly rate: number }
  /** The boot clock (/proc/uptime) failed and is no longer read. The wall clock still detects suspends. */
  | { readonly type: "clock-dropped"; readonly clock: "boot"; readonly detail: string };

/**
 * Receives each event synchronously and in order, in the async context of its call or in none. An exception or rejection causes one process
 * warning and affects no lock.
 */
export type Observer = (event: HoldfastEvent) => void;

/** Whoever reads a node's state regularly keeps its locker checking the servers. */
export interface Watchable {
  watch(): void;
}

/** In the global registry, because an observer may come from another copy of the library. */
const WATCHABLE = Symbol.for("holdfast.watchable");

/** Lets an observer reach the locker of a `node` event, without a field that would show in logs. */
export function watchable(event: HoldfastEvent, source: Watchable): HoldfastEvent {
  return Object.defineProperty(event, WATCHABLE, { value: source });
}

export function watchableOf(event: HoldfastEvent): Watchable | undefined {
  return Reflect.get(event, WATCHABLE) as Watchable | undefined;
}

/** Failed acquires that are neither logged nor marked as span errors. */
export const ORDINARY_CODES: ReadonlySet<string> = new Set(["CONTENDED", "ABORTED"]);

/** Name of the diagnostics channel. */
export const CHANNEL_NAME = "holdfast";

/** Sent in their call's async context. Other events outlive the call that notices them. */
const OF_CALLS = new Set(["acquired", "acquire-failed", "extended", "extension-failed", "released"]);

/** Builds and sends events only while there is a listener. */
export class Events {
  readonly #observers: readonly Observer[];
  readonly #channel = channel(CHANNEL_NAME);
  #warned = false;

  constructor(...observers: readonly (Observer | undefined)[]) {
    this.#observers = observers.filter((each) => each !== undefined);
  }

  get isHeard(): boolean {
    return this.#observers.length > 0 || this.#channel.hasSubscribers;
  }

  emit(make: () => HoldfastEvent): void {
    if (!this.isHeard) return;
    const event = make();
    if (OF_CALLS.has(event.type)) this.#send(event);
    else outside(() => this.#send(event));
  }

  #send(event: HoldfastEvent): void {
    this.#channel.publish(event);
    for (const observe of this.#observers) callGuarded(() => observe(event), this.#warn);
  }

  readonly #warn = (error: unknown): void => {
    if (!this.#warned) warn(`the observer given to holdfast threw: ${textOf(error)}`, "HOLDFAST_OBSERVER");
    this.#warned = true;
  };
}
