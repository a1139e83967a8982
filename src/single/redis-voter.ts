/**
 * One Redis server, made safe: it votes only in an incarnation that this client has read, and whose process is still there.
 * Kernel: one holder and rising fences depend on this file.
 */
import { type Instant, nextMicrotask } from "../clock/clock.ts";
import type { Source } from "../mandate/mandate.ts";
import { type AnsweredAt, ConnectionEndedError, type Failed } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import { withRemedy } from "../redis/remedies.ts";
import type { Server } from "../redis/server.ts";
import { isMendedByRedial, troubleOf } from "../redis/trouble.ts";
import * as calls from "../table/calls.ts";
import { type Snapshot, snapshotIn } from "../table/snapshot.ts";
import type { Words } from "../table/words.ts";
import { Admission, HAS_CHANGED, oddReply, type Peers } from "./admission.ts";
import { continuesIn } from "./incarnations.ts";
import * as reading from "./reading.ts";
import { Replicas } from "./replicas.ts";
import { scanTables } from "./scan.ts";
import { Silence } from "./silence.ts";
import { FULL_REMEDY } from "./standing.ts";
import type { Answer, Ballot, Batch, Fault, Releaser, Scan, Voter } from "./voter.ts";

/** A server with more unanswered calls gets no further locks, since it can't keep up with the others. */
const BACKLOG_MAX = 4_096;
/** A new table's mark may be 1 s ahead. */
const AHEAD_US = 60_000_000;
/** Far below the baselines of rates, and what a clock may gain meanwhile is below the slack of a reckoning. */
const NOTE_MS = 100;
/** For how long a reading vouches that the server evicts nothing. A locker in use reads it every 5 s. */
const POLICY_MS = 6_000;
const NOT_NOW: Fault = { reason: "not-admitted", detail: "not examined yet" };
const REPLACED: Fault = {
  reason: "not-admitted",
  detail: "its connection was replaced before its vote came",
};

export class RedisVoter extends Admission implements Voter {
  readonly #silence: Silence;
  readonly #replicas: Replicas;
  /** Releases that have failed, until the server can take them. */
  readonly #owed: Releaser[] = [];
  /** The same for failed adoptions, whose tokens would be refused meanwhile. */
  readonly #owedOrders: calls.Order[] = [];
  readonly #self: string;
  #known: calls.Known | undefined;
  #mayCallInfo: boolean;

  constructor(link: Link, index: number, peers: Peers, source?: Source) {
    super(link, index, peers, source);
    const { settings, clock } = peers;
    this.#mayCallInfo = settings.infoInScripts;
    this.#self = calls.selfOf(peers.terms, peers.waiter);
    this.#replicas = new Replicas(link, settings, clock);
    this.#silence = new Silence(link, clock, settings.nodeTimeoutMs, () => this.update());
  }

  get isSilent(): boolean {
    return this.#silence.isSilent;
  }

  get isDoubted(): boolean {
    return this.link.phase === "doubted";
  }

  get isIdle(): boolean {
    return this.#silence.size === 0;
  }

  get backlog(): Fault | undefined {
    return this.#silence.backlog;
  }

  get quietForMs(): number {
    return this.link.quietForMs;
  }

  get roundTripMs(): number {
    return this.link.server?.connection.health?.roundTripMs ?? 0;
  }

  get isListening(): boolean {
    return this.link.isListening;
  }

  get owesReleases(): boolean {
    return this.#owed.length > 0;
  }

  // Votes and releases

