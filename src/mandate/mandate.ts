/**
 * A replaced primary goes on granting locks. So its votes count only shortly after whoever names the primary has confirmed it (M1).
 * Kernel: one holder depends on this file.
 */
import type { Clock, Instant, Timer } from "../clock/clock.ts";
import type { Confirmation, Denial } from "../redis/authority.ts";
import type { Link } from "../redis/link.ts";
import { MANDATE_MS, type Terms } from "../rules.ts";
import type { Info } from "../single/reading.ts";
import type { Head } from "../table/calls.ts";
import { outside } from "../support/callbacks.ts";

/** A server may have replaced another primary under this client's name for it (M2). */
export interface Succession {
  /** Of that name's date in the head. Undefined if the incarnation's own date is one. */
  readonly key: string | undefined;
  /** Above 0 if the name may have led to the same incarnation before, and elsewhere in between. */
  readonly epoch: number;
  /** Whether the name needs its date even if `init` has declared the incarnation under another, or a client has used it. */
  readonly needsOwnDate: boolean;
  /** By this server's clock: until then, no client can have reached it since the name last led elsewhere (C12). */
  readonly elsewhereUs?: number;
  /** False if nothing shows that it has replaced another primary. */
  readonly hasPredecessor: boolean;
  /** By this much its quarantine is longer. */
  readonly handOverMs: number;
  /** For how long after its date a predecessor may grant locks (M3). */
  readonly contestMs: number;
}

export function successionAfter(handOverMs: number, key?: string, epoch: number = 0): Succession {
  return { key, epoch, needsOwnDate: epoch > 0, hasPredecessor: true, handOverMs, contestMs: handOverMs };
}

/** Whoever names the primary: its address, its Sentinels or its cluster. */
export interface Source {
  /** How long a confirmation lasts. Undefined while the server needs none. */
  readonly lastsMs: number | undefined;
  readonly succession: Succession | undefined;
  /** Set if the session itself was a confirmation then. */
  readonly reachedAt?: Instant | undefined;
  /** Set while only a later reading and confirmation can show that it has no replica. */
  readonly isUnsettled?: boolean;
  /** Takes each reading of the server. Resolves to why it must not vote, if anything speaks against it. */
  noteReading?(info: Info, nowUs: number, head: Head | undefined): Promise<string | undefined>;
  /** Never rejects. */
  confirm(runId: string): Promise<Confirmation>;
  /** Whether a quarantine of these slots may begin, if that needs more than a confirmation. */
  confirmDate?(slots: readonly number[]): Promise<boolean>;
}

interface Held {
  readonly session: number;
  /** Of its question, and from when it counts. */
  readonly calledAt: Instant;
  readonly askedAt: Instant;
  readonly holds?: ((slot: number | undefined) => boolean) | undefined;
}

interface Question {
  readonly askedAt: Instant;
  readonly replied: Promise<void>;
}

/** Renewals go on for this long after a request, which spans the time between two extensions of a default lease. */
const IN_USE_MS = 5_000;
/** Between two renewals. Below the least, only votes ask. */
const RENEWAL_MS = { least: 250, most: 1_000 } as const;
/** A renewal begins this long, and twice the time of the last one rounded to it, before the mandate ends. */
const LEAD_MS = 100;
/** A question takes a busy process about three of its pauses. More open ones would only pile up on a server that hangs. */
const OPEN_MAX = 4;

const OUTDATED: Denial = { fault: "the primary has changed" };

export class Mandate {
  readonly source: Source;
  /** The source's, as of the last `restate`. */
  lastsMs: number | undefined;

  readonly #link: Link;
  readonly #terms: Terms;
  readonly #clock: Clock;
  readonly #onChange: () => void;
  #runId = "";
  #held: Held | undefined;
  /** The reply to the last question, if that confirmed nothing. */
  #denial: Denial | undefined;
  #open: readonly Question[] = [];
  #tookMs = 0;
  #usedAt: Instant = -Infinity;
  #timer: Timer | undefined;

  constructor(
    source: Source,
    link: Link,
    { terms, clock }: { terms: Terms; clock: Clock },
    onChange: () => void,
  ) {
    this.source = source;
    this.#link = link;
    this.#terms = terms;
    this.#clock = clock;
    this.#onChange = onChange;
  }

