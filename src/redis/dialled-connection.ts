/**
 * Connections that are dialled again until they are closed. A client library opens one session at a time (`Dialler`); this file does the
 * rest: the times of dials, timeouts, silence, the requests of a session that ends, and the replacement of a session whose server answers but
 * is of no use (a replica, a wrong password). The new session is opened before the old one ends.
 */
import { outside } from "../callbacks.ts";
import { type Clock, deadline, type Instant, nextMicrotask, type Timer } from "../clock/clock.ts";
import { sleep, within } from "../clock/latch.ts";
import { patiently } from "../clock/patiently.ts";
import { argumentsOf, type Wire } from "../node/wire.ts";
import { messageOf } from "../text.ts";
import {
  type Answered,
  CLOSE_GRACE_MS,
  type Connection,
  ConnectionEndedError,
  type ConnectionEvents,
  type ConnectionTimes,
  type Dialler,
  type Failed,
  NOT_CONNECTED_YET,
  refusesEntry,
  type Script,
  type Session,
  SESSION_DONE,
} from "./connection.ts";

/** The pause before a server that loads its data is asked again. */
const LOADING_MS = 100;
/** Dials come after 50, 100, 150 … ms, and once a second in the end. */
const REDIAL_STEP_MS = 50;
const REDIAL_MS_MAX = 1_000;
/** After so long without trouble the pause before a dial is the shortest again. Longer than the longest pause between two dials. */
const QUIET_MS = 5_000;

export class DialledConnection implements Connection {
  readonly name: string;
  readonly keyPrefix: string;
  lastError: string = NOT_CONNECTED_YET;
  session = 0;
  readonly #dialler: Dialler;
  readonly #times: ConnectionTimes;
  readonly #clock: Clock;
  readonly #events: ConnectionEvents;
  /** The session that requests go to. */
  #line: Line | undefined;
  /** The session that is being opened, to take the place of `#line`. */
  #dialling: Line | undefined;
  /** The session before `#line`, which still owes answers. */
  #retired: Line | undefined;
  #nextDial: Timer | undefined;
  #troubles = 0;
  #troubledAt: Instant = -Infinity;
  #isClosed = false;
  #mayNotName = false;

  constructor(dialler: Dialler, times: ConnectionTimes, clock: Clock, events: ConnectionEvents) {
    this.name = dialler.name;
    this.keyPrefix = dialler.keyPrefix ?? "";
    this.#dialler = dialler;
    this.#times = times;
    this.#clock = clock;
    this.#events = events;
  }

  get isReady(): boolean {
    return this.#line !== undefined && !this.#isClosed;
  }

  get isSilent(): boolean {
    return this.#line?.isSuspected === true;
  }

  get heardAt(): Instant {
    return this.#line?.heardAt ?? -Infinity;
  }

  /** A call may need the first connection to a server. Its sockets serve all later calls, too. */
  open(): void {
    outside(() => this.#dial());
  }

  redial(reason: string): void {
    if (this.#isClosed || this.#dialling !== undefined || this.#nextDial !== undefined) return;
    this.lastError = reason;
    this.#planDial(2 * this.#troubles);
  }

  call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.#ask((session) => session.send([command, ...args.map(String)]));
  }

  run({ lua, sha }: Script, call: Wire, answered: Answered, failed: Failed): void {
    const line = this.#line;
    if (line === undefined) return nextMicrotask(() => failed(new ConnectionEndedError()));
    line.send("EVALSHA", sha, call, answered, (error) => {
      if (line !== this.#line || !messageOf(error).startsWith("NOSCRIPT")) failed(error);
      else line.send("EVAL", lua, call, answered, failed);
    });
  }

  /** The messages of a channel, until the session ends. */
  subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    return this.#ask((session) => session.subscribe(channel, heard));
  }

  /** Ends the messages of one of several channels. */
  async unsubscribe(channel: string): Promise<void> {
    await this.#ask(async (session) => session.unsubscribe?.(channel)).catch(() => {});
  }

  async #ask<T>(question: (session: Session) => Promise<T>): Promise<T> {
    const line = this.#line;
    if (line?.session === undefined) throw new ConnectionEndedError();
    line.asked();
    try {
      return await question(line.session);
    } catch (error) {
      throw line.blamed(error);
    } finally {
      line.answered();
    }
  }

