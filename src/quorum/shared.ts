/** What the fleets of one shard share. A cluster has one for each primary; any other shard has only one. */
import type { Clock, Entropy, Instant, Paced } from "../clock/clock.ts";
import { OpenCalls } from "../clock/open-calls.ts";
import type { Events } from "../events.ts";
import type { Settings } from "../options/settings.ts";
import type { Servers } from "../redis/servers.ts";
import { type Horizon, quarantineMsOf, type Terms } from "../rules.ts";
import type { Memory } from "../single/memory.ts";
import { HORIZON_LASTS_MS } from "../table/calls.ts";
import { Gate } from "./gate.ts";

export interface FleetContext {
  readonly settings: Settings;
  readonly clock: Clock & Paced;
  /** For timers that must not keep the process alive. */
  readonly background: Clock;
  readonly entropy: Entropy;
  readonly events: Events;
  readonly closing: AbortSignal;
  readonly memory: () => Memory;
  readonly servers: () => Servers;
  readonly warn: (code: string, message: string) => void;
  /** For holdfast/redlock, where each database of a server has a vote. */
  readonly databases?: readonly number[];
  /** For holdfast/redlock on several servers, whose plain holders can't be told of a loss: quarantines wait out every whole ttl. */
  readonly notesWholeTtl?: boolean;
  /** For holdfast/redlock, which reports the votes on a lock's last extension. */
  readonly keepsRounds?: boolean;
  /** For the commands: a locker that takes no user's lock, and asks of its servers all that one with locks would. */
  readonly isOnlooker?: boolean;
}

export class Shared {
  /** From `init` until the first lock. Such a locker's options say nothing of how locks are taken. */
  isDeclaring = false;
  readonly context: FleetContext;
  readonly terms: Terms;
  /** This client's name in lines. */
  readonly waiter: string;
  readonly gate: Gate = new Gate();
  /** The releases of failed attempts, which `close` waits for. */
  readonly undoing: OpenCalls = new OpenCalls();
  /** How many releases of leases are in flight. */
  releases = 0;
  /** The last one that too few servers had confirmed when its caller went on. */
  unconfirmed: { readonly isConfirmed: boolean } | undefined;
  /** Called when a server takes the requests of leases again, or in a new incarnation. It may lack the lock of any key that it `has`. */
  onReturn: (has: (nodeKeys: readonly string[]) => boolean) => void = () => {};
  /** Whether a call is in progress or a lease is held. */
  isBusy: () => boolean = () => false;

  /** By their length: those that any server has shown, and until when this client remembers them. */
  readonly #horizons = new Map<number, Horizon & { readonly until: Instant }>();
  #serial = 0;

  /** `servers`: how many vote together. */
  constructor(servers: number, context: FleetContext) {
    const { clockWindowMs, driftFactor, horizonMs, isGuarded, hasForeignClients } = context.settings;
    this.context = context;
    this.terms = Object.freeze({
      servers,
      clockWindowMs,
      driftFactor,
      horizonMs,
      isGuarded,
      hasForeignClients,
    });
    this.waiter = context.entropy.unique().replaceAll(/[\s#|]/g, "_");
  }

  /** Never repeats, in any client. */
  unique(): string {
    return `${this.waiter}.${this.#serial++}`;
  }

  get horizons(): Horizon[] {
    return [...this.#horizons.values()];
  }

  noteHorizons(read: readonly Horizon[]): void {
    const now = this.context.clock.coarseNow();
    for (const { ms, until } of this.#horizons.values()) if (until < now) this.#horizons.delete(ms);
    for (const { ms, sinceUs } of read) {
      const earliestUs = Math.min(sinceUs, this.#horizons.get(ms)?.sinceUs ?? Infinity);
      this.#horizons.set(ms, { ms, sinceUs: earliestUs, until: now + HORIZON_LASTS_MS });
    }
  }

  /** The length of the quarantine of an incarnation with this date (C9). */
  horizonMs(dateUs: number = Infinity): number {
    return quarantineMsOf(this.context.settings.quarantineTtlMs, this.#horizons.values(), dateUs);
  }
}
