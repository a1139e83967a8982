/**
 * One address of a Sentinel: a connection for questions, and one that hears of failovers.
 * Trusted: the kernel relies on this file to ask the Sentinels again for each mandate, about the server that the connection reaches.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { messageOf } from "../../support/text.ts";
import { ConnectionEndedError, type ConnectionEvents } from "../connection.ts";
import type { DialledConnection } from "../session/dialled-connection.ts";
import { runIdIn } from "../run-id.ts";
import { otherTrouble, type Trouble, troubleOf } from "../trouble.ts";
import { type Address, fieldsIn, isSamePrimary, type SentinelView, viewIn } from "./witnesses.ts";

/**
 * The leader of a failover names the new primary from `+promoted-slave` on, which can be seconds before its `+switch-master`. `+sentinel`
 * tells an idle client of a new Sentinel. It comes last, since a restricted user may lack it.
 */
const ANNOUNCEMENTS = ["+promoted-slave", "+switch-master", "+sentinel"];

/**
 * How long a count outlives a smaller one, or its connection. After a reset, a Sentinel finds the others again by their hello messages, which come every 2 s.
 * A longer time would delay a running client's recovery after the reset of a smaller set.
 */
const MEMORY_MS = 5_000;

/** More questions would only pile up on a Sentinel that hangs. */
const IN_FLIGHT_MAX = 4;

const HIDES_ITSELF = otherTrouble("it must answer SENTINEL MASTER, and SENTINEL MYID or INFO");

/** A Sentinel that another one knows. */
export interface OtherSentinel extends Address {
  readonly id: string | undefined;
  readonly isConnected: boolean;
}

export interface PeerContext {
  readonly primaryName: string;
  readonly clock: Clock;
  /** Counts the polls of the set. A reply belongs to the poll that was current when its question was sent. */
  poll(): number;
  changed(): void;
  /** The Sentinel names another primary than before. */
  renamed(): void;
  /** The primary or the set of Sentinels has changed, or may have while nobody listened. */
  announced(): void;
}

export class SentinelPeer {
  readonly name: string;
  /** The last reply, kept while the Sentinel is unreachable. Its `setSize` is the largest within `MEMORY_MS`. */
  view: SentinelView | undefined;
  /** The process that it had found at the primary's address before the present one. */
  formerRunId: string | undefined;
  others: readonly OtherSentinel[] = [];
  downAfterMs: number | undefined;
  reachesPrimary = false;
  /** The poll to which `view` replied; 0 once its session has ended. */
  viewPoll = 0;
  /** The last poll during which a dial or a question failed. The end of a session is no failure: an idle one may have been dropped. */
  failedPoll = 0;
  /** Why it has no view, or one that confirms nothing. */
  fault: Trouble | undefined;
  readonly #context: PeerContext;
  readonly #connect: (events: ConnectionEvents) => DialledConnection;
  readonly #questions: DialledConnection;
  #announcements: DialledConnection | undefined;
  #id: Promise<string | undefined> | undefined;
  /** The questions in flight, and the poll of the last. */
  #asking = { session: -1, count: 0, poll: 0 };
  /** The session of the last view, until it ends. */
  #viewOn: number | undefined;
  /** When `viewPoll` last fell to 0. */
  #lostAt: Instant = -Infinity;
  /** When it last reported `view.setSize`. */
  #countedAt: Instant = -Infinity;

  constructor(name: string, connect: (events: ConnectionEvents) => DialledConnection, context: PeerContext) {
    this.name = name;
    this.#context = context;
    this.#connect = connect;
    this.#questions = connect({ up: () => this.#up(), down: (trouble) => this.#down(trouble) });
  }

  get isReady(): boolean {
    return this.#questions.isReady;
  }

  get isDown(): boolean {
    return this.#questions.phase === "down";
  }

  /** Whether `view` can still make the client more careful. */
  get isRemembered(): boolean {
    return this.viewPoll > 0 || this.#context.clock.coarseNow() - this.#lostAt < MEMORY_MS;
  }

  /** Dials now, whatever the backoff. */
  open(): void {
    if (!this.isReady) this.#questions.open();
  }

  /** Asks once per poll, without waiting for earlier replies, which a busy process reads late. */
  async ask(): Promise<void> {
    const { session } = this.#questions;
    if (this.#asking.session !== session) this.#asking = { session, count: 0, poll: 0 };
    const asking = this.#asking;
    while (this.#isOn(session) && asking.poll < this.#context.poll() && asking.count < IN_FLIGHT_MAX) {
      asking.poll = this.#context.poll();
      asking.count++;
      await this.#read(asking.poll, session);
      asking.count--;
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#questions.close(), this.#announcements?.close()]);
  }

  #isOn(session: number): boolean {
    return this.isReady && session === this.#questions.session;
  }

  #up(): void {
    this.#id = undefined;
    void this.ask();
  }

