/**
 * What this client has itself seen of the incarnations at one address (G3, G6, G8). A marker alone can overstate an
 * incarnation's age: the node's clock may jump, and the address may have led to another server in between.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";
import type { Marker } from "../../node/lock-node.ts";
import type { ServerInfo } from "./node-status.ts";

/** The first reading in a quarantine: the incarnation was `ageMs` old at some instant between request and reply. */
interface Accepted extends Pick<Marker, "incarnation" | "sinceUs"> {
  /** What a failover adds to the quarantine. A change shows that the quarantine has begun anew (P4). */
  readonly extraMs: number;
  readonly askedAt: Instant;
  readonly readAt: Instant;
  readonly ageMs: number;
}

/** A lock of `ttlMs` may be outstanding until `until`. */
interface Noted {
  readonly incarnation: string;
  readonly ttlMs: number;
  readonly until: Instant;
}

/**
 * The smallest gain of a node's clock that counts as a jump. Less mistakes pauses for jumps; more lets a jump cut more off a
 * quarantine (G8).
 */
const JUMP_MS_MIN = 1_000;

export class IncarnationWatch {
  /** Every lock granted before the current incarnation has expired. */
  hasLeftQuarantine = false;
  /** A server that needs a mandate was in use only while it had one, however long it goes on replying (G6). */
  needsMandate = false;
  /** Whether this client has accepted an earlier incarnation under the name. */
  hasPredecessor = false;
  #lastIncarnation: string | undefined;
  #runId: string | undefined;
  #askedAt: Instant = -Infinity;
  /** When the request was sent for the last reply that showed which incarnation gave it. */
  #shownAt: Instant = -Infinity;
  #heardAt: Instant = -Infinity;
  /** When a cluster or the Sentinels last named the address as a primary. */
  #namedAt: Instant = -Infinity;
  /** When another server or incarnation last replied at this address. */
  #otherHeardAt: Instant = -Infinity;
  /** The incarnation in the last reading, unless a vote came since. */
  #justRead: string | undefined;
  #accepted: Accepted | undefined;
  #turnUs = 0;
  #longestWantedMs = 0;
  #quarantineMs = 0;
  #noted: Noted | undefined;
  #notedBefore: Noted | undefined;

  get incarnation(): string | undefined {
    return this.#accepted?.incarnation;
  }

  /** When the request was sent that got the last reply. */
  get askedAt(): Instant {
    return this.#askedAt;
  }

