/**
 * The process around a locker: this machine, or a simulated one (lab/sim).
 * Trusted: the kernel relies on this file to pass on the user's options, the machine's clocks and unique names.
 */
import { type CallKind, type CallKinds, callKindsOf } from "./call.ts";
import { outside } from "../support/callbacks.ts";
import type { Clock, Entropy } from "../clock/clock.ts";
import { MachineClocks } from "../clock/machine-clocks.ts";
import { systemEntropy } from "../clock/machine-time.ts";
import type { ClockSource } from "../clock/system-clock.ts";
import { SystemClock } from "../clock/system-clock.ts";
import { keepAliveDuring, unrefed } from "../clock/unref.ts";
import { ConfigError } from "../errors.ts";
import { Events, type Observer } from "../events.ts";
import { type Memory, sharedMemory } from "../single/memory.ts";
import { debugObserver } from "../observe/log.ts";
import { DEFAULT_GUARD_VARIABLE, withDefaultGuard } from "../options/default-guard.ts";
import type { LockerOptions } from "../options/options.ts";
import { resolveOptions, type Settings } from "../options/settings.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import { Servers } from "../redis/servers.ts";
import { isWorkerd } from "../redis/workerd.ts";
import { variable } from "../support/variables.ts";
import { warnOnce } from "../support/warn-once.ts";
import type { ShardContext } from "./shard.ts";
import { Shards } from "./shards.ts";
import type { ThreadPort } from "../recipes/thread/messages.ts";
import { ThreadLink } from "../recipes/thread/thread-link.ts";

export interface Environment extends Pick<
  ShardContext,
  | "databases"
  | "notesWholeTtl"
  | "keepsRounds"
  | "isOnlooker"
  | "ignoresGarbage"
  | "areServersNew"
  | "onInitDeclined"
> {
  /** A horizon below the locker's own quarantine, which other clients' shorter one then covers too. */
  readonly horizonMs?: number;
  /** True for a reader that must wait wherever a client with its options would. */
  readonly needsOwnDates?: boolean;
  /** Makes the clocks of the machine; the locker closes them. */
  readonly clocks: () => ClockSource;
  readonly entropy: Entropy;
  /** The store of the memory mode: the same object for all lockers that exclude each other. */
  readonly memory: () => Memory;
  /** The same registry for all lockers that may share connections and timers. */
  readonly servers: () => Servers;
  readonly warn: (code: string, message: string) => void;
  /** Replaces the default of `restartGuard`, if it gives a value. */
  readonly defaultGuard?: () => string | undefined;
  /** Checks the arguments of calls; default `callKindsOf`. holdfast/redlock accepts more keys. */
  readonly callKinds?: (settings: Settings, clock: Clock) => CallKinds;
  /** False if `nodeTimeoutMs` is a default of holdfast/redlock, and so ends no call sooner. */
  readonly hasNodeTimeout?: boolean;
  /** Hears every event beside the locker's own observer. */
  readonly debugging?: () => Observer | undefined;
  /** Absent where no thread can run. */
  readonly openThread?: (options: LockerOptions, shards: readonly ShardSettings[]) => Promise<ThreadPort>;
}

export const machine: Environment = {
  openThread: async (options, shards) =>
    isWorkerd() ? refuseThread() : (await import("../recipes/thread/worker.ts")).openThread(options, shards),
  clocks: () => new MachineClocks(),
  entropy: systemEntropy,
  memory: sharedMemory,
  servers: () => (isWorkerd() ? machineServers() : (servers ??= machineServers())),
  warn: warnOnce,
  defaultGuard: () => variable(DEFAULT_GUARD_VARIABLE),
  debugging: () => debugObserver(variable("HOLDFAST_DEBUG")),
};

let servers: Servers | undefined;

/** Their clock is never closed and times no validity, so it does without the file descriptor of the boot clock. */
function machineServers(): Servers {
  const source = new MachineClocks();
  source.close();
  const clock = new SystemClock(source);
  return new Servers(clock, () => systemEntropy.random());
}

/** What the calls of one locker share. */
export interface LockerParts extends ShardContext {
  readonly shards: Shards;
  readonly kinds: CallKinds;
  readonly thread: ThreadLink;
  /** With `unref`, what waits for the nodes alone has no timer that keeps the process alive. */
  readonly awake: <T>(work: Promise<T>) => Promise<T>;
  readonly closeClocks: () => void;
}

export function partsOf(given: LockerOptions, environment: Environment, closing: AbortSignal): LockerParts {
  const options = withDefaultGuard(given, environment.defaultGuard?.());
  const settings = settingsIn(environment, resolveOptions(options));
  const events = new Events(settings.observer, environment.debugging?.());
  const clock = clockOf(environment.clocks(), settings, events);
  const background = settings.unref ? unrefed(clock) : undefined;
  const context = {
    ...environment,
    settings,
    clock,
    background: background ?? clock,
    events,
    closing,
    thread: new ThreadLink(
      () => (environment.openThread ?? refuseThread)(options, settings.shards),
      clock,
      events,
    ),
  };
  const closeClocks = (): void => clock.close();
  try {
    const kinds = (environment.callKinds ?? callKindsOf)(settings, clock);
    return {
      ...context,
      // Programs often make their locker in the first request that needs one.
      shards: outside(() => new Shards(context)),
      kinds: isWorkerd() && settings.mode !== "memory" ? onlyInThisRequest(kinds) : kinds,
      awake: (work) => (background === undefined ? work : keepAliveDuring(clock, work)),
      closeClocks,
    };
  } catch (error) {
    closeClocks();
    throw error;
  }
}

function clockOf(source: ClockSource, { mode, unref }: Settings, events: Events): SystemClock {
  const clock = new SystemClock(
    source,
    (jumpMs) => events.emit(() => ({ type: "clock-jump", jumpMs })),
    (detail) => events.emit(() => ({ type: "clock-dropped", clock: "boot", detail })),
  );
  if (!unref && mode !== "memory") clock.holdAlways();
  return clock;
}

function refuseThread(): never {
  throw new ConfigError(
    "maxBlockMs renews a lease in a worker thread, and none can run here: raise ttlMs instead",
  );
}

/** In another request of a Worker, a call would hang, or get a lease whose signal never aborts: the locker's timers are gone. */
function onlyInThisRequest(kinds: CallKinds): CallKinds {
  // Workers don't name the current request, but they refuse to copy the body of another one's response.
  let body = new Response("-");
  const checked =
    (kind: CallKind): CallKind =>
    (keys, options) => {
      try {
        body.clone();
      } catch {
        throw new ConfigError(
          "this locker was created for another request, and Cloudflare Workers can't share its connections: create one locker in each request (docs/integrations.md)",
        );
      }
      body = new Response("-"); // A body keeps all its copies.
      return kind(keys, options);
    };
  const { acquire, attempt, using, work } = kinds;
  return { acquire: checked(acquire), attempt: checked(attempt), using: checked(using), work: checked(work) };
}

function settingsIn(environment: Environment, resolved: Settings): Settings {
  return {
    ...resolved,
    horizonMs: Math.min(resolved.horizonMs, environment.horizonMs ?? Infinity),
    ...(environment.hasNodeTimeout === false && { hasNodeTimeout: false }),
    ...(environment.isOnlooker === true && { needsIds: resolved.isGuarded }),
    ...(environment.needsOwnDates === true && { needsOwnDates: true }),
  };
}
