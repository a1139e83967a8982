/**
 * The restart guard (G1–G4, G6–G8): which servers may vote, and from when. A new incarnation gets a marker with its start time, and
 * stays in quarantine until every lock that it may have forgotten has expired. The script checks the marker again with every vote.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import type { Clock } from "../../clock/clock.ts";
import type { NodeTime } from "../../clock/node-time.ts";
import { unslewed } from "../../clock/validity.ts";
import type { Confirmation } from "../../redis/mandate/authority.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import type { Faulted, Marker, QuarantineCause } from "../../node/lock-node.ts";
import { type AdmitReply, type AdmitRequest, isTurnDue } from "../../node/format/admission.ts";
import * as rules from "./admission-rules.ts";
import { watchesEvictions } from "./grant-check.ts";
import type { NodeGuard } from "./node-guard.ts";
import { incarnationOf, type ServerInfo } from "./node-status.ts";
import { isLeaseNoted, recordedTtlMs } from "./recorded-ttls.ts";
import { objection } from "./server-info.ts";

/** Events and texts. It can exclude or delay a server, but never admit one. */
export interface AdmissionListener {
  /** Stored in new markers, for the `mixed-options` event. */
  readonly options: string;
  objection(node: NodeGuard, server: ServerInfo): { readonly detail: string } | undefined;
  clockRead(node: NodeGuard): void;
  admitted(node: NodeGuard, marker: Marker): void;
  settled(): void;
  duplicate(node: NodeGuard, first: NodeGuard, runId: string): string;
  clockDisagrees(node: NodeGuard): void;
  refused(reply: Exclude<AdmitReply, { kind: "admitted" }> | Faulted, tauUs: number, tookMs: number): string;
}

export interface AdmissionContext {
  readonly nodes: readonly NodeGuard[];
  readonly terms: SafetyTerms;
  readonly quorum: number;
  readonly learnFloor: (floor: number) => void;
  readonly clock: Clock;
  readonly nodeTime: NodeTime;
}

/** An operator's declaration that no lock is outstanding (G4). */
export interface Init extends Pick<AdmitRequest, "resetsFloor" | "onlyFor"> {
  readonly replied?: (reply: AdmitReply | Faulted) => void;
}

const WAITING = "waits for its admission";

export class Admission {
  readonly #context: AdmissionContext;
  readonly #listener: AdmissionListener;
  /** Admitted nodes whose marker needs an update. */
  readonly #renewing = new Set<NodeGuard>();
  #isClosed = false;

