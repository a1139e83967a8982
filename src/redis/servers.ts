/**
 * The registry of a process: one `Server` for all lockers with equal inputs.
 * Trusted: the kernel relies on this file to share a connection only among lockers with the same server and login.
 */
import type { Clock } from "../clock/clock.ts";
import { unrefed } from "../clock/unref.ts";
import type { UnsentProbes } from "./address/address-probe.ts";
import { Server, type ServerUser } from "./server.ts";

type ProcessClock = Clock & { rest?(): void };

export class Servers {
  readonly #open = new Set<Server>();
  readonly #probes: UnsentProbes = new Map();
  readonly #clock: ProcessClock;
  readonly #chance: () => number;

  /** `clock` outlives every locker. It times connections and check-ups, never a validity. */
  constructor(clock: ProcessClock, chance: () => number) {
    this.#clock = clock;
    this.#chance = chance;
  }

  clock(unref = false): Clock {
    return unref ? unrefed(this.#clock) : this.#clock;
  }

  join(user: ServerUser): Server {
    const identity = user.identity();
    const known = [...this.#open].find((each) => each.accepts(identity));
    const server = known ?? new Server(user, this.clock(user.times.unref), this.#chance, this.#probes);
    this.#open.add(server);
    server.join(user);
    return server;
  }

  /** Waits briefly for the replies to what the user has sent. */
  leave(server: Server, user: ServerUser): Promise<void> {
    server.users.delete(user);
    if (server.users.size > 0) return server.connection.drained();
    this.#open.delete(server);
    return server.close().then(() => this.#clock.rest?.());
  }
}
