/**
 * The simulated network. Messages have random delays and, as in TCP, keep their order only within a connection.
 * A cut path buffers its messages until it heals, so a request may arrive long after its sender gave up.
 */
import type { Prng } from "./prng.ts";
import type { VirtualClock } from "./virtual-clock.ts";

/** How long messages take, one way, in ms. */
export interface Weather {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** The chance that a message is delayed by up to `stormMs` more. */
  readonly stormChance: number;
  readonly stormMs: number;
}

export const CALM: Weather = { delayMsMin: 0.1, delayMsMax: 0.5, stormChance: 0, stormMs: 0 };

const NEARBY_MS = 0.0001;

/** One direction between two hosts. */
export class Path {
  /** @internal Added to the delay of every message. */
  delayMs = 0;
  readonly #clock: VirtualClock;
  #isCut = false;
  #held: (() => void)[] = [];

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  get isCut(): boolean {
    return this.#isCut;
  }

  cut(): void {
    this.#isCut = true;
  }

  heal(): void {
    this.#isCut = false;
    const held = this.#held;
    this.#held = [];
    for (const arrive of held) this.#clock.at(this.#clock.now(), () => this.pass(arrive));
  }

  /** Delivers a message, or buffers it while the path is cut. */
  pass(arrive: () => void): void {
    if (this.#isCut) this.#held.push(arrive);
    else arrive();
  }
}

/** One direction of one connection. */
export class Stream {
  readonly #network: Network;
  readonly #path: Path;
  readonly #ends: readonly string[];
  #lastArrival = 0;

  constructor(network: Network, path: Path, ends: readonly string[]) {
    this.#network = network;
    this.#path = path;
    this.#ends = ends;
  }

  send(sentAt: number, arrive: () => void): void {
    const delayMs = this.#network.delayMs(this.#ends) + this.#path.delayMs;
    this.#lastArrival = Math.max(this.#lastArrival, sentAt + delayMs);
    this.#network.clock.at(this.#lastArrival, () => this.#path.pass(arrive));
  }
}

export class Network {
  readonly clock: VirtualClock;
  weather: Weather = CALM;
  /** Extra one-way delay of all messages to and from a process or server, in ms. */
  readonly distanceMs: Map<string, number> = new Map();
  /** @internal Processes whose messages take next to no time, whatever the weather. */
  readonly nearby: Set<string> = new Set();
  readonly #prng: Prng;
  readonly #paths = new Map<string, Path>();

  constructor(clock: VirtualClock, prng: Prng) {
    this.clock = clock;
    this.#prng = prng;
  }

  path(from: string, to: string): Path {
    const name = `${from} > ${to}`;
    const known = this.#paths.get(name);
    if (known !== undefined) return known;
    const path = new Path(this.clock);
    this.#paths.set(name, path);
    return path;
  }

  stream(from: string, to: string): Stream {
    return new Stream(this, this.path(from, to), [from, to]);
  }

  /** Buffers all messages between two hosts until `heal`. */
  cut(one: string, other: string): void {
    this.path(one, other).cut();
    this.path(other, one).cut();
  }

  heal(one: string, other: string): void {
    this.path(one, other).heal();
    this.path(other, one).heal();
  }

  healAll(): void {
    for (const path of this.#paths.values()) path.heal();
  }

  delayMs(ends: readonly string[] = []): number {
    if (ends.some((end) => this.nearby.has(end))) return NEARBY_MS;
    const { delayMsMin, delayMsMax, stormChance, stormMs } = this.weather;
    const chance = this.#prng.next();
    // Cubed: most delays are near the minimum, as on a real network.
    const distance = ends.reduce((sum, end) => sum + (this.distanceMs.get(end) ?? 0), 0);
    const usual = distance + delayMsMin + (delayMsMax - delayMsMin) * chance * chance * chance;
    return stormChance > 0 && this.#prng.chance(stormChance) ? usual + this.#prng.between(0, stormMs) : usual;
  }
}
