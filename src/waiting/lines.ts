/**
 * The order of one locker's calls. A call stands in the line of one key: the one that it waits for. Only the first calls of a line ask
 * the servers. A line can delay a call, but never grants a lock.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { ObservedLease } from "../lease/lease-events.ts";
import { isShared } from "../lease/lock-keys.ts";
import type { AcquireCall } from "../locker/call.ts";
import type { Denial } from "./denial.ts";

/** After so many handovers within the locker, or after so long, other clients get a turn. */
const HAND_OVERS_MAX = 32;
const HAND_OVERS_MS_MAX = 100;
/** Longer serves a call for several keys behind longer holds; shorter leaves its other keys idle for less long. */
const KEPT_MS = 250;

/**
 * Once V8 has promoted a table that a Map has discarded, it keeps every later one until a full garbage collection. A copy ends that chain,
 * after so many deletions for each key.
 */
const COPY_AFTER = 32;

/** What lines need of an `Acquisition`: a call that waits for a key, or holds it. */
export interface LineEntry {
  readonly call: AcquireCall;
  readonly serial: number;
  /** Set from its first refusal. */
  readonly search: object | undefined;
  /** Set once it has its lease. */
  readonly control: ObservedLease | undefined;
  line: Line | undefined;
  previous: LineEntry | undefined;
  next: LineEntry | undefined;
  hasTurn: boolean;
  moves: number;
  isNotified: boolean;
  wake(): void;
}

export class Line {
  readonly key: string;
  /** The calls, by their arrival. */
  first: LineEntry | undefined;
  last: LineEntry | undefined;
  length = 0;
  /** The locker's own holders. */
  writer: LineEntry | undefined;
  readers: Set<LineEntry> | undefined;
  /** What the servers have last told one of its calls. */
  denial: Denial | undefined;
  /** How many attempts of its calls have failed since one had the key. */
  failures = 0;
  /** No call asks before this, since another client has been told to take the key, or since it is kept for a call for several keys. */
  openAt: Instant = -Infinity;
  keptFor: LineEntry | undefined;
  /** The later calls for several keys, which wait for it in other lines. */
  deferred: LineEntry[] | undefined;
  #handOvers = 0;
  #handedSince: Instant = 0;

  constructor(key: string) {
    this.key = key;
  }

  get holders(): LineEntry[] {
    return this.writer === undefined ? [...(this.readers ?? [])] : [this.writer];
  }

  /** Counts a release beside a waiting call. False if other clients get a turn first. */
  handsOver(now: Instant): boolean {
    if (this.#handOvers++ === 0) this.#handedSince = this.writer?.control?.acquiredAt ?? now;
    const mayGoOn = this.#handOvers <= HAND_OVERS_MAX && now - this.#handedSince < HAND_OVERS_MS_MAX;
    if (mayGoOn && this.first?.call.nodeKeys.length === 1) return true;
    this.#handOvers = 0;
    return false;
  }

  isHeldAgainst({ call }: LineEntry): boolean {
    return (
      this.writer !== undefined || ((this.readers?.size ?? 0) > 0 && !isShared(call.sharedKeys, this.key))
    );
  }
}

export class Lines {
  /** How many calls wait for another call of this locker. */
  queued = 0;
  #lines = new Map<string, Line>();
  #deletions = 0;
  readonly #clock: Clock;

  /** `clock`: one whose timers keep no process alive. */
  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How many keys are held or wanted. */
  get size(): number {
    return this.#lines.size;
  }

