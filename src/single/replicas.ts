/**
 * `waitReplicas`: a vote counts once that many replicas have it (M9).
 * Kernel: without a guard, one holder after a failover depends on this file.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Settings } from "../options/settings.ts";
import type { Link } from "../redis/link.ts";
import type { Info } from "./reading.ts";
import type { Fault } from "./voter.ts";

/** Sentinel reconfigures the other replicas in about 1 s. Less risks two primaries; more blocks locks for longer. */
const AFTER_DEPARTURE_MS = 3_000;

const HAS_LEFT: Fault = {
  reason: "replicas",
  detail: "a replica has just left the server, and may be the new master",
};

/** Those that are online. A backup never is. */
export function replicasIn(info: Info | undefined): number {
  return [...(info ?? [])].filter(([name, text]) => /^slave\d+$/.test(name) && text.includes("state=online"))
    .length;
}

export class Replicas {
  readonly #link: Link;
  readonly #settings: Settings;
  readonly #clock: Clock;
  /** Includes those that have just left. */
  #most = 0;
  #fewerSince: Instant | undefined;

  constructor(link: Link, settings: Settings, clock: Clock) {
    this.#link = link;
    this.#settings = settings;
    this.#clock = clock;
  }

  /** Whether WAIT misses a replica that may be promoted, and no quarantine covers that. */
  get areUncovered(): boolean {
    const { isGuarded, waitReplicas } = this.#settings;
    return !isGuarded && waitReplicas > 0 && this.#most > waitReplicas;
  }

  /** Takes each reading. Returns why a new lock from before it doesn't count. */
  note(info: Info | undefined): Fault | undefined {
    const [replicas, now] = [replicasIn(info), this.#clock.now()];
    if (replicas < this.#most && now < (this.#fewerSince ??= now) + AFTER_DEPARTURE_MS)
      return this.areUncovered ? HAS_LEFT : undefined;
    [this.#most, this.#fewerSince] = [replicas, undefined];
    return undefined;
  }

  /** Undefined once enough replicas have this connection's writes. */
  async acknowledge(): Promise<Fault | undefined> {
    const { waitReplicas, nodeTimeoutMs } = this.#settings;
    const wait = { name: "WAIT", ask: () => this.#link.call("WAIT", waitReplicas, Math.ceil(nodeTimeoutMs)) };
    const replicas = waitReplicas > 0 ? Number(await this.#link.read(wait)) : 0;
    if (replicas >= waitReplicas) return undefined;
    const detail = `a replica is missing or lags: ${replicas} of ${waitReplicas} replicas acknowledge writes; restore it, or lower waitReplicas`;
    return { reason: "replicas", detail };
  }
}