  /** Call with every vote. `hasPassed`: the script verified the incarnation (N1). Otherwise its successor may have given the reply. */
  heard(askedAt: Instant, at: Instant, hasPassed: boolean = true): void {
    if (!this.needsMandate) this.#heardAt = at;
    if (askedAt > this.#askedAt) this.#askedAt = askedAt;
    if (!hasPassed) return;
    this.#justRead = undefined;
    if (askedAt > this.#shownAt) this.#shownAt = askedAt;
  }

  /**
   * Call with every mandate. `usedUntil` is its beginning if the next primary will wait for it to end (P4), and otherwise its end. A probe
   * confirms this very process. Sentinels and a cluster confirm only the address (`namesAddress`), so their mandate counts only until the
   * server's last reply.
   */
  confirmed(usedUntil: Instant, namesAddress: boolean): void {
    if (namesAddress) this.#namedAt = Math.max(this.#namedAt, usedUntil);
    else this.#heardAt = Math.max(this.#heardAt, usedUntil);
  }

  /** Call with every reading of the server's identity or marker. */
  noteReading({ runId, marker, askedAt }: Pick<ServerInfo, "runId" | "marker" | "askedAt">): void {
    if (this.#runId !== runId) {
      const usedUntil = Math.max(this.#heardAt, Math.min(this.#namedAt, this.#shownAt));
      this.#otherHeardAt = Math.min(usedUntil, askedAt);
      this.#accepted = undefined;
    } else if (marker !== undefined && this.#isUnrelated(marker)) this.#otherHeardAt = this.#shownAt;
    this.#runId = runId;
    // A later vote that arrived with this reading has been noted first.
    this.#shownAt = Math.max(this.#shownAt, askedAt);
    if (!this.needsMandate) this.#heardAt = this.#shownAt;
    this.#askedAt = askedAt;
    this.#justRead = marker?.incarnation;
    if (marker !== undefined) this.#turnUs = marker.turnUs;
  }

  /** After SWAPDB, for example. A successor (A2) keeps the locks and `turnUs`, to the µs. */
  #isUnrelated({ incarnation, turnUs }: Marker): boolean {
    const isSuccessor = turnUs > 0 && turnUs === this.#turnUs;
    const isKnown = incarnation === this.incarnation || incarnation === this.#justRead;
    return this.#accepted !== undefined && !isKnown && !isSuccessor;
  }

  /** Accepts that no other incarnation has voted at this address since this one began. */
  accept(
    { incarnation, sinceUs }: Marker,
    nowUs: number,
    askedAt: Instant,
    readAt: Instant,
    extraMs = 0,
  ): void {
    // An overlap with another incarnation is judged only once: after a clock correction, this one would look too old (G6).
    this.#otherHeardAt = -Infinity;
    const known = this.#accepted;
    const isSame = known?.incarnation === incarnation && known.sinceUs === sinceUs;
    // A reading from before a failover may be days old, and this client's clock has drifted since (E4).
    if (isSame && known.extraMs === extraMs) return;
    this.hasPredecessor ||= (this.#lastIncarnation ?? incarnation) !== incarnation;
    this.#lastIncarnation = incarnation;
    const ageMs = Math.max(0, (nowUs - sinceUs) / 1_000);
    this.#accepted = { incarnation, sinceUs, extraMs, askedAt, readAt, ageMs };
    if (!isSame) this.#longestWantedMs = 0;
    this.hasLeftQuarantine = false;
  }

  /** When another incarnation was last heard here, by the node's clock; 0 if never. One that began earlier may lack its grants (G6). */
  notBeforeUs(nowUs: number, at: Instant): number {
    return Math.max(0, Math.ceil(nowUs - (at - this.#otherHeardAt) * 1_000));
  }

  /** The earliest start of the incarnation by this client's clock; 0 unless the node's clock jumped ahead (G8). */
  youngSinceUs({ incarnation, sinceUs }: Marker, nowUs: number, at: Instant, driftFactor: number): number {
    const known = this.#accepted;
    if (this.hasLeftQuarantine || known?.incarnation !== incarnation || known.sinceUs !== sinceUs) return 0;
    // Counted from the request, since the reply may have been read late.
    const ageMs = known.ageMs + (at - known.askedAt);
    const jumpMs = (nowUs - sinceUs) / 1_000 - ageMs;
    return jumpMs > JUMP_MS_MIN + driftFactor * ageMs ? Math.floor(nowUs - ageMs * 1_000) : 0;
  }

  /**
   * The length of the quarantine: the largest `wantedMs` so far, or the current `provisionalMs` if that is longer (N2). It is frozen once
   * the quarantine has ended, which a wrong clock can feign.
   */
  quarantineMs(wantedMs: number, provisionalMs: number): number {
    if (this.hasLeftQuarantine) return this.#quarantineMs;
    this.#longestWantedMs = Math.max(this.#longestWantedMs, wantedMs);
    this.#quarantineMs = Math.max(this.#longestWantedMs, provisionalMs);
    return this.#quarantineMs;
  }

  oldEnoughAt(ageMs: number): Instant {
    return this.#accepted === undefined ? Infinity : this.#accepted.readAt + ageMs - this.#accepted.ageMs;
  }

  /**
   * Whether requests that an earlier incarnation granted have had time to reach the other nodes. Each has then recorded their ttls, or
   * will refuse them as late (G3, N8).
   */
  isSettled(at: Instant, clockWindowMs: number): boolean {
    return this.#accepted !== undefined && at >= this.#accepted.readAt + 2 * clockWindowMs;
  }

  /** Remembers a marker's ttl beyond its incarnation, since no other node may have noted it (N3). */
  note({ incarnation }: Marker, ttlMs: number, at: Instant): void {
    if (this.#noted !== undefined && this.#noted.incarnation !== incarnation) {
      this.#notedBefore = covering(this.#notedBefore, this.#noted, at);
      this.#noted = undefined;
    }
    this.#noted = covering(this.#noted, { incarnation, ttlMs, until: at + ttlMs }, at);
  }

  /** The longest ttl of earlier incarnations that may still be outstanding (G3). */
  formerTtlMs(at: Instant): number {
    return this.#notedBefore !== undefined && at < this.#notedBefore.until ? this.#notedBefore.ttlMs : 0;
  }
}

function covering(old: Noted | undefined, next: Noted, at: Instant): Noted {
  if (old === undefined || at >= old.until) return next;
  return { ...next, ttlMs: Math.max(old.ttlMs, next.ttlMs), until: Math.max(old.until, next.until) };
}
