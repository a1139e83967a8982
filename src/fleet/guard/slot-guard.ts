/**
 * Decides which replies in one hash slot count as votes (D4). The slot's primary has the clock, the readings and the checks that follow a
 * grant (node-guard.ts). The slot has only its marker, which comes with the reply, so a new guard needs no round trip of its own.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { unslewed } from "../../clock/validity.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import {
  type AdmitReply,
  type AdmitRequest,
  isTurnDue,
  NEUTRAL_ADMISSION,
} from "../../node/format/admission.ts";
import type { OwnKeys } from "../../node/key-names.ts";
import type { ExtendRequest, Faulted, Marker, ReleaseRequest, Request, Vote } from "../../node/lock-node.ts";
import { firstFloorOf, isSealed, parseMarker } from "../../node/marker-text.ts";
import type { Answer } from "../../node/wire/batch.ts";
import { decodeVotes } from "../../node/wire/replies.ts";
import * as codec from "../../node/wire/script-codec.ts";
import type { Wire } from "../../node/wire/wire.ts";
import { type Confirmation, mandateEnd } from "../../redis/mandate/authority.ts";
import * as rules from "./admission-rules.ts";
import { IncarnationWatch } from "./incarnation-watch.ts";
import { type MovingSlot, runKeyByKey } from "./key-by-key.ts";
import type { NodeGuard, NodeTerms, VoteCall } from "./node-guard.ts";
import { incarnationOf, type MarkerReading, type ServerInfo } from "./node-status.ts";
import { recordedTtlMs } from "./recorded-ttls.ts";
import {
  continuesLease,
  IN_QUARANTINE,
  passedIncarnationCheck,
  type Requests,
  UNCONFIRMED,
  withEach,
  withoutLocks,
  withReply,
} from "./votes.ts";

/** A cluster's primary. Trusted to change `session` with the socket or the server, and to ask on that session. */
export interface SlotServer extends MovingSlot {
  readonly keyPrefix: string;
  readonly guard: NodeGuard;
  readonly session: number;
  readonly nodeTime: NodeTerms["nodeTime"];
  /** Stored in new markers. */
  readonly options: string;
  /** Whether its calls list their records (N11). */
  readonly listsRecords: boolean;
  /** Its mandate for the slot, by the last polls; and by new ones if those give none (D1). */
  mandateFor(slot: number): Confirmation;
  confirm(slot: number): Promise<Confirmation>;
  confirmAdmission(slot: number, incarnation: string): Promise<Confirmation>;
  readMarker(key: string): Promise<MarkerReading>;
  admit(call: Wire): Promise<AdmitReply | Faulted>;
}

/** A marker that needs no admission, and what follows from it. */
export interface KnownSlot {
  readonly runId: string;
  readonly marker: Marker;
  readonly readAt: Instant;
  readonly quarantineMs: number;
  /** As for a node: see node-status.ts. */
  readonly votesFrom: Instant;
  readonly extendsFrom: Instant;
  /** It may vote, but ADMIT has something to correct in it. */
  readonly isDue: boolean;
}

type Period = Pick<KnownSlot, "marker" | "quarantineMs" | "votesFrom" | "extendsFrom">;

type Reading = Pick<MarkerReading, "marker" | "nodeUs" | "askedAt" | "answeredAt">;

export class SlotGuard {
  readonly slot: number;
  readonly keys: OwnKeys;
  readonly watch: IncarnationWatch = new IncarnationWatch();
  /** How many votes wait for a mandate. */
  waitingVotes = 0;
  readonly #terms: SafetyTerms;
  readonly #clock: Clock;
  #known: KnownSlot | undefined;
  /** Counts requests, and the last one whose reply was judged. A reply may be read after a later one, and must not undo it. */
  #turns = 0;
  #judgedTurn = 0;
  #head:
    | Readonly<{ marker: Marker; server: ServerInfo | undefined; quarantineMs: number; wire: Wire }>
    | undefined;
  #callKeys: codec.CallKeys | undefined;