  /** Why no vote can count now. A client without a guard asks only to find the new primary. */
  get denial(): Denial | undefined {
    if (this.#denial === undefined || this.lastsMs === undefined || !this.#terms.isGuarded) return undefined;
    return this.covers(this.#clock.now() - this.lastsMs) ? undefined : this.#denial;
  }

  restate(): void {
    this.lastsMs = this.source.lastsMs;
  }

  /** Call after each reading of the server. Resolves once the session has had a reply. */
  async check(runId = ""): Promise<void> {
    const [{ session }, { reachedAt }] = [this.#link, this.source];
    const isFirst = this.#held?.session !== session || runId !== this.#runId;
    this.#runId = runId;
    this.restate();
    if (isFirst) {
      const askedAt = reachedAt ?? -Infinity;
      this.#held = { session, calledAt: askedAt, askedAt };
      [this.#denial, this.#open] = [undefined, []];
    }
    if (this.lastsMs === undefined || (this.#denial === undefined && this.#dueAt > this.#clock.now())) return;
    const replied = this.#ask(-Infinity);
    if (isFirst && reachedAt === undefined && this.#terms.isGuarded) await replied;
  }

  /** Call with each request while `lastsMs` is set. Returns since when a confirmation covers it. A missing one is asked for beside it. */
  beforeRequest(lastsMs: number): Instant {
    const now = (this.#usedAt = this.#clock.now());
    if (!this.covers(now - lastsMs)) void this.#ask(now - lastsMs / 2);
    if (this.#timer === undefined) this.#plan();
    return this.#terms.isGuarded ? now - lastsMs : -Infinity;
  }

  /** The same for a new lease, which a primary must also have granted in time (M3). */
  untilReply(since: Instant): Instant {
    return this.#terms.isGuarded ? Math.max(since, this.#clock.now() - (this.lastsMs ?? Infinity)) : since;
  }

  covers(since: Instant, slot?: number): boolean {
    const held = this.#held;
    if (since === -Infinity) return true;
    return held?.session === this.#link.session && held.askedAt >= since && held.holds?.(slot) !== false;
  }

  /** Resolves once a confirmation from `since` on covers this session, or to why none does. */
  async obtain(since: Instant, slot?: number): Promise<Denial | undefined> {
    const [{ session }, calledAt] = [this.#link, this.#clock.now()];
    if (!this.covers(since, slot) && this.#open.length > 0) await this.#ask(since);
    if (!this.covers(since, slot) && this.#denial === undefined) await this.#ask(calledAt);
    if (session !== this.#link.session) return OUTDATED;
    return this.covers(since, slot) ? undefined : (this.#denial ?? OUTDATED);
  }

  /** Whether a successor's quarantine may count from a time that is read after this (M2). */
  async confirmDate(slots: readonly number[]): Promise<boolean> {
    if (this.source.confirmDate !== undefined) return this.source.confirmDate(slots);
    const calledAt = this.#clock.now();
    await this.#ask(calledAt);
    return this.covers(calledAt);
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** At a multiple of the period, so that the lockers of a process ask together, and share one question. */
  get #dueAt(): Instant {
    const { lastsMs = MANDATE_MS } = this;
    const leadMs = LEAD_MS * Math.round(1 + (2 * this.#tookMs) / LEAD_MS);
    const goodMs = Math.ceil(Math.max(lastsMs / 2, lastsMs - leadMs));
    const periodMs = Math.min(RENEWAL_MS.most, goodMs);
    const { calledAt = -Infinity, askedAt = -Infinity } = this.#held ?? {};
    // A cluster's confirmation counts from before its question.
    return Math.min((Math.floor(calledAt / periodMs) + 1) * periodMs, askedAt + goodMs);
  }

  #plan(): void {
    const renew = (): void => {
      const now = this.#clock.now();
      this.#timer = undefined;
      if (this.lastsMs === undefined || now > this.#usedAt + IN_USE_MS) return;
      if (this.#link.isReady && now >= this.#dueAt) void this.#ask(-Infinity);
      this.#plan();
    };
    const [now, dueAt] = [this.#clock.now(), this.#dueAt];
    const at = dueAt > now && Number(this.lastsMs) > RENEWAL_MS.least ? dueAt : now + RENEWAL_MS.least;
    this.#timer = outside(() => this.#clock.at(at, renew, true));
  }

  /** Resolves when a question from `since` on has its reply. */
  #ask(since: Instant): Promise<void> {
    const known = this.#open.find(({ askedAt }) => askedAt >= since) ?? this.#open[OPEN_MAX - 1];
    if (known !== undefined) return known.replied;
    const [askedAt, { session }, runId] = [this.#clock.now(), this.#link, this.#runId];
    // A new session may have another process.
    if (this.#held?.session !== session) return Promise.resolve();
    const replied = outside(() => this.source.confirm(runId)).then((reply) => {
      this.#open = this.#open.filter((each) => each.replied !== replied);
      this.#tookMs = this.#clock.now() - askedAt;
      if (session === this.#link.session && runId === this.#runId) this.#note(reply, askedAt);
    });
    this.#open = [...this.#open, { askedAt, replied }];
    return replied;
  }

  #note(reply: Confirmation, calledAt: Instant): void {
    const wasDenied = this.#denial !== undefined;
    this.#denial = reply.fault === undefined ? undefined : reply;
    if (reply.fault === undefined && calledAt >= Number(this.#held?.calledAt))
      this.#held = {
        session: this.#link.session,
        calledAt,
        askedAt: reply.askedAt ?? calledAt,
        holds: reply.holds,
      };
    if (wasDenied || reply.fault !== undefined || this.lastsMs !== this.source.lastsMs) this.#onChange();
  }
}