  take(batch: Batch<Ballot>): void {
    // The session may have changed since the round asked for the standing.
    if (!this.isFit || this.#silence.size > BACKLOG_MAX)
      return nextMicrotask(() => this.#tell(batch, NOT_NOW));
    const { link } = this;
    const { session } = link;
    const { requests, sentAt } = batch;
    const known = this.#known?.head === this.table.text ? this.#known : this.#learn();
    const asksInfo = this.#asksInfo(known, requests[0].kind);
    const { lastsMs } = this.mandate;
    const since = lastsMs === undefined ? -Infinity : this.mandate.beforeRequest(lastsMs);
    const open = this.#silence.begin(sentAt, (fault) => this.#tell(batch, fault));
    const end = (answers: readonly Answer[] | Fault, at?: Instant): void => {
      const hasVoted = this.refusal !== undefined && !("reason" in answers);
      if (hasVoted && requests[0].kind === "lock") this.#endRefusal();
      this.#silence.end(open);
      if (since === -Infinity || "reason" in answers) this.#tell(batch, answers, at);
      else this.#tellUnderMandate(batch, answers, since, at);
    };
    const failed = (error: unknown): void => end(this.faultOf(error));
    // The table needs the replies in order. So it gets each at once, and none of a session that has been replaced.
    const answered = (reply: unknown, at: Instant): void => {
      if (!calls.isTaken(reply)) return failed(oddReply(reply));
      if (session !== link.session) return end(REPLACED);
      this.#noteReply(reply[0], sentAt, at);
      const answers = this.answersIn(reply, batch, known);
      if (answers instanceof Promise) answers.then(end, failed);
      else if ("reason" in answers || (!asksInfo && this.peers.settings.waitReplicas === 0)) end(answers, at);
      else
        this.#confirm(reply[2] ?? known.head, batch, asksInfo).then((fault) => end(fault ?? answers), failed);
    };
    this.send([calls.BY_HASH, this.#wordsOf(batch), known], batch, answered, failed);
  }

  protected send(
    words: readonly Words[],
    batch: Batch<Ballot> | Batch<Releaser>,
    answered: AnsweredAt,
    failed: Failed,
  ): void {
    this.link.run(words, batch.sentAt, answered, failed);
  }

  /** Only a cluster has any. */
  slotOf(_nodeKey: string | undefined): number | undefined {
    return undefined;
  }

  #wordsOf(batch: Batch<Ballot>): Words {
    const prefix = this.link.keyPrefix;
    const deadlineUs = this.#deadlineUs(batch.sentAt);
    if (batch.words !== undefined && batch.prefix === prefix && batch.deadlineUs === deadlineUs)
      return batch.words;
    batch.prefix = prefix;
    batch.deadlineUs = deadlineUs;
    return (batch.words = calls.take(batch.requests, this.#caller(deadlineUs, batch.slot)));
  }

  #tell(
    { requests }: Batch<Ballot>,
    answers: readonly Answer[] | Fault,
    at = this.peers.clock.coarseNow(),
  ): void {
    for (let index = 0; index < requests.length; index++)
      requests[index]?.hear(this.index, "reason" in answers ? answers : (answers[index] as Answer), at);
  }

  /** M1, M3. A refusal needs one too, since a replaced primary knows nothing of the present holder. */
  #tellUnderMandate(
    batch: Batch<Ballot>,
    answers: readonly Answer[],
    sentSince: Instant,
    at?: Instant,
  ): void {
    const { kind } = batch.requests[0];
    const since = kind === "lock" || kind === "adopt" ? this.mandate.untilReply(sentSince) : sentSince;
    if (this.mandate.covers(since, batch.slot)) return this.#tell(batch, answers, at);
    void this.mandate
      .obtain(since, batch.slot)
      .then((denial) =>
        this.#tell(
          batch,
          denial ? { reason: "not-admitted", detail: `no mandate: ${denial.fault}` } : answers,
        ),
      );
  }

  #endRefusal(): void {
    this.refusal = undefined;
    this.update();
  }

  #learn(): calls.Known {
    const { text, head } = this.table;
    const isChecked = this.#mayCallInfo && head?.process.startsWith("master_replid") === true;
    return (this.#known = new calls.Known(text, isChecked ? head.process : ""));
  }

  #caller(deadlineUs: number, slot: number | undefined): calls.Caller {
    const { clock, terms } = this.peers;
    const reckoned = this.reckoning?.at(clock.steadyNow());
    return {
      terms,
      self: this.#self,
      prefix: this.link.keyPrefix,
      deadlineUs,
      reckoned,
      table: this.tableOf(slot),
    };
  }