  /** Ends the session, and dials again. */
  break(reason: string): void {
    if (this.#line !== undefined) this.#ended(this.#line, reason);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#nextDial?.cancel();
    this.#dialling?.end(SESSION_DONE);
    const lines = [this.#line, this.#retired].filter((line) => line !== undefined);
    await Promise.all(lines.map((line) => this.#finish(line)));
  }

  #dial(): void {
    if (this.#isClosed) return;
    const line = new Line(this.#clock, this.#times.silenceMs, (detail) => this.#ended(line, detail));
    this.#dialling = line;
    const begin = (): void => void this.#open(line);
    if (this.#dialler.inTurn === undefined) begin();
    else this.#dialler.inTurn(begin);
  }

  /** The session is ready when the server has loaded its data. */
  async #open(line: Line): Promise<void> {
    if (line.isOver) return;
    const { connectTimeoutMs, isBusy, unref } = this.#times;
    const { signal } = line;
    const ended = (reason: string): void => this.#ended(line, reason);
    line.patience = patiently(this.#clock, 2 * connectTimeoutMs, () => ended(line.waitsFor));
    try {
      line.session = await this.#dialler.open({ ended, signal, connectTimeoutMs, isBusy, unref });
      while (!line.isOver && (await isLoading(line, line.session))) {
        line.waitsFor = "it still loads its data";
        await sleep(this.#clock, LOADING_MS, [signal]);
      }
    } catch (error) {
      return ended(messageOf(error));
    }
    if (!line.isOver) this.#take(line);
  }

  /** From now on requests go to this session. */
  #take(line: Line): void {
    line.patience?.cancel();
    if (line !== this.#dialling) throw new Error("bug: a session that is not being dialled takes over");
    const former = this.#line;
    void this.#nameSession(line);
    this.#dialling = undefined;
    this.#line = line;
    this.session++;
    if (former !== undefined) this.#retire(former);
    this.#events.up();
  }

  /** Names the session for operators. Locks work without the name: a user who may not set names tries once, and goes on without. */
  async #nameSession({ session }: Line): Promise<void> {
    const { clientName } = this.#times;
    if (clientName === undefined || this.#dialler.connectionName !== undefined || this.#mayNotName) return;
    try {
      await session?.send(["CLIENT", "SETNAME", clientName]);
    } catch (error) {
      this.#mayNotName = /^(NOPERM|ERR)\b/.test(messageOf(error));
    }
  }

  /** Sends the former session no more requests; it may still answer the open ones, until its silence has lasted too long. */
  #retire(former: Line): void {
    this.#retired?.end(SESSION_DONE);
    this.#retired = former;
    former.whenIdle(() => former.end(SESSION_DONE));
  }

  /** Ends a session once its requests are answered, or after `CLOSE_GRACE_MS`. */
  async #finish(line: Line): Promise<void> {
    await within(this.#clock, CLOSE_GRACE_MS, new Promise<void>((idle) => line.whenIdle(idle)));
    line.end(SESSION_DONE);
  }

  #ended(line: Line, reason: string): void {
    if (line.isOver) return;
    line.end(new ConnectionEndedError());
    if (this.#isClosed || (line !== this.#line && line !== this.#dialling)) return;
    this.lastError = reason;
    if (line === this.#line) this.#line = undefined;
    else this.#dialling = undefined;
    if (this.#dialling === undefined && this.#nextDial === undefined) this.#planDial(this.#troubles + 1);
    if (this.#line === undefined) this.#events.down(reason);
  }

  /** As if this connection had dialled, too. */
  #missed(reason: string): void {
    const isNews = reason !== this.lastError;
    this.lastError = reason;
    this.#planDial(this.#troubles + 1);
    if (isNews && this.#line === undefined) this.#events.down(reason);
  }

  /**
   * `troubles`: the number of dials in a row, doubled for a server that refuses: it is likely to refuse again, and every dial costs it several commands.
   * The pause is up to a half shorter by chance: all clients of a server lose their connections at once.
   */
  #planDial(troubles: number): void {
    const now = this.#clock.coarseNow();
    this.#troubles = now - this.#troubledAt > QUIET_MS ? 1 : Math.max(1, troubles);
    this.#troubledAt = now;
    const longestMs = Math.min(this.#troubles * REDIAL_STEP_MS, REDIAL_MS_MAX);
    this.#nextDial = this.#clock.at(now + longestMs * (1 - this.#times.chance() / 2), () => {
      this.#nextDial = undefined;
      const { loss } = this.#dialler;
      if (loss === undefined) this.#dial();
      else this.#missed(loss);
    });
  }
}

/**
 * A server that loads its data refuses this question, which users with our ACL rules may ask. An INFO costs both sides twenty times as much.
 * One that refuses the login is of no use.
 */
async function isLoading(line: Line, session: Session): Promise<boolean> {
  line.waitsFor = "connected, but it does not answer";
  try {
    await session.send(["SCRIPT", "EXISTS", "0"]);
    return false;
  } catch (error) {
    const message = messageOf(error);
    if (refusesEntry(message)) throw error;
    return message.startsWith("LOADING");
  }
}

/** One session, from its dial to its end. It is given up when questions have had no answers for too long. */
class Line {
  session: Session | undefined;
  /** The error where opening the session takes too long. */
  waitsFor = "connect timed out";
  /** Ends a dial that takes too long. */
  patience: Timer | undefined;
  /** When the last answer came, or the first question after a rest was asked. */
  heardAt: Instant = 0;
  readonly #clock: Clock;
  readonly #silenceMs: number;
  readonly #gaveUp: (detail: string) => void;
  readonly #life = new AbortController();
  /** How many questions have no answer yet. */
  #pending = 0;
  #answers = 0;
  #timer: Timer | undefined;
  #idle: (() => void) | undefined;

  constructor(clock: Clock, silenceMs: number, gaveUp: (detail: string) => void) {
    this.#clock = clock;
    this.#silenceMs = silenceMs;
    this.#gaveUp = gaveUp;
  }

  get signal(): AbortSignal {
    return this.#life.signal;
  }

  get isOver(): boolean {
    return this.#life.signal.aborted;
  }

  get isSuspected(): boolean {
    return this.#pending > 0 && this.#clock.coarseNow() - this.heardAt > this.#silenceMs / 4;
  }

  send(command: "EVAL" | "EVALSHA", script: string, call: Wire, answered: Answered, failed: Failed): void {
    this.asked();
    const { session } = this;
    const heard: Answered = (answer) => {
      this.answered();
      answered(answer);
    };
    const missed: Failed = (error) => {
      this.answered();
      failed(this.blamed(error));
    };
    if (session?.sendScript === undefined)
      sent(session, [command, script, ...argumentsOf(call)]).then(heard, missed);
    else session.sendScript(command, script, call, heard, missed);
  }

  asked(): void {
    if (this.#pending++ === 0) this.heardAt = this.#clock.coarseNow();
    if (this.#timer === undefined && !this.isOver) this.#watch();
  }

  answered(): void {
    if (this.#pending === 0) throw new Error("bug: more answers than questions on one session");
    this.#pending--;
    this.#answers++;
    this.heardAt = this.#clock.coarseNow();
    if (this.#idle !== undefined && this.#pending === 0) this.#idle();
  }

  /** Runs `run` once no request is without an answer, which may be now. */
  whenIdle(run: () => void): void {
    this.#idle = run;
    if (this.#pending === 0) run();
  }

  /** One error for every request that a session left unanswered, whatever the client library throws. */
  blamed(error: unknown): unknown {
    return this.isOver ? new ConnectionEndedError() : error;
  }

  /** The open questions of a session that has ended say nothing about the next one. */
  end(cause: Error): void {
    this.patience?.cancel();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#life.abort(cause);
  }

  #watch(): void {
    const before = this.#answers;
    this.#timer = deadline(this.#clock, this.#clock.coarseNow() + this.#silenceMs, () => {
      this.#timer = undefined;
      if (this.#pending === 0) return;
      if (this.#answers === before) this.#gaveUp(`no reply to any request for ${this.#silenceMs} ms`);
      else this.#watch();
    });
  }
}

/** Async, so that an error thrown by an adapter is one of its answers. */
async function sent(session: Session | undefined, args: readonly string[]): Promise<unknown> {
  return session?.send(args);
}
