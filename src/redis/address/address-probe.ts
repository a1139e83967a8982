/** A host name, virtual address or proxy names the primary by where a new connection leads (P3). An open connection does not move. */
import { outside } from "../../callbacks.ts";
import type { Cause } from "../../cause.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { patiently } from "../../clock/patiently.ts";
import {
  type AuthorityReply,
  type ConnectionTimes,
  type Dialler,
  type Endpoint,
  SESSION_DONE,
} from "../connection.ts";
import type { Authority } from "../../mandate/authority.ts";
import { withRemedy } from "../remedies.ts";
import { runIdIn } from "../run-id.ts";
import { MAY_BE_FULL, mayBeFull } from "../session/diagnosis.ts";
import { otherTrouble, refusesEntry, type Trouble, troubleOf } from "../trouble.ts";
import { refusesOwnLogin } from "./refused-login.ts";

const MOVED = "its address leads to another server now";

/** A server may be behind these, and have counted nothing or have had its words lost. */
const UNCLEAR: readonly Cause[] = ["certificate", "hung-up", "session-ended", "dial-given-up"];

type Reached = { readonly runId: string | undefined };
type Finding = Reached | (Trouble & { readonly isRefusal: boolean });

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

  /** Call with each new session. The address may have moved since its dial began. */
  noteSession(dialledAt: Instant): void {
    this.#reachedAt = dialledAt;
  }

  reachedAgoMs(): number {
    return this.#clock.now() - this.#reachedAt;
  }

  async confirm(runId: string): Promise<AuthorityReply> {
    const askedAt = this.#clock.now();
    const found = await outside(() => this.#probe());
    if ("cause" in found) {
      const fault = `a new connection to its address failed: ${withRemedy(found)}`;
      return { fault, isRefusal: found.isRefusal };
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

  /** Takes two connect timeouts at most. */
  async #probe(): Promise<Finding> {
    const withinMs = 2 * this.#times.connectTimeoutMs;
    const life = new AbortController();
    const latch = new Latch(this.#clock, withinMs, [this.#closing.signal], patiently);
    const inTime = <T>(work: Promise<T>) => Promise.race([latch.settled, work]);
    let endpoint: Endpoint | undefined;
    try {
      const found = await inTime(this.#dial(life.signal, (dialled) => (endpoint = dialled)));
      if (found === undefined)
        return { ...otherTrouble(`no answer within ${withinMs} ms`), isRefusal: false };
      if ("runId" in found) return found;
      if (mayBeFull(found, endpoint))
        return { ...found, detail: found.detail + MAY_BE_FULL, isRefusal: true };
      if (endpoint === undefined || !UNCLEAR.includes(found.cause))
        return { ...found, isRefusal: refusesEntry(found.cause) };
      return {
        ...found,
        isRefusal: (await inTime(refusesOwnLogin(endpoint, life.signal).catch(() => false))) === true,
      };
    } finally {
      latch.settle();
      life.abort(SESSION_DONE);
    }
  }

  #dial(signal: AbortSignal, connectsTo: (endpoint: Endpoint) => void): Promise<Reached | Trouble> {
    const { connectTimeoutMs, unref } = this.#times;
    return new Promise((resolve) => {
      const ended = (reason: unknown) => resolve(troubleOf(reason));
      const terms = { ended, signal, connectsTo, connectTimeoutMs, unref, clock: this.#clock };
      const ask = async (): Promise<void> => {
        const session = await this.#dialler.open({
          ...terms,
          beginsWithQueries: true,
          reusesCredentials: true,
        });
        resolve({ runId: runIdIn(await session.send(["INFO", "server"])) });
      };
      ask().catch(ended);
    });
  }
}
