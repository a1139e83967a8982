/** Pub/sub of a simulated server, which carries the release notices. */
import type { Prng } from "./prng.ts";
import type { VirtualClock } from "./virtual-clock.ts";

/** One subscription. `isConnected` is the server's view, which lags behind the client's. */
export interface Subscriber {
  readonly isConnected: () => boolean;
  readonly hear: (message: string) => void;
}

/** Faults of notices inside the server; the network adds its own. */
export interface NoticeFaults {
  readonly lossChance: number;
  readonly doublingChance: number;
  /** The longest delay before a notice is sent. */
  readonly delayMsMax: number;
}

export const NO_NOTICE_FAULTS: NoticeFaults = { lossChance: 0, doublingChance: 0, delayMsMax: 0 };

export class Channels {
  readonly #subscribers = new Map<string, Set<Subscriber>>();
  readonly #clock: VirtualClock;
  readonly #prng: Prng;

  constructor(clock: VirtualClock, prng: Prng) {
    this.#clock = clock;
    this.#prng = prng;
  }

  get subscriptions(): number {
    return [...this.#subscribers.values()].flatMap((some) => [...some].filter((each) => each.isConnected()))
      .length;
  }

  subscribe(channel: string, subscriber: Subscriber): void {
    const known = this.#subscribers.get(channel) ?? new Set();
    this.#subscribers.set(channel, known.add(subscriber));
  }

  clear(): void {
    this.#subscribers.clear();
  }

  /** Returns whether the channel has a connected subscriber. Without a message, it only checks. */
  publish(channel: string, message: string | undefined, faults: NoticeFaults): boolean {
    const subscribers = [...(this.#subscribers.get(channel) ?? [])].filter((each) => each.isConnected());
    this.#subscribers.set(channel, new Set(subscribers));
    if (message !== undefined) for (const { hear } of subscribers) this.#send(() => hear(message), faults);
    return subscribers.length > 0;
  }

  #send(notice: () => void, { lossChance, doublingChance, delayMsMax }: NoticeFaults): void {
    if (lossChance > 0 && this.#prng.chance(lossChance)) return;
    const copies = doublingChance > 0 && this.#prng.chance(doublingChance) ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (delayMsMax === 0) notice();
      else this.#clock.at(this.#clock.now() + this.#prng.between(0, delayMsMax), notice);
    }
  }
}