  constructor(slot: number, keys: OwnKeys, terms: SafetyTerms, clock: Clock) {
    terms.configuration?.assertTerms(terms);
    this.slot = slot;
    this.keys = keys;
    this.#terms = terms;
    this.#clock = clock;
    this.watch.needsMandate = terms.restartGuard !== "trust";
  }

  /** Undefined if the primary's last reading shows that the incarnation has ended (G1, G2). */
  knownAt({ guard }: SlotServer): KnownSlot | undefined {
    const known = this.#known;
    const { server } = guard;
    if (known === undefined || server?.runId !== known.runId) return undefined;
    return this.#terms.allowEviction || server.evictedKeys <= known.marker.evictedKeys ? known : undefined;
  }

  firstFloorAt(primary: SlotServer): number | undefined {
    const known = this.knownAt(primary);
    return known && firstFloorOf(known.marker, this.#terms.leadMs);
  }

  forget(): void {
    this.#known = undefined;
  }

  /** Call before a request whose reply shows the marker. The result judges that marker, and returns what is known by it. */
  expectMarker(primary: SlotServer): (shown: Omit<Reading, "answeredAt">) => KnownSlot | undefined {
    const turn = ++this.#turns;
    const { session } = primary;
    return (shown) => {
      // The coarse clock misses a suspend, and an early date would bring the end of the quarantine forward (K6, E4).
      const reading = { ...shown, answeredAt: this.#clock.now() };
      const server = session === primary.session ? fitServerOf(primary) : undefined;
      if (turn < this.#judgedTurn) {
        const known = this.#known;
        return server && known?.marker.incarnation === reading.marker?.incarnation ? known : undefined;
      }
      this.#judgedTurn = turn;
      return (this.#known = server && this.#judge(primary, server, reading));
    };
  }

  /** Reads the marker, and admits the slot if that is due. Resolves to whether it did, or to the fault. */
  async examine(primary: SlotServer): Promise<boolean | Faulted> {
    const [{ session, guard }, judge] = [primary, this.expectMarker(primary)];
    const reading = await primary.readMarker(this.keys.marker);
    const { marker, askedAt } = reading;
    // The marker may be newer than the primary's INFO, and an ADMIT by that INFO would fail or undo it.
    if (marker !== undefined && isNewerThan(marker, guard.server)) await guard.host.reread(askedAt);
    if (judge(reading)?.isDue === false || this.#terms.access !== "writer") return false;
    const server = fitServerOf(primary);
    if (server === undefined) return CHANGED;
    // The quarantine may begin only once the cluster names this primary, or the former one could grant locks that outlast it (D1).
    if (this.watch.needsMandate && !rules.namesIncarnationOf(server, marker)) {
      const reply = await primary.confirmAdmission(this.slot, incarnationOf(server));
      if ("fault" in reply) return { ...CHANGED, detail: `no mandate: ${reply.fault}` };
    }
    return session === primary.session
      ? this.admit(primary, server, marker, this.#firstHand(reading))
      : CHANGED;
  }

  /** Runs ADMIT. `old`: the marker that the slot had just now. A primary's one clock agrees with itself, so no time is compared. */
  async admit(
    primary: SlotServer,
    server: ServerInfo,
    old: Marker | undefined,
    more: Partial<AdmitRequest>,
  ): Promise<true | Faulted> {
    const { allowEviction, leadMs, configuration } = this.#terms;
    const incarnation = incarnationOf(server);
    const request = { ...NEUTRAL_ADMISSION, ...more, incarnation, allowEviction, options: primary.options };
    const facts = rules.reportedFacts(server, old, primary.guard.skipsInfo);
    const wire = codec.admissionWire(request, { clockWindowMs: 0, leadMs, configuration }, facts);
    const [judge, askedAt] = [this.expectMarker(primary), this.#clock.now()];
    const reply = await primary.admit(codec.admitCall(this.keys.marker, wire));
    if (reply.kind !== "admitted") return reply.kind === "faulted" ? reply : { ...CHANGED, sent: true };
    judge({ marker: reply.marker, nodeUs: reply.nowUs, askedAt });
    return true;
  }

  vote(primary: SlotServer, requests: Requests, answer: Answer): VoteCall {
    const { guard } = primary;
    // The home slot's quarantine holds for all, also for those whose marker a jump of the clock has aged unseen (G7, G8).
    const head = guard.mayVote() ? this.#headFor(primary, this.knownAt(primary)) : guard.unadmittedHead;
    return this.#call(primary, requests, head, isOver, answer);
  }

  /** As for a node (E4). */
  extendInQuarantine(
    primary: SlotServer,
    request: Request,
    refusal: Vote,
    reply: (vote: Vote) => void,
  ): VoteCall | undefined {
    const known = this.knownAt(primary);
    if (known === undefined || !continuesLease(request)) return undefined;
    const counts = (slot: KnownSlot) => outlastsMandates(request, slot);
    if (!counts(known)) return undefined;
    const counted = (vote: Vote): Vote => {
      if (vote.kind === "granted") return { ...vote, quarantine: refusal };
      return vote.kind === "refused" ? withReply(refusal, vote, known.marker) : vote;
    };
    const [requests, head] = [[primary.guard.encode(request)], primary.guard.headFor(known.marker, 0)];
    return this.#call(primary, requests, head, counts, ([vote = refusal]) => reply(withEach(vote, counted)));
  }

  /** For a slot that is being moved, and has refused the request with `refusal`. Resolves to that, unless the request succeeds (D6). */
  async keyByKey(
    primary: SlotServer,
    request: ExtendRequest | ReleaseRequest,
    refusal: Faulted,
  ): Promise<Vote> {
    const { guard, nodeTime, keyPrefix } = primary;
    const [known, askedAt] = [this.knownAt(primary), this.#clock.coarseNow()];
    const isSameTerm =
      guard.status.kind === "admitted" && known?.marker.replicationId === guard.server?.replicationId;
    // Deleting a seal ends no incarnation whose marker has yet to be sealed.
    const mayExtend = isSameTerm && known !== undefined && isSealed(known.marker);
    if (request.op === "extend" && !(mayExtend && outlastsMandates(request, known))) return refusal;
    const check = this.#checksOf(primary, [guard.encode(request)], true);
    const times = { lingerMs: guard.lingerMs, fenceTtlMs: this.#terms.fenceTtlMs };
    const prefixed = codec.withKeyPrefix(request, keyPrefix) as typeof request;
    if (!(await runKeyByKey(prefixed, times, primary, this.slot).catch(() => false))) return refusal;
    const at = this.#clock.coarseNow();
    const granted = { kind: "granted", nowUs: nodeTime.estimateUs(at), tookMs: at - askedAt } as const;
    if (request.op === "release") return granted;
    // No script has seen the marker, so the vote vouches for nothing (E6).
    return new Promise((resolve) =>
      check([{ ...granted, quarantine: refusal }], known?.marker, ([vote = refusal]) => resolve(vote)),
    );
  }

  /** Call before a request is sent. The result answers with its votes, less the grants that the primary's checks or its mandate deny. */
  #checksOf(
    primary: SlotServer,
    requests: Requests,
    skippedInfo: boolean,
  ): (votes: readonly Vote[], marker: Marker | undefined, answer: Answer) => void {
    const { session } = primary;
    const askedAt = this.#clock.coarseNow();
    const check = primary.guard.checksOfSlot(requests, skippedInfo);
    return (votes, marker, answer) =>
      check(votes, marker, (checked) => {
        if (!this.watch.needsMandate || !requests.some(codec.acquiresOrExtends)) return answer(checked);
        // A new lock needs a mandate until its reply, and an extension until its request (P1).
        const neededAt = requests.some(codec.acquires) ? this.#clock.now() : askedAt;
        const covers = (reply: Confirmation) => session === primary.session && this.#covers(reply, neededAt);
        if (covers(primary.mandateFor(this.slot))) return answer(checked);
        this.waitingVotes++;
        void primary.confirm(this.slot).then((reply) => {
          this.waitingVotes--;
          const detail = `granted, but without a mandate: ${"fault" in reply ? reply.fault : "the primary has changed"}`;
          answer(covers(reply) ? checked : withoutLocks(requests, checked, { ...UNCONFIRMED, detail }));
        });
      });
  }

  #covers(reply: Confirmation, instant: Instant): boolean {
    if ("fault" in reply || reply.askedAt === undefined) return false;
    this.watch.confirmed(reply.askedAt, true);
    return instant <= mandateEnd(reply.askedAt, this.#terms.driftFactor);
  }

  /** `counts`: whether a grant counts under the marker that it came with. */
  #call(
    primary: SlotServer,
    requests: Requests,
    head: Wire,
    counts: (known: KnownSlot, nowUs: number, at: Instant) => boolean,
    answer: Answer,
  ): VoteCall {
    const { guard, nodeTime } = primary;
    const { skipsInfo } = guard;
    const sent = this.knownAt(primary);
    const askedAt = this.#clock.coarseNow();
    const provenUntilUs = skipsInfo ? Number.MAX_SAFE_INTEGER : 0;
    const keys = primary.listsRecords
      ? (this.#callKeys ??= codec.callKeysOf(this.keys, true))
      : codec.callKeysOf(this.keys);
    const wire = codec.voteCall(requests, head, nodeTime.estimateUs(askedAt), provenUntilUs, keys);
    const judge = requests.some(codec.acquiresOrExtends) ? this.expectMarker(primary) : undefined;
    const check = this.#checksOf(primary, requests, skipsInfo);
    const decode: VoteCall["decode"] = (reply, onVotes) => {
      const at = this.#clock.coarseNow();
      const found = decodeVotes(reply, requests, at - askedAt);
      if (found === undefined) return false;
      const { nowUs, votes } = found;
      guard.noteReply(askedAt, at, false);
      nodeTime.observe(guard.index, nowUs, askedAt, at);
      onVotes?.(votes);
      // The script returns the marker unless it is the one that the call had.
      const isAsSent = found.marker === undefined && passedIncarnationCheck(requests, votes);
      const marker = isAsSent ? sent?.marker : parseMarker(found.marker);
      const known = judge?.({ marker, nodeUs: nowUs, askedAt });
      const isCounted = known !== undefined && counts(known, nowUs, at);
      check(votes, marker, (checked) => {
        // The primary's checks may have taken a new reading.
        const isSame = isCounted && this.knownAt(primary)?.marker.incarnation === known.marker.incarnation;
        const fault = known === undefined || isCounted ? UNCONFIRMED : IN_QUARANTINE;
        answer(isSame ? checked : withoutLocks(requests, checked, fault));
      });
      return true;
    };
    return { wire, requests, answer, decode };
  }

  /** The rules of admission.ts for a lone node, less G7, which is the home slot's. */
  #judge({ guard, options }: SlotServer, server: ServerInfo, reading: Reading): KnownSlot | undefined {
    const { marker, nodeUs, askedAt, answeredAt } = reading;
    const { runId, replicationId, evictedKeys } = server;
    this.watch.noteReading({ runId, marker: undefined, askedAt });
    const terms = { allowEviction: this.#terms.allowEviction, staleAfterMs: 0 };
    const verdict = rules.verdictOn(
      { runId, replicationId, evictedKeys, marker, nodeUs },
      this.#firstHand(reading),
      terms,
    );
    if (marker === undefined || verdict === "new") return undefined;
    // A script that skips INFO would vote under the marker of an earlier term of this process (G19).
    if (guard.skipsInfo && marker.replicationId !== replicationId) return undefined;
    const recordedMs = marker.options === options ? 0 : recordedTtlMs({ marker }, marker);
    const period = this.#accept(marker, reading, recordedMs, guard.mandate.extraQuarantineMs(marker));
    this.watch.hasLeftQuarantine ||= isOver(period, nodeUs, answeredAt);
    const { quarantineMs, votesFrom, extendsFrom } = period;
    const isDue = verdict === "doubtful" || !isSealed(marker) || this.#needsRenewal(marker, server, nodeUs);
    return { runId, marker, readAt: answeredAt, quarantineMs, votesFrom, extendsFrom, isDue };
  }

  /** `recordedMs`: the ttl of the client that wrote the marker (G15). */
  #accept(
    marker: Marker,
    { nodeUs, askedAt, answeredAt }: Reading,
    recordedMs: number,
    extraMs: number,
  ): Period {
    const { watch } = this;
    const terms = this.#terms;
    watch.accept(marker, nodeUs, askedAt, answeredAt, extraMs);
    watch.note(marker, rules.outstandingTtlMs(marker, nodeUs), answeredAt);
    const wantedMs = rules.quarantineOf(marker.forgotTtlMs ?? watch.formerTtlMs(answeredAt), terms);
    const provisionalMs = rules.recordedQuarantineMs(false, recordedMs, terms);
    const ownMs = watch.quarantineMs(wantedMs, provisionalMs);
    return { marker, ...rules.periodOf(watch, marker, ownMs, extraMs, 1, terms) };
  }

  /** Only a longer ttl than this client's own lengthens its quarantines, so only that is worth a turn (N3). A stored marker may lack the history (G1). */
  #needsRenewal(marker: Marker, server: ServerInfo, nowUs: number): boolean {
    if (Math.max(marker.ttlMs, marker.earlierTtlMs) > this.#terms.horizonMs && isTurnDue(marker, nowUs))
      return true;
    return marker.history === "" && this.watch.needsMandate && (server.marker?.history ?? "") !== "";
  }

  #firstHand({ marker, nodeUs, askedAt, answeredAt }: Reading): rules.FirstHand {
    return {
      notBeforeUs: this.watch.notBeforeUs(nodeUs, askedAt),
      youngSinceUs: marker ? this.watch.youngSinceUs(marker, nodeUs, answeredAt, unslewed(this.#terms)) : 0,
    };
  }

  #headFor({ guard }: SlotServer, known: KnownSlot | undefined): Wire {
    if (known === undefined) return guard.anySlotHead;
    const [{ marker, quarantineMs }, { server }, last] = [known, guard, this.#head];
    if (last?.marker === marker && last.server === server && last.quarantineMs === quarantineMs)
      return last.wire;
    this.#head = { marker, server, quarantineMs, wire: guard.headFor(marker, quarantineMs) };
    return this.#head.wire;
  }
}

/** Whether the quarantine has ended by the node's clock and by the client's (N2). */
function isOver({ marker, quarantineMs, votesFrom }: Period, nowUs: number, at: Instant): boolean {
  return votesFrom === -Infinity || (at >= votesFrom && nowUs >= marker.sinceUs + quarantineMs * 1_000);
}

/** Whether the lease is valid until every mandate for another primary has ended (E4). */
function outlastsMandates({ validUntil }: Pick<ExtendRequest, "validUntil">, known?: KnownSlot): boolean {
  return (validUntil ?? -Infinity) >= (known?.extendsFrom ?? Infinity);
}

const CHANGED: Faulted = {
  kind: "faulted",
  reason: "not-admitted",
  detail: "not admitted: the server was restarted, promoted or replaced while it was asked",
  sent: false,
};

/** The last reading of the present session, if nothing in it speaks against the server (G2). */
export function fitServerOf({ guard: { status } }: Pick<SlotServer, "guard">): ServerInfo | undefined {
  return status.kind === "admitted" || status.kind === "unadmitted" ? status.server : undefined;
}

function isNewerThan(marker: Marker, server: ServerInfo | undefined): boolean {
  if (server === undefined || !marker.incarnation.startsWith(server.runId)) return false;
  return marker.replicationId !== server.replicationId || marker.evictedKeys !== server.evictedKeys;
}
