/** All that lab/ may use of the library beside its public entries: helpers for its commands, what chaos watches, and lockers on a simulated machine. */
import { SystemClock } from "./clock/system-clock.ts";
import type { Observer } from "./events.ts";
import type { Environment } from "./locker/environment.ts";
import { Locker } from "./locker/locker.ts";
import { Keeper } from "./recipes/thread/keeper.ts";
import type { FromThread, ThreadPort } from "./recipes/thread/messages.ts";
import { Memory } from "./single/memory.ts";
import { numberIn, withTexts } from "./options/data-file.ts";
import type { LockerOptions } from "./options/options.ts";
import { TTL_MS } from "./options/safety-terms.ts";
import { resolveOptions } from "./options/settings.ts";
import type { ClientAdapter, ClientSession, SessionTerms } from "./redis/connection.ts";
import { Servers } from "./redis/servers.ts";
import { troubleOf } from "./redis/trouble.ts";
import { flagIn } from "./support/variables.ts";

// Commands: text, variables and files, treated as the library treats them
export { StopRequests } from "./locker/stop-requests.ts";
export { dataInFile, decodeText } from "./options/data-file.ts";
export { didYouMean } from "./options/suggestion.ts";
export { addressesIn, escapedUrl } from "./redis/address/redis-url.ts";
export { counted, messageOf, printable, printableJson, quoted, shown, shownName } from "./support/text.ts";
export { variable } from "./support/variables.ts";

// Chaos: leases in a user's process, and servers seen without a locker
export { refusedKeys, type WatchedLease, watchLease } from "./lease/watched-lease.ts";
export { holderOn, lockRequestIn, type Send } from "./table/from-outside.ts";

/** Turns each string in `data` into a number, a boolean or a lower-case word, as in a config file, except in fields of free text. */
export function withParsedTexts(data: unknown, isFreeText: (field: string) => boolean): unknown {
  return withTexts(data, (text, field) => {
    const value = text.trim();
    return isFreeText(field) ? text : (numberIn(value) ?? flagIn(value) ?? value.toLowerCase());
  });
}

export interface AppliedOptions extends Readonly<
  Record<"ttlMs" | "maxTtlMs" | "quarantineTtlMs" | "clockWindowMs" | "waitMs", number>
> {
  /** `first-use` counts as `strict`. */
  readonly restartGuard: "strict" | "trust";
}

/** What applies to a locker with these options. An unset `maxTtlMs` counts as `ttlMs`. Throws if `createLocker` would refuse them. */
export function withDefaults(options: LockerOptions): AppliedOptions {
  const { ttlMs, quarantineTtlMs, clockWindowMs, waitMs, restartGuard } = resolveOptions(options);
  const times = { ttlMs, maxTtlMs: options.maxTtlMs ?? ttlMs, quarantineTtlMs, clockWindowMs, waitMs };
  return { ...times, restartGuard: restartGuard === "trust" ? "trust" : "strict" };
}

// Simulation: lockers on a machine whose clocks, randomness and connections are given

/** The clocks of a simulated machine, in ms, and its timers. */
export interface SimulatedClocks {
  monotonicMs(): number;
  wallMs(): number;
  /** Keeps counting during a suspend. */
  bootMs(): number;
  /** `hold` says whether the alarm keeps the process alive. */
  alarm(delayMs: number, ring: () => void): { cancel(): void; hold(isNeeded: boolean): void };
  /** Each locker calls it when it closes. */
  close(): void;
}

/** All that a locker takes from its machine, apart from connections. */
export interface MachineTerms {
  readonly clocks: SimulatedClocks;
  /** The clock of the memory mode, in µs; never goes back. */
  readonly micros: () => number;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Never repeats. */
  readonly unique: () => string;
  readonly warn: (code: string, message: string) => void;
  /** Whether no server has restarted, so that `init` need not wait for their clients. */
  readonly areServersNew: () => boolean;
}

