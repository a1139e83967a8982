/**
 * Freezes a process in the middle of a hold, so that a fault hits it there however short its holds are. The referee sets the trap by writing
 * a file. The first holder that renames the file is caught, and blocks until the referee removes it. The same trap can catch a process in
 * what it does after a failed call.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { monotonicMs } from "../machine/monotonic.ts";

const SET = "trap";
const CAUGHT = "caught-";
const POLL_MS = 50;
const BLOCK_MS = 2;
/** The delay is a share of the longest of this many holds, since short holds often find no work to do. */
const RECENT_HOLDS = 20;
/** Each hold that ends too early shortens the next delay by this factor. */
const SHRINK = 0.85;
/** Holds with no timer tick in them are caught at their grant. */
const TICK_MS = 0.5;
/** An older hold is caught at once: a leader may never take another lock. */
const LONG_HOLD_MS = 1_000;

export interface TrapSetting {
  /** What the process is caught in: a hold, or the time that a hold would have taken, had the call not failed. */
  readonly moment: "hold" | "failure";
  /** How far into a hold the trap springs, from 0 to 1. */
  readonly share: number;
  /** The length of a hold, for a process that has not finished one yet: a job may take only one lock before it exits. */
  readonly typicalMs: number;
  /** Until this time, only a holder of one of these keys is caught. */
  readonly preferred?: { readonly keys: readonly string[]; readonly until: number } | undefined;
}

/** A lease, or the lock of another library. */
export interface Hold {
  isHeld(): boolean;
}

interface Watched {
  readonly keys: readonly string[];
  readonly since: number;
  readonly timer: NodeJS.Timeout | undefined;
}

/** The side of a process that holds locks. */
export class Trap {
  readonly #file: string;
  readonly #caughtPrefix: string;
  readonly #held = new Map<Hold, Watched>();
  #lengths: number[] = [];
  #misses = 0;
  #caughtAt = -Infinity;

  constructor(folder: string, client: string) {
    this.#file = join(folder, SET);
    this.#caughtPrefix = join(folder, `${CAUGHT}${client}@`);
    setInterval(() => this.#catchLongHolds(), POLL_MS).unref();
  }

  granted(lease: Hold, keys: readonly string[]): void {
    const setting = this.#settingFor(keys);
    const { share = 0, typicalMs = 0 } = setting ?? {};
    const holdMs = this.#lengths.length > 0 ? Math.max(...this.#lengths) : typicalMs;
    const delayMs = share * holdMs * SHRINK ** this.#misses;
    const isLater = delayMs >= TICK_MS;
    const timer = isLater ? setTimeout(() => this.#freeze(lease), delayMs).unref() : undefined;
    this.#held.set(lease, { keys, since: monotonicMs(), timer });
    if (setting === undefined) this.#misses = 0;
    else if (!isLater) this.#freeze(lease);
  }

  ended(lease: Hold): void {
    const { since = -Infinity, timer } = this.#held.get(lease) ?? {};
    this.#held.delete(lease);
    clearTimeout(timer);
    if (since <= this.#caughtAt) return;
    if (timer !== undefined) this.#misses++;
    this.#lengths = [...this.#lengths.slice(1 - RECENT_HOLDS), monotonicMs() - since];
  }

  /** A call has failed, or will have in `inMs`. `isIdle`: whether no request is in flight that may yet be granted. Returns a timer to cancel. */
  refused(inMs: number = 0, isIdle: () => boolean = () => true): NodeJS.Timeout | undefined {
    const setting = this.#setting("failure");
    const spring = (): void => {
      // A pause in a hold is another scenario's fault, with another remedy.
      const isHolding = [...this.#held.keys()].some((lease) => lease.isHeld());
      if (!isHolding && isIdle() && this.#setting("failure") !== undefined) this.#spring(monotonicMs());
    };
    return setting && setTimeout(spring, inMs + setting.share * setting.typicalMs).unref();
  }

  #settingFor(keys: readonly string[]): TrapSetting | undefined {
    const setting = this.#setting("hold");
    const { keys: preferred = [], until = 0 } = setting?.preferred ?? {};
    return monotonicMs() > until || keys.some((key) => preferred.includes(key)) ? setting : undefined;
  }

  /** Undefined if the trap is not set for this moment. */
  #setting(moment: TrapSetting["moment"]): TrapSetting | undefined {
    try {
      if (!existsSync(this.#file)) return undefined;
      const setting = JSON.parse(readFileSync(this.#file, "utf8")) as TrapSetting;
      return setting.moment === moment ? setting : undefined;
    } catch {
      // Another process was caught meanwhile.
      return undefined;
    }
  }

  #catchLongHolds(): void {
    for (const [lease, { since, timer }] of this.#held)
      if (!lease.isHeld()) this.#held.delete(lease);
      else if (timer === undefined && monotonicMs() > since + LONG_HOLD_MS) this.#freeze(lease);
  }

  #freeze(lease: Hold): void {
    const held = this.#held.get(lease);
    if (held !== undefined) this.#held.set(lease, { ...held, timer: undefined });
    const at = monotonicMs();
    if (lease.isHeld() && this.#settingFor(held?.keys ?? []) !== undefined) this.#spring(at);
  }

  #spring(at: number): void {
    const caughtFile = `${this.#caughtPrefix}${at}`;
    try {
      renameSync(this.#file, caughtFile);
    } catch {
      return;
    }
    [this.#misses, this.#caughtAt] = [0, monotonicMs()];
    const nothing = new Int32Array(new SharedArrayBuffer(4));
    while (existsSync(caughtFile)) Atomics.wait(nothing, 0, 0, BLOCK_MS);
  }
}

export function setTrap(folder: string, setting: TrapSetting): void {
  const draft = join(folder, `${SET}.draft`);
  writeFileSync(draft, JSON.stringify(setting));
  renameSync(draft, join(folder, SET));
}

/** Who is in the trap, and since when. */
export function caughtIn(folder: string): { readonly client: string; readonly at: number } | undefined {
  const [client, at] = caughtName(folder)?.slice(CAUGHT.length).split("@") ?? [];
  return client === undefined ? undefined : { client, at: Number(at) };
}

function caughtName(folder: string): string | undefined {
  return readdirSync(folder).find((name) => name.startsWith(CAUGHT));
}

/** Removes the trap, and frees the process that it caught. */
export function clearTrap(folder: string): void {
  if (!existsSync(folder)) return;
  rmSync(join(folder, SET), { force: true });
  const name = caughtName(folder);
  if (name !== undefined) rmSync(join(folder, name), { force: true });
}