  #down(trouble: Trouble): void {
    if (this.#announcements?.isReady === false) void this.#announcements.close();
    const hasDialFailed = this.#viewOn === undefined;
    this.#viewOn = undefined;
    if (hasDialFailed) return this.#fail(trouble);
    this.#lose(trouble);
    // It may be gone for good, and the others may know its successor.
    this.#context.announced();
  }

  #fail(fault: Trouble): void {
    this.failedPoll = this.#context.poll();
    this.#lose(fault);
  }

  #lose(fault: Trouble): void {
    if (this.viewPoll > 0) this.#lostAt = this.#context.clock.coarseNow();
    this.viewPoll = 0;
    this.fault = fault;
    this.#context.changed();
  }

  async #read(poll: number, session: number): Promise<void> {
    const { primaryName } = this.#context;
    const ask = (question: string) => this.#questions.call("SENTINEL", question, primaryName);
    // Only the address is needed to reach the primary, and a user may be allowed no other question.
    const [address, details, others, id] = await Promise.all([
      ask("GET-MASTER-ADDR-BY-NAME").catch((error: unknown) =>
        error instanceof Error ? error : new Error(messageOf(error)),
      ),
      ask("MASTER").catch(() => undefined),
      ask("SENTINELS").catch(() => undefined),
      (this.#id ??= this.#identify()),
    ]);
    // A connection that ended reports its end itself.
    if (!this.#isOn(session) || address instanceof ConnectionEndedError) return;
    if (address instanceof Error) return this.#refused(troubleOf(address));
    const view = viewIn(id, address, details);
    if (view === undefined)
      return this.#fail(otherTrouble(`it monitors no primary named ${JSON.stringify(primaryName)}`));
    // A subscriber sends nothing, so it cannot notice that its connection was dropped along with the last session.
    if (this.#viewOn !== session) this.#listen();
    this.#viewOn = session;
    this.viewPoll = poll;
    this.others = othersIn(others);
    this.#note(view, fieldsIn(details));
    this.#context.changed();
  }

  #note(view: SentinelView, details: ReadonlyMap<string, string>): void {
    const [former, now] = [this.view, this.#context.clock.coarseNow()];
    this.#noteProcess(view);
    if (!isSamePrimary(view.primary, former?.primary)) this.#context.renamed();
    const setSize = Math.max(view.setSize, now - this.#countedAt < MEMORY_MS ? (former?.setSize ?? 0) : 0);
    if (setSize === view.setSize) this.#countedAt = now;
    this.view = { ...view, setSize };
    this.downAfterMs = Number(details.get("down-after-milliseconds")) || undefined;
    this.reachesPrimary = isConnected(details);
    this.fault = view.id === undefined ? HIDES_ITSELF : undefined;
  }

  #noteProcess({ primary, runId }: SentinelView): void {
    const former = this.view;
    if (!isSamePrimary(primary, former?.primary)) this.formerRunId = undefined;
    else if (runId && former?.runId && runId !== former.runId) this.formerRunId = former.runId;
  }

  /** The next session may have new credentials. */
  #refused(trouble: Trouble): void {
    this.#questions.redial();
    this.#fail(trouble.cause === "unknown-command" ? otherTrouble("it is not a Sentinel") : trouble);
  }

  /** SENTINEL MYID exists since Redis 6.2. */
  async #identify(): Promise<string | undefined> {
    const id = await this.#questions.call("SENTINEL", "MYID").catch(() => undefined);
    if (typeof id === "string") return id;
    const info = await this.#questions.call("INFO", "server").catch(() => "");
    return runIdIn(info);
  }

  #listen(): void {
    void this.#announcements?.close();
    const heard = (message: string): void => {
      if (message.split(" ").includes(this.#context.primaryName)) this.#context.announced();
    };
    const subscribe = async (): Promise<void> => {
      try {
        for (const channel of ANNOUNCEMENTS) await connection.subscribe(channel, heard);
      } catch {
        // The user may not subscribe. A locker in use still finds the new primary by its polls.
      }
      this.#context.announced();
    };
    const connection = this.#connect({ up: () => void subscribe(), down: () => {} });
    this.#announcements = connection;
    connection.open();
  }
}

function othersIn(reply: unknown): OtherSentinel[] {
  return (Array.isArray(reply) ? reply : []).map(fieldsIn).map((fields) => ({
    host: fields.get("ip") ?? "",
    port: Number(fields.get("port")),
    id: fields.get("runid"),
    isConnected: isConnected(fields),
  }));
}

/** Whether the Sentinel reaches the server that these fields describe. */
function isConnected(fields: ReadonlyMap<string, string>): boolean {
  return !/disconnected|s_down/.test(fields.get("flags") ?? "");
}
