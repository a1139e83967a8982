/** A host name, virtual address or proxy names the primary by where a new connection leads (P3). An open connection does not move. */
import { outside } from "../../callbacks.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { patiently } from "../../clock/patiently.ts";
import { type AuthorityReply, type ConnectionTimes, type Dialler, SESSION_DONE } from "../connection.ts";
import type { Authority } from "../../mandate/authority.ts";
import { withRemedy } from "../remedies.ts";
import { runIdIn } from "../run-id.ts";
import { otherTrouble, refusesEntry, type Trouble, troubleOf } from "../trouble.ts";

const MOVED = "its address leads to another server now";

type Finding = { readonly runId: string | undefined } | Trouble;

export class AddressProbe implements Authority {
  readonly kind = "address";
  readonly #dialler: Dialler;
  readonly #times: ConnectionTimes;
  readonly #clock: Clock;
  readonly #leave: (runId: string, reason: string) => void;
  #reachedAt: Instant = -Infinity;
  readonly #closing = new AbortController();

  /** `leave` ends the session to a process to which the address no longer leads. */
  constructor(
    dialler: Dialler,
    times: ConnectionTimes,
    clock: Clock,
    leave: (runId: string, reason: string) => void,
  ) {
    this.#dialler = dialler;
    this.#times = times;
    this.#clock = clock;
    this.#leave = leave;
  }

  /** Call with each new session. */
  noteSession(): void {
    this.#reachedAt = this.#clock.now();
  }

  reachedAgoMs(): number {
    return this.#clock.now() - this.#reachedAt;
  }

  async confirm(runId: string): Promise<AuthorityReply> {
    const askedAt = this.#clock.now();
    const found = await outside(() => this.#probe());
    if ("cause" in found) {
      const fault = `a new connection to its address failed: ${withRemedy(found)}`;
      return { fault, isRefusal: refusesEntry(found.cause) };
    }
    if (found.runId !== runId) {
      this.#leave(runId, MOVED);
      return { fault: MOVED };
    }
    this.#reachedAt = Math.max(this.#reachedAt, askedAt);
    return { epoch: 0 };
  }

  close(): Promise<void> {
    this.#closing.abort();
    return Promise.resolve();
  }

  async #probe(): Promise<Finding> {
    const { connectTimeoutMs, unref } = this.#times;
    const life = new AbortController();
    const latch = new Latch(this.#clock, 2 * connectTimeoutMs, [this.#closing.signal], patiently);
    let finding: Finding | undefined;
    const finish = (first: Finding): void => {
      finding ??= first;
      latch.settle();
    };
    const ended = (reason: unknown) => finish(troubleOf(reason));
    const ask = async (): Promise<void> => {
      const terms = {
        ended,
        signal: life.signal,
        connectTimeoutMs,
        unref,
        beginsWithQueries: true,
        reusesCredentials: true,
        clock: this.#clock,
      };
      const session = await this.#dialler.open(terms);
      const info = await session.send(["INFO", "server"]);
      finish({ runId: runIdIn(info) });
    };
    ask().catch(ended);
    await latch.settled;
    finding ??= otherTrouble(`no answer within ${2 * connectTimeoutMs} ms`);
    life.abort(SESSION_DONE);
    return finding;
  }
}
