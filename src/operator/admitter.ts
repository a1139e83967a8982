/** Only a client begins a restarted server's quarantine. In case none runs, this one does so as a strict client, which never declares (G4). */
import { RedisFleet } from "../fleet/fleet.ts";
import type { LockerOptions } from "../options/options.ts";
import { CommandLocker, type Member } from "./dry-locker.ts";
import { TIMEOUT_MS } from "./server-link.ts";
import { sleep, within } from "./time.ts";

/** Covers the coarse clock of the locker. */
const MARGIN_MS = 50;

export class Admitter extends CommandLocker {
  constructor(options: LockerOptions) {
    super({ ...options, restartGuard: "strict" } as LockerOptions, false);
    for (const { notes } of this.#fleets()) if (notes) notes.isUnlisted = true;
  }

  /** Admits each server that needs it, and gives it the notes of the others. A server that refuses shows in the examination. */
  async admitAll(): Promise<void> {
    await this.#readAgain();
    // G3: only a later reading of the other markers shows what a server has forgotten. Until then, new clients assume their `maxTtlMs`.
    if (this.members().some(lacksForgot)) {
      await sleep(2 * this.settings.clockWindowMs + MARGIN_MS);
      await this.#readAgain();
    }
    await orLate(this.#fleets().map(async ({ notes }) => notes?.settled()));
  }

  async #readAgain(): Promise<void> {
    await this.opened();
    await orLate(this.members().map(async ({ voter }) => voter?.server.reread()));
    await this.until(({ voter }) => voter?.server.guard.isAdmitting !== true);
  }

  #fleets(): RedisFleet[] {
    return [...new Set(this.members().map(({ voter }) => voter?.home.fleet))].filter(
      (fleet) => fleet instanceof RedisFleet,
    );
  }
}

function lacksForgot({ marker }: Member): boolean {
  return marker !== undefined && marker.declared !== "init" && marker.forgotTtlMs === undefined;
}

function orLate(work: readonly Promise<unknown>[]): Promise<unknown> {
  return within(TIMEOUT_MS, Promise.all(work));
}
