/** Chaos sees the requests of another library, not its calls. A call repeats its request with one token, and has failed if none follows. */
import type { Trap } from "../client/trap.ts";
import type { LockFailure } from "../results/result.ts";

/** Shorter would take a slow retry for a failure. */
const GIVEN_UP_MS = 1_500;

export interface CallTerms {
  readonly now: () => number;
  readonly trap: Trap | undefined;
  readonly failed: (failure: LockFailure) => void;
}

interface Call {
  attempts: number;
  /** The shortest time from a refusal to the next request. */
  gapMs: number;
  /** Undefined while a request is in flight. */
  refusal?:
    | { readonly failure: LockFailure; readonly at: number; readonly timers: (NodeJS.Timeout | undefined)[] }
    | undefined;
}

export class ForeignCalls {
  readonly #terms: CallTerms;
  /** By keys and token. */
  readonly #calls = new Map<string, Call>();
  /** After how many attempts the last call gave up. */
  #attemptsMax: number | undefined;

  constructor(terms: CallTerms) {
    this.#terms = terms;
  }

  asked(name: string): void {
    const call = this.#calls.get(name) ?? { attempts: 0, gapMs: Infinity };
    this.#calls.set(name, call);
    if (call.refusal === undefined) return;
    for (const timer of call.refusal.timers) clearTimeout(timer);
    call.gapMs = Math.min(call.gapMs, this.#terms.now() - call.refusal.at);
    call.refusal = undefined;
  }

  /** The call has ended, and needs no guess. */
  settled(name: string): void {
    this.#calls.delete(name);
  }

  refused(name: string, failure: LockFailure): void {
    const call = this.#calls.get(name);
    if (call === undefined || call.refusal !== undefined) return;
    call.attempts++;
    const giveUp = (): void => {
      this.#calls.delete(name);
      this.#attemptsMax = call.attempts;
      this.#terms.failed(failure);
    };
    const timers = [setTimeout(giveUp, GIVEN_UP_MS).unref(), this.#armTrap(call)];
    call.refusal = { failure, at: this.#terms.now(), timers };
  }

  /** The process is about to exit. */
  end(): void {
    for (const { refusal } of this.#calls.values())
      if (refusal !== undefined) this.#terms.failed(refusal.failure);
  }

  /** A library that counts its attempts fails right after the last one. One with a deadline fails when its next attempt would be due. */
  #armTrap({ attempts, gapMs }: Call): NodeJS.Timeout | undefined {
    const isIdle = () => [...this.#calls.values()].every(({ refusal }) => refusal !== undefined);
    if (attempts === this.#attemptsMax) return this.#terms.trap?.refused(0, isIdle);
    return this.#attemptsMax === undefined && gapMs < Infinity
      ? this.#terms.trap?.refused(gapMs, isIdle)
      : undefined;
  }
}
