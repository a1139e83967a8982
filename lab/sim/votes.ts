/**
 * Derives the votes of a history from what any observer of the servers sees: their commands, the plain key of a lock, and whether they
 * store a lease's `holder` anywhere. So only attempts that became a lease have votes, and refusals have none.
 */
import type { Lease } from "../../src/index.ts";
import type { VoteFact } from "../history/history.ts";
import type { ObservedCommand, SimServer } from "./server.ts";
import type { Simulation } from "./simulation.ts";

/** A vote, and how many other facts the history had at its time. */
export interface PlacedVote {
  readonly vote: VoteFact;
  readonly index: number;
}

/** A lease as the servers know it. */
export interface Lock extends Pick<Lease, "holder" | "keys" | "shared" | "fence"> {
  /** Its first validity. */
  readonly remainingMs: number;
}

interface Watched extends Pick<Lease, "holder" | "keys" | "fence"> {
  /** The keys whose value is `holder`: those that it doesn't share. */
  plain: readonly string[];
  isReleased: boolean;
  /** By server that granted it: the time on that server before which it can't have expired. */
  readonly lastsUntilUs: Map<SimServer, number>;
  /** By server: its `losses` when it last had the lock. */
  readonly losses: Map<SimServer, number>;
}

interface Writing {
  readonly server: SimServer;
  readonly writes: ObservedCommand["writes"];
  readonly at: number;
  readonly serverUs: number;
  readonly index: number;
}

/** Redis expires keys on a grid of 1 ms. */
const GRID_US = 2_000;

export class Votes {
  readonly placed: PlacedVote[] = [];
  readonly #clock: Simulation["clock"];
  readonly #index: () => number;
  readonly #writings: Writing[] = [];
  /** By holder. */
  readonly #locks = new Map<string, Watched>();
  /** Those that are not released, and may be on some server. */
  readonly #living = new Set<Watched>();
  /** The plain keys of all leases so far. */
  readonly #keys = new Set<string>();

  /** `index`: how many other facts the history has now. */
  constructor({ clock, servers }: Simulation, index: () => number) {
    this.#clock = clock;
    this.#index = index;
    for (const server of servers) server.watchers.push((words) => this.#watch(server, words));
  }

  /** Looks for the grants of a new lease since its call began. An adopted one has had them. */
  acquired({ holder, keys, fence, shared, remainingMs }: Lock, since: number): void {
    const plain = keys.filter((key) => !shared.includes(key));
    if (this.#locks.has(holder)) return;
    const lock: Watched = {
      holder,
      keys,
      fence,
      plain,
      isReleased: false,
      lastsUntilUs: new Map(),
      losses: new Map(),
    };
    this.#locks.set(holder, lock);
    this.#living.add(lock);
    for (const key of keys) this.#keys.add(key);
    const first = this.#writings.findLastIndex(({ at }) => at < since) + 1;
    for (const { server, writes, at, serverUs, index } of this.#writings.slice(first)) {
      if (!grants(writes, lock)) continue;
      lock.lastsUntilUs.set(
        server,
        lock.lastsUntilUs.get(server) ?? serverUs + remainingMs * 1_000 - GRID_US,
      );
      lock.losses.set(server, server.losses);
      this.placed.push({ vote: { ...voteOf(server, lock, "acquire", false, true), at }, index });
    }
  }

  downgraded(holder: string): void {
    const lock = this.#locks.get(holder);
    if (lock !== undefined) lock.plain = [];
  }

  releasing(holder: string): void {
    const lock = this.#locks.get(holder);
    if (lock === undefined) return;
    lock.isReleased = true;
    this.#living.delete(lock);
  }

  /** Looks at the server before a command, and returns what looks again afterwards. */
  #watch(server: SimServer, words: readonly string[]): ((command: ObservedCommand) => void) | undefined {
    if (!words[0]?.startsWith("EVAL")) return undefined;
    const text = words.join(" ");
    const values = new Map(words.filter((word) => this.#keys.has(word)).map((key) => [key, server.get(key)]));
    const before = [...this.#living].flatMap((lock) => {
      const isNamed = text.includes(lock.holder);
      const isDue = (lock.lastsUntilUs.get(server) ?? 0) > server.nowUs();
      return isNamed || isDue ? { lock, isNamed, had: has(server, lock, isNamed) } : [];
    });
    return ({ client, writes, reply }) => {
      const at = this.#clock.now();
      if (writes.length > 0)
        this.#writings.push({ server, writes, at, serverUs: server.nowUs(), index: this.#index() });
      for (const { lock, isNamed, had } of before) {
        if (isNamed && "value" in reply) this.#continued(server, lock, had, text);
        // S7: the command has ended a lock that it doesn't name, and that can't have expired.
        if (!isNamed && had && writes.length > 0 && !has(server, lock, false))
          this.#add({ ...voteOf(server, lock, "release", true, false), holder: `a request of ${client}` });
      }
      for (const [key, value] of values) this.#changed(server, value, server.get(key));
    };
  }

  #continued(server: SimServer, lock: Watched, had: boolean, command: string): void {
    if (!has(server, lock, true)) return;
    // The servers make the fence, so only the acquire lacks it.
    const isLateAcquire = !lock.losses.has(server) && !command.includes(`${lock.fence}`);
    const isReclaim = (lock.losses.get(server) ?? server.losses) !== server.losses;
    lock.losses.set(server, server.losses);
    if (had) this.#add(voteOf(server, lock, "extend", true, true));
    else if (isLateAcquire) this.#add(voteOf(server, lock, "acquire", false, true));
    else
      this.#add({
        ...voteOf(server, lock, "acquire", false, true),
        isTopUp: true,
        ...(isReclaim && { isReclaim }),
      });
  }

  /** A released lock leaves its plain key, or a late request brings it back. */
  #changed(server: SimServer, from: string | undefined, to: string | undefined): void {
    if (from === to) return;
    const [gone, back] = [from, to].map((value) => this.#locks.get(value ?? ""));
    if (gone?.isReleased === true && to === undefined)
      this.#add(voteOf(server, gone, "release", true, false));
    if (back?.isReleased === true)
      this.#add({ ...voteOf(server, back, "acquire", false, true), isTopUp: true });
  }

  #add(vote: Omit<VoteFact, "at">): void {
    this.placed.push({ vote: { ...vote, at: this.#clock.now() }, index: this.#index() });
  }
}

/** `mayLackKeys`: a missing plain key, which an extension puts back (T5), is no loss while the server stores the holder elsewhere. */
function has(server: SimServer, { holder, keys, plain }: Watched, mayLackKeys: boolean): boolean {
  const values = plain.map((key) => server.get(key));
  if (values.some((value) => value !== holder && !(mayLackKeys && value === undefined))) return false;
  return (plain.length === keys.length && values.includes(holder)) || server.stores(holder);
}

function grants(writes: ObservedCommand["writes"], { holder, plain }: Watched): boolean {
  const storing = writes.filter(([name = ""]) => !/DEL|REM/.test(name));
  return (
    storing.some((words) => words.some((word) => word.includes(holder))) &&
    plain.every((key) => storing.some((words) => words.includes(key) && words.includes(holder)))
  );
}

function voteOf(
  { name }: SimServer,
  { holder, keys }: Watched,
  request: VoteFact["request"],
  had: boolean,
  hasNow: boolean,
): Omit<VoteFact, "at"> {
  const holders = (isHeld: boolean) => keys.map(() => (isHeld ? holder : null));
  return {
    type: "vote",
    node: name,
    request,
    keys,
    holder,
    vote: "granted",
    before: holders(had),
    after: holders(hasNow),
  };
}
