/**
 * A connection that dials until it is closed. A client library (`Dialler`) opens each session; this file decides when.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { outside } from "../../support/callbacks.ts";
import type { Cause } from "../../support/cause.ts";
import { type Clock, type Instant, nextMicrotask, type Timer } from "../../clock/clock.ts";
import { Latch, sleep } from "../../clock/latch.ts";
import { afterRunning, TIMED_OUT } from "../../clock/running-time.ts";
import { IN_FULL } from "../../table/calls.ts";
import { type Words, wordsOf } from "../../table/words.ts";
import {
  type Answered,
  type AnsweredAt,
  CLOSE_GRACE_MS,
  ConnectionEndedError,
  type ConnectionEvents,
  type ConnectionPhase,
  type ConnectionTimes,
  type Dialler,
  type DialTerms,
  type Endpoint,
  type Failed,
  type Session,
  SESSION_DONE,
} from "../connection.ts";
import { otherTrouble, refusesLogin, type Trouble, troubleOf } from "../trouble.ts";
import { Diagnosis, undiagnosed } from "./diagnosis.ts";
import { Greeting, isLoading } from "./greeting.ts";
import { Health, type StallWatch } from "./health.ts";

/** How often a server that answers LOADING is polled. */
const LOADING_MS = 100;
/** The backoff is 50, 100, 150 … ms, up to 1 s. */
const REDIAL_STEP_MS = 50;
export const REDIAL_MS_MAX = 1_000;
/** The backoff starts over after 5 s without a failure. Must exceed the longest backoff. */
const BACKOFF_RESET_MS = 5_000;

/** A session in steady use never pauses this long, so its requests need no timer of their own. */
const IDLE_MS = 500;
const DROPPED = otherTrouble(
  "no reply came before a new connection had one: the old one was dropped without a reset, or the server pauses writes",
);
const NAMING_REFUSALS: readonly Cause[] = [
  "no-permission",
  "unknown-command",
  "refused-command",
  "error-reply",
];

export interface DialTimes extends ConnectionTimes {
  readonly chance: () => number;
  /** Default: `IDLE_MS`, and an eighth of `silenceMs`, which is half of the default node timeout. */
  readonly stall?: Omit<StallWatch, "stalled">;
}

/** One session, from its dial to its end. */
interface Dial {
  readonly beganAt: Instant;
  readonly life: AbortController;
  readonly health: Health;
  session?: Session;
  /** Set if its replies came from a server that had loaded its data. */
  greeting?: Greeting;
  /** A request has found the socket closed. The client library reports that a moment later. */
  isBroken?: true;
  endpoint?: Endpoint;
  ends?: string;
  /** It has failed, and its reason is being examined. */
  isExamined?: true;
  /** The stalled session for whose sake alone it was dialled. */
  checks?: Dial | undefined;
}

export interface DialEvents extends ConnectionEvents {
  /** A dial is about to read the user's options. */
  dials?(): void;
  /** A dial has its credentials and address, and opens its socket. Not all client libraries say so. */
  connects?(): void;
  /** The dial fails if the result rejects. */
  vet?(greeting: Greeting): Promise<void> | undefined;
}

export class DialledConnection {
  /** Counts the sessions. */
  session = 0;
  readonly #dialler: Dialler;
  readonly #times: DialTimes;
  readonly #clock: Clock;
  readonly #events: DialEvents;
  readonly #diagnosis: Diagnosis;
  #current: Dial | undefined;
  #next: Dial | undefined;
  /** Replaced, but still owes replies. */
  #former: Dial | undefined;
  #backoff: Timer | undefined;
  #failures = 0;
  /** Why the last dial failed; undefined if it succeeded. */
  #dialFault: Cause | undefined;
  #failedAt: Instant = -Infinity;
  #silentSince: Instant;
  #usedAt: Instant = -Infinity;
  /** `doubted` is not stored: it depends on the time. */
  #phase: Exclude<ConnectionPhase, "doubted"> = "connecting";
  #isNamingRefused = false;

  constructor(dialler: Dialler, times: DialTimes, clock: Clock, events: DialEvents) {
    this.#dialler = dialler;
    this.#times = times;
    this.#clock = clock;
    this.#events = events;
    this.#silentSince = clock.coarseNow();
    this.#diagnosis = new Diagnosis(clock, times);
  }

  get isReady(): boolean {
    return this.#phase === "open" || this.#phase === "replacing";
  }