  constructor(context: AdmissionContext, listener: AdmissionListener) {
    const { nodes, terms, quorum, nodeTime } = context;
    terms.configuration?.assertTerms(terms);
    if (terms.configuration)
      assert(nodeTime.watchesRateOf(nodes.length, quorum), "a slow clock would go unnoticed");
    assert(2 * quorum > nodes.length, "a quorum is no majority");
    nodes.forEach((node, index) => assert(node.index === index, "a node has the index of another"));
    this.#context = context;
    this.#listener = listener;
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Judges a fresh reading of a server. */
  judge(node: NodeGuard, server: ServerInfo): void {
    if (this.#isClosed) return;
    const { nodes, nodeTime } = this.#context;
    if (Number.isSafeInteger(server.nodeUs)) {
      nodeTime.observe(node.index, server.nodeUs, server.askedAt, server.answeredAt);
      this.#listener.clockRead(node);
    }
    // Two addresses of one server must not give it two votes, so it votes only where it was seen first (G2).
    const first = nodes.find(
      (other) => other !== node && other.database === node.database && isCandidate(other, server.runId),
    );
    if (first === undefined) node.watch.noteReading(server);
    const found = this.#listener.objection(node, server);
    if (found !== undefined) node.become({ kind: "excluded", server, ...found });
    else if (first === undefined) this.#judgeMarker(node, server);
    else
      node.become({ kind: "excluded", server, detail: this.#listener.duplicate(node, first, server.runId) });
    // Either of the two addresses may be the one that moved.
    first?.host.redial();
    this.considerAll();
  }

  /**
   * Ends quarantines, admits nodes and renews markers where that is due. Each needs a quorum of agreeing clocks, or a short jump of one
   * clock would end a quarantine for good (G3).
   */
  considerAll(): void {
    for (const node of this.#context.nodes) {
      const isOld = node.status.kind === "admitted" && node.quarantineLeftMs(this.#context.clock.now()) === 0;
      if (isOld && this.#clockAgrees(node)) node.watch.hasLeftQuarantine = true;
      if (node.status.kind === "unadmitted") void this.admit(node);
    }
    for (const node of this.#renewing) {
      if (node.status.kind === "admitted") void this.admit(node);
      if (node.status.kind !== "admitted" || this.#clockAgrees(node)) this.#renewing.delete(node);
    }
  }

  /**
   * Writes or updates the node's marker. Its quarantine counts from the time that the node writes there, so a quorum of clocks must agree
   * with that time (G3).
   */
  async admit(node: NodeGuard, init?: Init): Promise<void> {
    const { status } = node;
    if (status.kind !== "admitted" && status.kind !== "unadmitted") return;
    if (this.#isClosed || this.#context.terms.access === "reader") return;
    const mayBeAhead = this.#beginsOrDeclares(node, status.server, init);
    if (!this.#clockAgrees(node, mayBeAhead)) return this.#listener.clockDisagrees(node);
    if (node.isAdmitting) return;
    node.isAdmitting = true;
    try {
      const asked = init ? undefined : askForAdmission(node, status.server);
      if (!asked || this.#isConfirmed(node, status.server, await asked))
        await this.#writeMarker(node, status.server, init);
    } finally {
      node.isAdmitting = false;
      this.#listener.settled();
    }
  }

  /**
   * Whether this ADMIT starts or declares an incarnation, for which a clock that is ahead does no harm. Any other ADMIT may drop recorded
   * ttls as expired, which such a clock would do too early (N3).
   */
  #beginsOrDeclares(node: NodeGuard, server: ServerInfo, init: Init | undefined): boolean {
    return (
      init !== undefined ||
      rules.verdictOn(server, this.#firstHand(node, server), this.#context.terms) === "new"
    );
  }

  /** A cluster confirms the server before its quarantine may begin (D1). */
  #isConfirmed(node: NodeGuard, { runId }: ServerInfo, reply: Confirmation): boolean {
    const { status } = node;
    if ("fault" in reply && status.kind === "unadmitted" && status.server.runId === runId)
      node.become({ ...status, detail: `no mandate: ${reply.fault}` });
    return "epoch" in reply;
  }

  async #writeMarker(node: NodeGuard, before: ServerInfo, init: Init | undefined): Promise<void> {
    const { clock, nodeTime, terms } = this.#context;
    const { resetsFloor, onlyFor, replied } = init ?? { resetsFloor: false };
    const askedAt = clock.now();
    const tauUs = nodeTime.estimateUs(askedAt);
    const reply = await node.host.admit({
      incarnation: incarnationOf(before),
      tauUs,
      declared: init === undefined ? undefined : "init",
      onlyFor,
      ...this.#firstHand(node, before),
      staleAfterMs: terms.staleAfterMs,
      allowEviction: terms.allowEviction,
      resetsFloor,
      options: this.#listener.options,
      forgot: this.#forgot(node, before.marker),
    });
    replied?.(reply);
    // The connection may have ended, or reached another server, while the script ran.
    if (!isCandidate(node, before.runId)) return;
    if (reply.kind === "admitted") {
      const { nowUs: nodeUs, marker } = reply;
      await this.#acceptWritten(
        node,
        { ...before, askedAt, answeredAt: clock.now(), nodeUs, marker },
        marker,
      );
    } else if (node.status.kind === "unadmitted") {
      // Keeps a reading that came meanwhile. No immediate retry: behind a load balancer, every reply may come from another server.
      node.become({ ...node.status, detail: this.#listener.refused(reply, tauUs, clock.now() - askedAt) });
    }
  }

  async #acceptWritten(node: NodeGuard, server: ServerInfo, marker: Marker): Promise<void> {
    if (node.mandate.lacksRecord(marker) && !(await this.#recordMandate(node, server, marker))) return;
    // The reply may come from yet another incarnation (G6).
    node.watch.noteReading(server);
    if (marker.sinceUs < node.watch.notBeforeUs(server.nodeUs, server.askedAt)) void node.host.reread();
    else this.#accept(node, server, marker);
  }

  /** The quarantine counts from the first mandate, and begins anew if the Sentinels have named this server again (P5). */
  async #recordMandate(node: NodeGuard, server: ServerInfo, marker: Marker): Promise<boolean> {
    if (node.status.kind === "admitted") node.become({ kind: "unadmitted", server, detail: WAITING });
    node.watch.hasLeftQuarantine = false;
    const fault = await node.mandate.record(server, marker, node.host.writeMandate, () =>
      this.#confirmedTauUs(node),
    );
    if (!isCandidate(node, server.runId)) return false;
    if (fault !== undefined) node.become({ kind: "unadmitted", server, detail: `no mandate: ${fault}` });
    return fault === undefined;
  }

  #judgeMarker(node: NodeGuard, server: ServerInfo): void {
    const { status } = node;
    const { marker } = server;
    const verdict = rules.verdictOn(server, this.#firstHand(node, server), this.#context.terms);
    const isVoting = status.kind === "admitted" && status.marker.incarnation === marker?.incarnation;
    // A doubtful incarnation that already votes may continue: the script checks each vote.
    const mayVote = verdict === "known" || (verdict === "doubtful" && isVoting);
    if (marker !== undefined && mayVote && !node.mandate.lacksRecord(marker)) {
      this.#accept(node, server, marker);
      if (verdict === "doubtful") this.#renewing.add(node);
    } else {
      const detail = status.kind === "unadmitted" ? status.detail : WAITING;
      node.become({ kind: "unadmitted", detail, server });
    }
  }

  /** The only place where a node becomes `admitted`. */
  #accept(node: NodeGuard, server: ServerInfo, marker: Marker): void {
    const { terms, nodes } = this.#context;
    const { watch } = node;
    const { forgotTtlMs } = marker;
    const extraMs = node.mandate.extraQuarantineMs(marker);
    assert(objection(server, terms, nodes.length === 1) === undefined, "an unfit server votes");
    assert(node.mandate.hasRead(server.runId), "a server would vote although its replication is unknown");
    watch.accept(marker, server.nodeUs, server.askedAt, server.answeredAt, extraMs);
    watch.note(marker, rules.outstandingTtlMs(marker, server.nodeUs), server.answeredAt);
    this.#context.learnFloor(marker.floor);
    const wantedMs = rules.quarantineOf(forgotTtlMs ?? this.#notedTtlMs(node), terms);
    const isKnown = forgotTtlMs !== undefined || this.#hasReadQuorum(node);
    const provisionalMs = Math.max(
      rules.provisionalQuarantineMs(isKnown, nodes.length, terms),
      rules.recordedQuarantineMs(isKnown, this.#recordedTtlMs(node, server, marker), terms),
    );
    const ownMs = watch.quarantineMs(wantedMs, provisionalMs);
    const period = rules.periodOf(watch, marker, ownMs, extraMs, nodes.length, terms);
    const votesUntil = rules.votesUntil(server, marker, terms.staleAfterMs);
    const cause = causeOf(node, server, marker, terms);
    node.become({ kind: "admitted", server, marker, ...period, votesUntil, cause });
    this.#listener.admitted(node, marker);
    const hasUpdate = this.#forgot(node, marker) !== undefined || lacksHistory(marker, terms);
    if (hasUpdate || isTurnDue(marker, server.nodeUs)) this.#renewing.add(node);
  }

  #firstHand({ watch }: NodeGuard, { nodeUs, askedAt, answeredAt, marker }: ServerInfo): rules.FirstHand {
    return {
      notBeforeUs: watch.notBeforeUs(nodeUs, askedAt),
      youngSinceUs: marker
        ? watch.youngSinceUs(marker, nodeUs, answeredAt, unslewed(this.#context.terms))
        : 0,
    };
  }

  /** The longest forgotten ttl, stored once for later clients that reach fewer nodes (G3). */
  #forgot(node: NodeGuard, marker: Marker | undefined): AdmitRequest["forgot"] {
    const of = node.watch.incarnation;
    const isWanted = marker?.forgotTtlMs === undefined && this.#context.terms.restartGuard === "strict";
    if (!isWanted || of === undefined || !this.#hasReadQuorum(node)) return undefined;
    return { of, ttlMs: this.#notedTtlMs(node) };
  }

  /** Whether the markers of a quorum of other nodes were read. One of them has recorded the ttl of any lock that this node forgot (G3). */
  #hasReadQuorum(node: NodeGuard): boolean {
    const { nodes, terms, quorum, nodeTime, clock } = this.#context;
    if (nodeTime.known(clock.now()) < quorum) return false;
    // Nodes that lost their data together know nothing of each other's locks.
    const isRead = ({ status }: NodeGuard) =>
      status.kind === "admitted" && node.watch.isSettled(status.server.askedAt, terms.clockWindowMs);
    return nodes.filter((other) => other !== node && isRead(other) && remembers(other)).length >= quorum;
  }

  /**
   * The longest ttl that clients have recorded, for when most reachable nodes have lost their data. While at least half remember their
   * locks, it is only this client's `quarantineTtlMs`, so that a minority's restart waits only for the locks in use (G15).
   */
  #recordedTtlMs(node: NodeGuard, server: ServerInfo, marker: Marker): number {
    const others = this.#context.nodes.filter((each) => each !== node && each.status.kind !== "unreachable");
    if (2 * others.filter(remembers).length > others.length) return this.#context.terms.quarantineTtlMs;
    const servers = [server, ...others.flatMap(({ status }) => status.server ?? [])];
    return Math.max(...servers.map((each) => recordedTtlMs(each, marker)));
  }

  /** The longest ttl noted by the other nodes, or by this node's earlier incarnations (G3). */
  #notedTtlMs(node: NodeGuard): number {
    const { nodes, quorum, nodeTime, clock } = this.#context;
    const now = clock.now();
    const noted = nodes.map((other) => {
      const marker = other.server?.marker;
      const nowUs = nodeTime.nodeUs(other.index, now);
      if (other === node || marker === undefined || nowUs === undefined) return 0;
      // A clock that is ahead makes a noted ttl look expired.
      const isWrong = nodeTime.known(now) >= quorum && !this.#clockAgrees(other);
      return rules.outstandingTtlMs(marker, isWrong ? -Infinity : nowUs);
    });
    return Math.max(...noted, node.watch.formerTtlMs(now));
  }

  /** The estimated node time if a quorum of clocks confirms it. Otherwise 0, with which a node returns a recorded time but writes none (G3). */
  #confirmedTauUs(node: NodeGuard): number {
    const { nodeTime, clock } = this.#context;
    return this.#clockAgrees(node) ? nodeTime.estimateUs(clock.now()) : 0;
  }

  #clockAgrees({ index }: NodeGuard, mayBeAhead?: boolean): boolean {
    const { terms, quorum, nodeTime, clock } = this.#context;
    const { clockWindowMs } = terms;
    return (
      clockWindowMs === 0 || nodeTime.confirming(index, clockWindowMs, clock.now(), mayBeAhead) >= quorum
    );
  }
}

/** Asks a cluster to confirm the server, unless the marker has its ids: it was confirmed then, and has been a primary ever since (D1). */
function askForAdmission({ mandate }: NodeGuard, server: ServerInfo): Promise<Confirmation> | undefined {
  return rules.namesIncarnationOf(server, server.marker)
    ? undefined
    : mandate.confirmAdmission(incarnationOf(server));
}

/** Whether the node's marker accounts for every lock that it has granted (G3). */
function remembers({ status, watch }: NodeGuard): boolean {
  return status.kind === "admitted" && (watch.hasLeftQuarantine || status.marker.forgotTtlMs !== undefined);
}

/** Why the node is in quarantine. Only messages depend on it. */
function causeOf(
  { mandate, watch }: NodeGuard,
  server: ServerInfo,
  marker: Marker,
  terms: SafetyTerms,
): QuarantineCause {
  const wasUsed = mandate.hasPredecessor || watch.hasPredecessor || marker.turnUs + marker.ttlMs > 0;
  // A restart resets the count, and a replica evicts nothing.
  if (wasUsed && marker.evictedKeys > 0 && watchesEvictions(server, terms)) return "eviction";
  if (server.wasReplica === true) return "failover";
  return wasUsed || isLeaseNoted(server, server.nodeUs) ? "data-loss" : "new";
}

/** Whether this server votes, or waits for its admission, at the node's address. */
function isCandidate({ status }: NodeGuard, runId: string): boolean {
  return (status.kind === "admitted" || status.kind === "unadmitted") && status.server.runId === runId;
}

/** A cluster's stored marker may lack the history, and the next backup would then look like a data loss (G1). */
function lacksHistory({ history }: Marker, { serverMode, restartGuard }: SafetyTerms): boolean {
  return history === "" && serverMode === "cluster" && restartGuard !== "trust";
}
