/**
 * When the user's function for credentials is called. A dial calls it, but address probes and retries come every second, and a token
 * service is often slow or rate-limited. So these log in with its last answer until a server refuses that.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { within } from "../../clock/latch.ts";
import { messageOf } from "../../support/text.ts";
import { ConnectionEndedError, type DialTerms, type Session } from "../connection.ts";
import { otherTrouble, refusesLogin, TroubleError, troubleOf } from "../trouble.ts";
import { isLoading } from "./greeting.ts";

/** A call may outlast a dial, so later dials wait up to 30 s for the same call. */
const CALL_MS = 30_000;
/** While a server refuses the function's answers, it is called again after 250, 500 … ms, up to 8 s. */
const RENEW_MS_MIN = 250;
const RENEW_MS_MAX = 8_000;

type Connect<T> = (credentials: T, terms: DialTerms) => Promise<Session>;

export class Credentials<T extends object> {
  readonly #fetch: () => Promise<T>;
  readonly #clock: Clock;
  #last: T | undefined;
  #call: { readonly at: Instant; readonly answer: Promise<T> } | undefined;
  #renewedAt: Instant = -Infinity;
  #renewAfterMs = 0;

  constructor(fetch: () => Promise<T>, clock: Clock) {
    this.#fetch = fetch;
    this.#clock = clock;
  }

  /** Opens a session with new credentials, or with the last ones if the terms ask for that or the function is slow. */
  async open(terms: DialTerms, connect: Connect<T>): Promise<Session> {
    const last = this.#last;
    if (last === undefined) return connect(await this.#answer(terms.signal), terms);
    const fresh = terms.reusesCredentials === true ? undefined : await this.#promptAnswer(terms);
    if (fresh !== undefined) return connect(fresh, terms);
    try {
      return await this.#logIn(last, terms, connect);
    } catch (error) {
      if (!(error instanceof LoginError)) throw error;
      return this.#logIn(await this.#successorOf(last, error, terms), terms, connect);
    }
  }

  async #answer(signal: AbortSignal): Promise<T> {
    const at = this.#clock.coarseNow();
    if (this.#call === undefined || at - this.#call.at > CALL_MS) this.#call = { at, answer: this.#fetch() };
    const call = this.#call;
    let hasFailed = true;
    try {
      this.#last = await call.answer;
      hasFailed = false;
      return this.#last;
    } catch (error) {
      // Whatever its text says, it is about the token service and not about the server.
      throw new TroubleError(otherTrouble(messageOf(error)), { cause: error });
    } finally {
      // An error that comes between two dials is kept for the next one to report.
      if (this.#call === call && !(hasFailed && signal.aborted)) this.#call = undefined;
    }
  }

  /** Undefined if the answer is late. It then serves a later dial. */
  #promptAnswer({ signal, connectTimeoutMs }: DialTerms): Promise<T | undefined> {
    return within(this.#clock, connectTimeoutMs / 2, this.#answer(signal), [signal]);
  }

  /** Without new credentials, the dial fails with the server's refusal. */
  async #successorOf(refused: T, refusal: LoginError, terms: DialTerms): Promise<T> {
    if (this.#last !== undefined && this.#last !== refused) return this.#last;
    const now = this.#clock.coarseNow();
    if (now - this.#renewedAt < this.#renewAfterMs) throw refusal;
    this.#renewedAt = now;
    this.#renewAfterMs = Math.min(Math.max(RENEW_MS_MIN, 2 * this.#renewAfterMs), RENEW_MS_MAX);
    const refusalWith = (note: string) =>
      new TroubleError({ ...refusal.trouble, detail: `${refusal.message} (${note})` });
    const fresh = await this.#promptAnswer(terms).catch((error: unknown) => {
      throw refusalWith(`no new credentials: ${messageOf(error)}`);
    });
    if (fresh === undefined) throw refusalWith("new credentials are being fetched");
    return fresh;
  }

  /** Takes a round trip to see whether the server accepts the login. A failure until then does not end the caller's dial. */
  async #logIn(credentials: T, terms: DialTerms, connect: Connect<T>): Promise<Session> {
    const { signal } = terms;
    signal.throwIfAborted();
    const life = new AbortController();
    signal.addEventListener("abort", () => life.abort(signal.reason), { once: true });
    let ended: DialTerms["ended"];
    const failure = new Promise<never>(
      (_, reject) => (ended = (why) => reject(new TroubleError(troubleOf(why)))),
    );
    let session: Session | undefined;
    try {
      const opening = connect(credentials, { ...terms, signal: life.signal, ended: (why) => ended(why) });
      session = await Promise.race([failure, opening]);
      await Promise.race([failure, isLoading(session)]);
    } catch (error) {
      life.abort(new ConnectionEndedError());
      // Services word the refusal of a token in many ways.
      const trouble = troubleOf(error);
      const isLogin = refusesLogin(trouble.cause) || (session !== undefined && trouble.cause !== "full");
      throw isLogin ? new LoginError(trouble, { cause: error }) : error;
    }
    ended = terms.ended;
    this.#renewAfterMs = 0;
    return session;
  }
}

class LoginError extends TroubleError {}