  get phase(): ConnectionPhase {
    const dial = this.isReady ? this.#current : undefined;
    return dial?.isBroken === true || dial?.health.mayBeDropped === true ? "doubted" : this.#phase;
  }

  /** The first dial, or the last reply of a session that ended in silence. Undefined with a session, or after a refusal. */
  get silentSince(): Instant | undefined {
    return this.#current === undefined && this.#silentSince > -Infinity ? this.#silentSince : undefined;
  }

  get health(): Health | undefined {
    return this.#current?.health;
  }

  /** Where the session was dialled, and the ends of its socket, if its client library has said so. */
  get way(): Pick<Dial, "endpoint" | "ends"> {
    return this.#current ?? {};
  }

  /** Dials now, unless a dial is under way. The socket must not keep the async context of the caller. */
  open(): void {
    this.#backoff?.cancel();
    this.#backoff = undefined;
    if (this.#next !== undefined) this.#next.checks = undefined;
    if (this.#phase !== "closed" && this.#next === undefined) outside(() => void this.#dial());
  }

  /** Replaces a session whose server refuses requests, without a gap. It will probably refuse again, so the backoff doubles. */
  redial(): void {
    if (this.#phase === "open") this.#phase = "replacing";
    if (this.#next !== undefined) this.#next.checks = undefined;
    this.#planDial(2 * this.#failures);
  }

  /** Ends the session at once, and dials again. */
  break(reason: string): void {
    if (this.#current !== undefined) this.#failed(this.#current, otherTrouble(reason));
  }

  call(command: string, ...args: (string | number)[]): Promise<unknown> {
    const reply = ask(this.#current, (session) => session.send([command, ...args.map(String)]));
    if (command === "WAIT") this.health?.mayBlock(Number(args[1]));
    return reply;
  }

  /** `command` begins with `BY_HASH`. After NOSCRIPT the server has executed nothing, so it gets the call again, behind later ones. */
  run(command: readonly Words[], now: Instant, answered: AnsweredAt, failed: Failed): void {
    const dial = this.#current;
    if (dial?.session === undefined) return nextMicrotask(() => failed(new ConnectionEndedError()));
    const { health, session } = dial;
    const heard: Answered = (answer) => answered(answer, health.replied());
    const missed: Failed = (thrown) => {
      const [at, error] = [health.replied(), errorOf(dial, thrown)];
      if (command[0] === IN_FULL || dial !== this.#current || troubleOf(error).cause !== "no-script")
        failed(error);
      else this.run(command.with(0, IN_FULL), at, answered, failed);
    };
    if (session.sendDirectly !== undefined) session.sendDirectly(command, heard, missed);
    else Promise.try(() => session.send(wordsOf(command))).then(heard, missed);
    health.sent(now);
  }

  /** Lasts until the session ends. */
  subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    return ask(this.#current, (session) => session.subscribe(channel, heard));
  }

  unsubscribe(channel: string): void {
    ask(this.#current, async (session) => session.unsubscribe?.(channel)).catch(() => {});
  }

  /** Waits up to `CLOSE_GRACE_MS` for the replies to everything sent so far. */
  async drained(): Promise<void> {
    const replies = Promise.all([this.#current?.health.drained(), this.#former?.health.drained()]);
    const grace = new Latch(this.#clock, CLOSE_GRACE_MS, [], afterRunning);
    void replies.then(() => grace.settle());
    await grace.settled;
  }

  /** With `isDrained`, the caller has just waited for the replies. */
  async close(isDrained = false): Promise<void> {
    this.#phase = "closed";
    this.#backoff?.cancel();
    end(this.#next);
    if (!isDrained) await this.drained();
    end(this.#current);
    end(this.#former);
    this.#current = undefined;
  }

  async #dial(checks?: Dial): Promise<void> {
    const { connectTimeoutMs, silenceMs, stall = { idleMs: IDLE_MS, silentMs: silenceMs / 8 } } = this.#times;
    const fail = (trouble: Trouble): void =>
      dial === this.#next ? this.#dialFailed(dial, trouble) : this.#failed(dial, trouble);
    const ended = (reason: unknown): void => fail(troubleOf(reason));
    const died = (detail: string): void => fail(otherTrouble(detail));
    const health = new Health(this.#clock, silenceMs, died, { ...stall, stalled: () => this.#check(dial) });
    const dial: Dial = { beganAt: this.#clock.coarseNow(), life: new AbortController(), health, checks };
    const { signal } = dial.life;
    this.#next = dial;
    let stage: Trouble = { cause: "connect-timeout", detail: "connect timed out" };
    const timeout = afterRunning(this.#clock, 2 * connectTimeoutMs, () => fail(stage));
    signal.addEventListener("abort", () => timeout.cancel());
    try {
      this.#events.dials?.();
      signal.throwIfAborted(); // The last user has moved to another server.
      const session = await this.#dialler.open(this.#termsOf(dial, ended));
      dial.session = session;
      stage = otherTrouble("connected, but it does not answer");
      let hasLoaded = signal.aborted || (await this.#greet(dial, session));
      while (!hasLoaded) {
        stage = otherTrouble("it still loads its data");
        await sleep(this.#clock, LOADING_MS, [signal]);
        hasLoaded = signal.aborted || !(await isLoading(session));
      }
    } catch (error) {
      // An adapter may throw synchronously, before the locker is built.
      return nextMicrotask(() => ended(error));
    }
    timeout.cancel();
    if (dial.checks !== undefined) await this.#compare(dial);
    if (!signal.aborted && dial.isExamined !== true) this.#use(dial);
  }

  /** A NAT or proxy may drop an idle connection without a reset. Only a second connection tells that from a server that is slow. */
  #check(stalled: Dial): void {
    const isDialling = this.#next !== undefined || this.#backoff !== undefined;
    if (stalled === this.#current && this.isReady && !isDialling) outside(() => void this.#dial(stalled));
  }

  /** Ends the stalled session if it still has no reply, and otherwise the dial that checked it. */
  async #compare(dial: Dial): Promise<void> {
    await new Promise<void>((read) => this.#clock.whenRead(read));
    const stalled = this.#current;
    if (stalled === undefined || dial.checks !== stalled || dial !== this.#next) return;
    if (!stalled.health.isStalled) return this.#giveUp(dial);
    this.#failed(stalled, DROPPED);
  }

  #giveUp(next: Dial): void {
    end(next);
    this.#next = undefined;
  }

  #termsOf(dial: Dial, ended: DialTerms["ended"]): DialTerms {
    const { connectTimeoutMs, isBusy, unref } = this.#times;
    const fault = this.#dialFault;
    return {
      connectTimeoutMs,
      isBusy,
      unref,
      clock: this.#clock,
      signal: dial.life.signal,
      beginsWithQueries: true,
      // While a refused login leaves it without a session, every dial asks for new credentials.
      reusesCredentials:
        dial.checks !== undefined || (fault !== undefined && (this.isReady || !refusesLogin(fault))),
      ended,
      moved: (reason) => this.#moved(dial, reason),
      connected: (ends) => (dial.ends = ends),
      connectsTo: (endpoint) => {
        dial.endpoint = endpoint;
        this.#events.connects?.();
      },
    };
  }

  /** Sends the first queries together. False if the server still loads its data. */
  async #greet(dial: Dial, session: Session): Promise<boolean> {
    const askedAt = this.#clock.coarseNow();
    const loading = isLoading(session);
    const greeting = new Greeting(session);
    // While an earlier session is in use, its later votes would make these replies outdated.
    if (this.#current === undefined) this.#events.greet?.(greeting);
    const vetted = this.#events.vet?.(greeting);
    const replied = Promise.all([loading, greeting.answered()]).then(([wasLoading]) => {
      if (!wasLoading) dial.health.greeted(askedAt);
      return wasLoading;
    });
    const [wasLoading] = await Promise.all([replied, vetted]);
    if (wasLoading) return false;
    dial.greeting = greeting;
    return true;
  }

  #use(dial: Dial): void {
    const former = this.#current;
    void this.#setName(dial);
    end(this.#former);
    [this.#former, this.#current, this.#next] = [former, dial, undefined];
    void former?.health.drained().then(() => end(former));
    this.session++;
    this.#phase = "open";
    this.#dialFault = undefined;
    this.#usedAt = this.#clock.coarseNow();
    this.#events.up(dial.greeting);
  }

  /** A dial that is still under way starts over, and the phase stays as it is. */
  #moved(dial: Dial, reason: string): void {
    if (dial === this.#next) this.#giveUp(dial);
    else this.#failed(dial, otherTrouble(reason));
    this.open();
  }

  /** Locks need no name, so a user without the right to CLIENT SETNAME tries only once. */
  async #setName({ session }: Dial): Promise<void> {
    const { clientName } = this.#times;
    if (clientName === undefined || this.#dialler.connectionName !== undefined || this.#isNamingRefused)
      return;
    try {
      await session?.send(["CLIENT", "SETNAME", clientName]);
    } catch (error) {
      this.#isNamingRefused = NAMING_REFUSALS.includes(troubleOf(error).cause);
    }
  }

  /** A wrong setting shows before the first session. Later failures are reported without delay. */
  #dialFailed(dial: Dial, trouble: Trouble): void {
    const { endpoint, life, isExamined } = dial;
    if (isExamined === true || life.signal.aborted) return;
    if (dial.checks !== undefined && dial.checks === this.#current) return this.#giveUp(dial);
    if (this.session > 0 || endpoint === undefined || !Diagnosis.canExplain(trouble.cause, endpoint))
      return this.#failed(dial, undiagnosed(trouble, endpoint));
    dial.isExamined = true;
    void this.#diagnosis.explain(trouble, endpoint, life.signal).then((found) => this.#failed(dial, found));
  }

  #failed(dial: Dial, trouble: Trouble): void {
    if (dial.life.signal.aborted) return;
    end(dial, new ConnectionEndedError());
    if (this.#phase === "closed" || dial === this.#former) return;
    if (dial === this.#current) {
      this.#lose(dial);
    } else {
      this.#next = undefined;
      this.#dialFault = trouble.cause;
      if (!this.#wasUnanswered(dial, trouble)) this.#silentSince = -Infinity;
      this.#phase = this.#current === undefined ? "down" : "open";
    }
    this.#planDial(this.#failures + 1);
    if (this.#current === undefined) this.#events.down(trouble);
    else this.#events.stays?.();
  }

  #lose(current: Dial): void {
    const { isDead, mayBeDropped, quietForMs } = current.health;
    this.#current = undefined;
    const heardAt = this.#clock.coarseNow() - quietForMs;
    // A server that answers each greeting and then stalls, as under CLIENT PAUSE WRITE, has one long silence.
    const isRelapse = heardAt - this.#usedAt < this.#times.silenceMs / 4 && this.#silentSince > -Infinity;
    if (!isDead) this.#silentSince = -Infinity;
    else if (!isRelapse) this.#silentSince = heardAt;
    // A check that is just as silent may have begun in an outage that is over by now.
    if (isDead && this.#next?.checks === current) this.#giveUp(this.#next);
    this.#phase = isDead && !mayBeDropped ? "down" : "reconnecting";
  }

  /** A refusal may be slow, and `other` may be an error of the user's own function. */
  #wasUnanswered({ beganAt }: Dial, { cause }: Trouble): boolean {
    const hasTimedOut = this.#clock.coarseNow() - beganAt >= TIMED_OUT * this.#times.connectTimeoutMs;
    return hasTimedOut && (cause === "connect-timeout" || cause === "other");
  }

  /** Jitter takes up to half off the backoff, since all processes lose a server at once. */
  #planDial(failures: number): void {
    if (this.#phase === "closed" || this.#next !== undefined || this.#backoff !== undefined) return;
    const now = this.#clock.coarseNow();
    this.#failures = now - this.#failedAt > BACKOFF_RESET_MS ? 1 : Math.max(1, failures);
    this.#failedAt = now;
    const longestMs = Math.min(this.#failures * REDIAL_STEP_MS, REDIAL_MS_MAX);
    this.#backoff = this.#clock.at(now + longestMs * (1 - this.#times.chance() / 2), () => this.open());
  }
}

async function ask<T>(dial: Dial | undefined, send: (session: Session) => Promise<T>): Promise<T> {
  if (dial?.session === undefined) throw new ConnectionEndedError();
  dial.health.sent();
  try {
    return await send(dial.session);
  } catch (error) {
    throw errorOf(dial, error);
  } finally {
    dial.health.replied();
  }
}

/** Client libraries differ in what they throw for the open requests of an ended session. */
function errorOf(dial: Dial, error: unknown): unknown {
  if (error instanceof ConnectionEndedError) dial.isBroken = true;
  if (dial.health.isDead)
    return new ConnectionEndedError("no answer before its silent connection was dropped");
  return dial.life.signal.aborted ? new ConnectionEndedError() : error;
}

function end(dial: Dial | undefined, cause: Error = SESSION_DONE): void {
  dial?.health.close();
  dial?.life.abort(cause);
}