  #deadlineUs(now: Instant): number {
    const { clockWindowMs, horizonMs } = this.peers.terms;
    return (clockWindowMs === 0 ? this.clock.estimateUs(now) : this.peers.timeUs(now)) + horizonMs * 1_000;
  }

  /** A time that agrees with a recent one teaches nothing. */
  #noteReply(nowUs: number, askedAt: Instant, at: Instant): void {
    const { low, high } = this.clock;
    const agrees = askedAt * 1_000 + low <= nowUs && nowUs <= at * 1_000 + high;
    if (!agrees || at - this.heardAt > NOTE_MS)
      this.noteTime({ nowUs, askedAt, answeredAt: this.peers.clock.now() });
  }

  /** Whether the client must check the process itself, or that no other library's lock was evicted before a new one (C14). */
  #asksInfo({ process }: calls.Known, kind: calls.Kind): boolean {
    const { clock, settings, terms } = this.peers;
    if (kind === "lock" && this.#replicas.areUncovered) return true;
    if (process === "") return terms.isGuarded;
    if (kind !== "lock" || !reading.fearsEvictions(settings)) return false;
    const [info, askedAt] = [this.info as reading.Info, Number(this.found?.askedAt)];
    const vouches = clock.coarseNow() - askedAt <= POLICY_MS && continuesIn(this.table.head, info, settings);
    return !vouches || reading.mayEvictLocks(info, settings);
  }

  /** What the script could not check, on the same connection after its reply. */
  async #confirm(head: string, batch: Batch<Ballot>, asksInfo: boolean): Promise<Fault | undefined> {
    const { session } = this.link;
    const [shortage, info] = await Promise.all([
      this.awaitReplicas(),
      asksInfo ? reading.readInfo(this.link) : undefined,
    ]);
    if (this.link.session !== session) throw new ConnectionEndedError();
    if (info !== undefined && !continuesIn(calls.parseHead(head), info, this.peers.settings))
      return this.onOtherProcess(batch);
    const before = this.shortage;
    this.shortage = shortage?.detail;
    if (this.shortage !== before) this.update();
    return shortage ?? (info && this.#replicas.note(info));
  }

  /** Undefined once enough replicas have this connection's writes. */
  awaitReplicas(): Promise<Fault | undefined> {
    return this.#replicas.acknowledge();
  }

  protected onOtherProcess(_batch: Batch<Ballot>): Fault | Promise<Fault> {
    return this.#changed();
  }

  protected answersIn(
    reply: calls.Taken,
    { requests }: Batch<Ballot>,
    known: calls.Known,
  ): readonly Answer[] | Fault | Promise<Fault> {
    const { 0: nowUs, 1: mark, 2: newHead, 3: refusal } = reply;
    const { table } = this;
    const text = newHead ?? known.head;
    if (refusal === "changed" || (text !== table.text && !isSame(calls.parseHead(text), table.head)))
      return this.#changed();
    table.seeMark(mark);
    if (table.isRolledBack) return this.#changed();
    if (text !== table.text) {
      table.see(text, nowUs);
      this.update();
    }
    if (mark > nowUs + AHEAD_US && this.peers.terms.servers === 1)
      this.peers.onMarkAhead(this, (mark - nowUs) / 1_000);
    if (refusal === "quarantined") void this.examine();
    return calls.answersIn(reply, requests, this.index, table.incarnation);
  }

  #changed(): Fault {
    this.noteChange();
    return { reason: "not-admitted", detail: HAS_CHANGED };
  }

  give(batch: Batch<Releaser>): void {
    const { requests: releasers, sentAt } = batch;
    const { clock } = this.peers;
    const { keyPrefix, server } = this.link;
    const tell = (fault: Fault): void => releasers.forEach((each) => each.hear(this.index, fault));
    const open = this.#silence.begin(sentAt, tell);
    const answered = (reply: unknown): void => {
      if (reply !== 0 && !Array.isArray(reply)) return failed(oddReply(reply));
      this.#silence.end(open);
      for (let index = 0; index < releasers.length; index++) {
        const each = releasers[index] as Releaser;
        each.hear(this.index, reply !== 0 && isTold(each, reply, keyPrefix) ? "told" : undefined);
      }
    };
    const failed = (error: unknown): void => {
      this.#silence.end(open);
      // Each is repeated at least once, since this client's clock may have jumped.
      this.#owed.push(...releasers.filter(({ until }) => until > clock.coarseNow() || !this.link.isReady));
      if (this.link.phase === "closed") this.#bequeath(server);
      tell(this.faultOf(error));
    };
    if (batch.words === undefined || batch.prefix !== keyPrefix)
      batch.words = this.#giving(releasers, batch.slot);
    batch.prefix = keyPrefix;
    this.send([calls.BY_HASH, batch.words], batch, answered, failed);
  }

  #giving(releasers: Batch<Releaser>["requests"], slot: number | undefined): Words {
    return calls.give(releasers, this.link.keyPrefix, this.tableOf(slot));
  }

  /** Another locker of this process may still reach the server. */
  #bequeath(server: Server | undefined): void {
    for (const each of this.#owed.splice(0))
      server?.runOnReturn([calls.BY_HASH, this.#giving([each], this.slotOf(each.keys[0]))]);
  }

  protected onFit(): void {
    this.#replicas.note(this.info);
    for (const each of this.#owed.splice(0)) this.repay(each);
    for (const each of this.#owedOrders.splice(0)) void this.order(each);
    this.peers.outbox.flush();
  }

  protected repay(releaser: Releaser): void {
    this.peers.outbox.give(releaser, 1 << this.index);
  }

  protected faultOf(error: unknown): Fault {
    const trouble = troubleOf(error);
    const { cause } = trouble;
    if (error instanceof ConnectionEndedError) return { reason: "unreachable", ...trouble };
    if (cause === "no-info-in-scripts" && this.#mayCallInfo) {
      [this.#mayCallInfo, this.#known] = [false, undefined];
      return NOT_NOW;
    }
    if (isMendedByRedial(cause)) this.link.redial(cause);
    const isNews = this.refusal?.cause !== cause;
    this.refusal = trouble;
    if (isNews) this.update();
    return {
      reason: "error",
      cause,
      detail: cause === "out-of-memory" ? `${trouble.detail}; ${FULL_REMEDY}` : withRemedy(trouble),
    };
  }

  // Other calls

  /** Runs the script behind all earlier requests. Resolves to its reply, or to a fault as soon as the server is silent. */
  async run<T>(words: Words, parse: (reply: unknown) => T): Promise<T | Fault> {
    if (!this.link.isReady) {
      const { detail, cause } = this.standing;
      await new Promise<void>((read) => this.peers.clock.whenRead(read));
      return { reason: "unreachable", detail: `not connected: ${detail}`, cause };
    }
    this.peers.outbox.flush();
    const { promise, resolve, reject } = Promise.withResolvers<T | Fault>();
    const now = this.peers.clock.coarseNow();
    const open = this.#silence.begin(now, resolve);
    this.link
      .ask([calls.BY_HASH, words])
      .finally(() => this.#silence.end(open))
      .then(parse)
      .then(resolve, reject);
    return promise.catch((error: unknown) => this.faultOf(error));
  }

  async order(order: calls.Order): Promise<Fault | undefined> {
    const table = this.tableOf(this.slotOf("key" in order ? order.key : order.keys[0]));
    const words = calls.order(order, { prefix: this.link.keyPrefix, table, waiter: this.peers.waiter });
    const fault = await this.run(words, () => undefined);
    if (order.op === "disown" && fault?.reason === "unreachable" && this.#owedOrders.length < BACKLOG_MAX)
      this.#owedOrders.push(order);
    return fault;
  }

  read(keys: readonly string[]): Promise<Snapshot | Fault> {
    return this.run(calls.read(keys, this.link.keyPrefix, this.tableOf(this.slotOf(keys[0]))), snapshotIn);
  }

  scan(prefix: string): Promise<Scan | Fault> {
    return scanTables(this.link, [this.tableOf(undefined)], prefix, this.peers.clock);
  }

  listen(heard: (key: string) => void, ready: () => void): void {
    this.link.listen(this.peers.waiter, heard, ready);
  }

  stopListening(): void {
    this.link.stopListening();
  }

  /** Resolves to how many entries it has removed. */
  sweep(keptUs?: number): Promise<number | Fault> {
    return this.sweepTable(undefined, keptUs);
  }

  protected sweepTable(slot: number | undefined, keptUs?: number, crowd?: number): Promise<number | Fault> {
    const caller = this.#caller(this.#deadlineUs(this.peers.clock.coarseNow()), slot);
    return this.run(calls.sweep(caller, keptUs, crowd), Number);
  }

  async close(): Promise<void> {
    this.peers.outbox.flush();
    this.#bequeath(this.link.server);
    this.mandate.close();
    await this.link.close();
    this.#silence.close();
  }
}

function isTold({ keys }: Releaser, told: readonly unknown[], prefix: string): boolean {
  return keys.some((key) => told.includes(prefix + key));
}

/** Apart from its date and its use. */
function isSame(head: calls.Head | undefined, other: calls.Head | undefined): boolean {
  return head?.name === other?.name && head?.process === other?.process;
}