  /** A new call stands in the line of its first key that is held or wanted. Returns true if there is none. */
  arrive(acquisition: LineEntry): boolean {
    const { nodeKeys } = acquisition.call;
    for (const key of nodeKeys) if (this.#lines.has(key)) return (this.join(acquisition, key), false);
    const line = (acquisition.line = this.#lineOf(nodeKeys[0] ?? ""));
    line.first = line.last = acquisition;
    line.length = 1;
    return true;
  }

  /** When this call may ask. */
  opensFor({ call, serial }: LineEntry): Instant {
    let at = -Infinity;
    for (const key of call.nodeKeys) {
      const line = this.#lines.get(key);
      if (line !== undefined && serial > (line.keptFor?.serial ?? -1)) at = Math.max(at, line.openAt);
    }
    return at;
  }

  /** A key that the locker's own holders keep from this call. */
  heldKeyOf(acquisition: LineEntry): string | undefined {
    for (const key of acquisition.call.nodeKeys)
      if (this.#lines.get(key)?.isHeldAgainst(acquisition)) return key;
    return undefined;
  }

  /** The locker's own holders of the call's keys. */
  holdersOf({ call }: LineEntry): LineEntry[] {
    return call.nodeKeys.flatMap((key) => this.#lines.get(key)?.holders ?? []);
  }

  /** Takes the call out of any other line. */
  join(acquisition: LineEntry, key: string): void {
    if (acquisition.line?.key === key) return;
    if (acquisition.line !== undefined && ++acquisition.moves > 1) this.#keepFor(acquisition);
    this.#stepOut(acquisition);
    const line = (acquisition.line = this.#lineOf(key));
    let previous = line.last;
    while (previous !== undefined && previous.serial > acquisition.serial) previous = previous.previous;
    const next = previous === undefined ? line.first : previous.next;
    acquisition.previous = previous;
    acquisition.next = next;
    if (previous === undefined) line.first = acquisition;
    else previous.next = acquisition;
    if (next === undefined) line.last = acquisition;
    else next.previous = acquisition;
    line.length++;
    acquisition.hasTurn = mayAsk(acquisition, key);
  }

  /** The call has its lock, or has failed. */
  end(acquisition: LineEntry): void {
    if (acquisition.call.nodeKeys.length > 1) this.#endKeeping(acquisition);
    this.#stepOut(acquisition);
  }

  #endKeeping(acquisition: LineEntry): void {
    for (const line of this.#linesOf(acquisition)) {
      if (line.keptFor !== acquisition) continue;
      [line.keptFor, line.openAt] = [undefined, -Infinity];
      for (const each of line.deferred?.splice(0) ?? []) each.wake();
      wakeFirst(line);
      this.#tidy(line);
    }
  }

  /** Later calls leave all its keys to a call for a while: when its turn comes, and when it keeps finding another of them taken. */
  #keepFor(acquisition: LineEntry): void {
    const now = this.#clock.coarseNow();
    for (const line of acquisition.call.nodeKeys.map((key) => this.#lineOf(key))) {
      const keeper = line.openAt > now ? line.keptFor : undefined;
      const [earlier, later] =
        keeper !== undefined && keeper.serial < acquisition.serial
          ? [keeper, acquisition]
          : [acquisition, keeper];
      if (later !== undefined && later !== earlier) (line.deferred ??= []).push(later);
      if (earlier !== acquisition) continue;
      [line.keptFor, line.openAt] = [acquisition, now + KEPT_MS];
      this.#clock.at(line.openAt, () => this.#tidy(line));
    }
  }

  #stepOut(acquisition: LineEntry): void {
    const { line, previous, next } = acquisition;
    if (line === undefined) return;
    if (previous === undefined) line.first = next;
    else previous.next = next;
    if (next === undefined) line.last = previous;
    else next.previous = previous;
    line.length--;
    acquisition.line = acquisition.previous = acquisition.next = undefined;
    for (let each = next; each !== undefined && !each.hasTurn && mayAsk(each, line.key); each = each.next) {
      each.hasTurn = true;
      each.wake();
    }
    this.#tidy(line);
  }

  /** The call has its lock. */
  hold(acquisition: LineEntry): void {
    const { nodeKeys, sharedKeys } = acquisition.call;
    for (const key of nodeKeys) {
      const line = this.#lineOf(key);
      if (isShared(sharedKeys, key)) (line.readers ??= new Set()).add(acquisition);
      else line.writer = acquisition;
      line.denial = undefined;
      line.failures = 0;
    }
    this.end(acquisition);
  }

  /** After a downgrade. */
  share(acquisition: LineEntry): void {
    for (const line of this.#linesOf(acquisition).filter(({ writer }) => writer === acquisition)) {
      line.writer = undefined;
      (line.readers ??= new Set()).add(acquisition);
      wakeFirst(line);
    }
  }

  /** The lease has ended. */
  leave(acquisition: LineEntry): void {
    for (const key of acquisition.call.nodeKeys) {
      const line = this.#lines.get(key);
      if (line?.writer === acquisition) line.writer = undefined;
      else if (line?.readers?.delete(acquisition) !== true) continue;
      if (!line.readers?.size) this.#passOn(line);
      this.#tidy(line);
    }
  }

  #passOn(line: Line): void {
    wakeFirst(line);
    if (line.first !== undefined && line.first.call.nodeKeys.length > 1) this.#keepFor(line.first);
  }

  /** When the locker's next call gets the key that this lease gives up. `at once` is a handover, of which no other client hears. */
  successorOf({ call: { nodeKeys } }: LineEntry): "none" | "at once" | "after others" {
    const line = this.#lines.get(nodeKeys[0] ?? "");
    if (nodeKeys.length > 1 || line?.first === undefined || (line.readers?.size ?? 0) > 1) return "none";
    return line.handsOver(this.#clock.coarseNow()) ? "at once" : "after others";
  }

  /** Leaves these keys to the waiters of other clients. */
  holdBack(nodeKeys: readonly string[], ms: number): void {
    for (const line of ms > 0 ? nodeKeys.map((key) => this.#lineOf(key)) : []) {
      line.openAt = Math.max(line.openAt, this.#clock.coarseNow() + ms);
      this.#clock.at(line.openAt, () => this.#tidy(line));
    }
  }

  /** What is left of a `holdBack`. */
  heldBackMs(key: string): number {
    const line = this.#lines.get(key);
    if (line === undefined || line.keptFor !== undefined) return 0;
    return Math.max(0, line.openAt - this.#clock.coarseNow());
  }

  /** The servers say that the key is free. False if no call waits for it. */
  notify(key: string): boolean {
    const line = this.#lines.get(key);
    if (line !== undefined) wakeFirst(line);
    return line?.first !== undefined;
  }

  notifyAll(): void {
    for (const line of this.#lines.values()) if (line.first?.search !== undefined) wakeFirst(line);
  }

  /** How many calls wait for a key of this lease. */
  waitingFor(acquisition: LineEntry): number {
    return this.#linesOf(acquisition).reduce(
      (count, line) => count + line.length - Number(acquisition.line === line),
      0,
    );
  }

  #linesOf({ call }: LineEntry): Line[] {
    return call.nodeKeys.flatMap((key) => this.#lines.get(key) ?? []);
  }

  #lineOf(key: string): Line {
    let line = this.#lines.get(key);
    if (line === undefined) this.#lines.set(key, (line = new Line(key)));
    return line;
  }

  #tidy(line: Line): void {
    if (line.first !== undefined || line.writer !== undefined || line.readers?.size) return;
    if (line.openAt > -Infinity && line.openAt > this.#clock.coarseNow()) return;
    if (this.#lines.get(line.key) === line) this.#lines.delete(line.key);
    if (++this.#deletions < COPY_AFTER * (this.#lines.size + 256)) return;
    [this.#lines, this.#deletions] = [new Map(this.#lines), 0];
  }
}

/** The first call may. So may the readers behind a first reader. */
function mayAsk({ previous, call }: LineEntry, key: string): boolean {
  if (previous?.hasTurn !== true) return previous === undefined;
  return isShared(call.sharedKeys, key) && isShared(previous.call.sharedKeys, key);
}

function wakeFirst({ first }: Line): void {
  for (let each = first; each?.hasTurn === true; each = each.next) {
    each.isNotified = true;
    each.wake();
  }
}