/** An adapter that also does what the library would otherwise do on sockets of its own, or through ioredis. */
export interface SimulatedNode extends ClientAdapter {
  open(terms: SessionTerms): Promise<SimulatedSession>;
  /** Made by `knocking`. */
  readonly knock?: Knock;
  /** Set for the address of one server, which never moves. */
  readonly route?: "fixed" | undefined;
  /** Whether one session can subscribe to several channels. */
  readonly sharesChannels?: boolean;
  /** Set if Sentinels name the server. Sessions are then opened through this, and not by `open`. */
  readonly sentinels?: SimulatedSentinels;
}

export interface SimulatedSession extends ClientSession {
  unsubscribe?(channel: string): Promise<unknown>;
}

interface Address {
  readonly host: string;
  readonly port: number;
}

export interface SimulatedSentinels {
  readonly primaryName: string;
  /** `discovers`: whether to ask the other Sentinels that the listed ones know. */
  settings(): { readonly listed: readonly Address[]; readonly discovers: boolean };
  /** Where an announced address can be reached. */
  translated(address: Address): Address;
  open(role: "sentinel" | "primary", address: Address, terms: SessionTerms): Promise<SimulatedSession>;
}

export type Knock = (terms: Omit<SessionTerms, "ended">) => Promise<string>;

/** `connect` asks a server for a protocol that it lacks, and rejects with the reply or with the network's error. */
export function knocking(connect: (terms: SessionTerms) => Promise<unknown>): Knock {
  return (terms) =>
    connect({ ...terms, ended: () => {} }).then(
      () => "other",
      (error: unknown) => troubleOf(error).cause,
    );
}

/** The thread that renews leases for `maxBlockMs`. It has a machine of its own, so that it can run while its process is blocked. */
interface SimulatedThread {
  /** Creates a locker on that machine, with the options of the one that it serves. */
  readonly createLocker: (observer: Observer | undefined) => Locker;
  readonly clocks: SimulatedClocks;
  /** Each runs `run` in a later turn of that thread, in the order of the calls. */
  readonly inThread: (run: () => void) => void;
  readonly inMainThread: (run: () => void) => void;
  /** Takes what the main thread runs when the thread has ended. */
  readonly onEnd: (ended: (why: string) => void) => void;
}

export interface LockerExtras {
  readonly thread?: SimulatedThread;
  /** The locker guards its servers as holdfast/redlock does on a quorum. */
  readonly guardsAsRedlock?: boolean;
}

/** One process or thread. Its lockers share their connections if they are given the same nodes, and their locks in memory mode. */
export class SimulatedMachine {
  private readonly environment: Environment;

  constructor({ clocks, micros, random, unique, warn, areServersNew }: MachineTerms) {
    const servers = new Servers(new SystemClock(clocks), random);
    let memory: Memory | undefined;
    this.environment = {
      clocks: () => clocks,
      entropy: { random, unique },
      memory: () => (memory ??= new Memory(micros)),
      servers: () => servers,
      ignoresGarbage: true,
      areServersNew,
      warn,
    };
  }

  createLocker(options: LockerOptions, { thread, guardsAsRedlock }: LockerExtras = {}): Locker {
    return new Locker(options, {
      ...this.environment,
      ...(thread && { openThread: async () => portTo(thread) }),
      ...(guardsAsRedlock === true && { notesWholeTtl: true, horizonMs: TTL_MS }),
    });
  }
}

function portTo({ createLocker, clocks, inThread, inMainThread, onEnd }: SimulatedThread): ThreadPort {
  const inbox: FromThread[] = [];
  let heard = (_message: FromThread): void => {};
  const keeper = new Keeper(
    createLocker,
    () => clocks.monotonicMs(),
    (message) => {
      inbox.push(structuredClone(message));
      inMainThread(() => inbox.splice(0, 1).forEach(heard));
    },
  );
  return {
    prepare: () => {},
    post: (message) => inThread(() => keeper.on(structuredClone(message))),
    take: () => inbox.shift(),
    listen: (hear, ended) => {
      heard = hear;
      onEnd(ended);
    },
    hold: () => {},
    inNextTurn: () => {},
    close: async () => {},
  };
}
