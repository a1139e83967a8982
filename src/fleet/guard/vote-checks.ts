/**
 * The checks that a script can't make itself. A grant of one call counts only if, in this order:
 * 1. a recent INFO shows that the server is still fit to vote (G14);
 * 2. where the script can't see a promotion or an eviction, an INFO after the grant shows none (G19);
 * 3. a server that can be replaced has a mandate, which is a recent confirmation that it is still the primary (P1);
 * 4. as many replicas as `waitReplicas` demands have the lock (G10).
 *
 * A lone primary in steady use needs none of them, and its votes pass at once.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import type { Instant } from "../../clock/clock.ts";
import type { Faulted, Vote } from "../../node/lock-node.ts";
import type { Answer } from "../../node/wire/batch.ts";
import * as codec from "../../node/wire/script-codec.ts";
import { changesBetween, type Checks, checksFor, needsCheck } from "./grant-check.ts";
import type { NodeGuard } from "./node-guard.ts";
import type { NodeStatus, ServerInfo } from "./node-status.ts";
import { REPLICA_LEFT } from "./replica-wait.ts";
import { readContinuity } from "./server-info.ts";
import { type Requests, UNCONFIRMED, withEach, withoutGrant, withoutLocks } from "./votes.ts";

/** How long an INFO counts as recent. A little more than the time between check-ups, so that a locker in use doesn't wait for one (G14). */
export const READING_MS = 6_000;

const EVICTED: Faulted = { ...UNCONFIRMED, detail: "it has evicted keys, which may have included this lock" };

/** Make it when the call is sent: the connection and the server may change before the reply is judged. */
export class VoteChecks {
  readonly session: number;
  readonly askedAt: Instant;
  readonly skippedInfo: boolean;
  /** The last INFO was too old, so the grants wait for a new one (G14). */
  readonly awaitsReading: boolean;
  status: NodeStatus;
  /** The server, if its votes count only under a mandate. */
  mandated: ServerInfo | undefined;
  readonly #guard: NodeGuard;
  readonly #requests: Requests;
  readonly #incarnation: string | undefined;
  readonly #isAllowed: (() => boolean) | undefined;

  /** `isAllowed`: whether the server may still cast the votes after a new INFO. Absent if the call can grant no lock. */
  constructor(guard: NodeGuard, requests: Requests, skippedInfo: boolean, isAllowed?: () => boolean) {
    const { status } = guard;
    this.session = guard.transport.session;
    this.askedAt = guard.clock.coarseNow();
    this.skippedInfo = skippedInfo;
    this.status = status;
    this.#guard = guard;
    this.#requests = requests;
    this.#incarnation = isAllowed && status.kind === "admitted" ? status.marker.incarnation : undefined;
    this.#isAllowed = isAllowed;
    this.awaitsReading =
      this.#incarnation !== undefined &&
      guard.isReadingOldAt(this.askedAt) &&
      requests.some(codec.acquiresOrExtends);
    if (this.awaitsReading) void guard.host.reread(this.askedAt - READING_MS);
  }

  /** Answers with the votes, less the grants that fail a check. */
  apply(votes: readonly Vote[], answer: Answer): void {
    if (this.awaitsReading) void this.#afterReading(votes, answer);
    else this.#afterInfo(votes, answer);
  }

  /** Holds the votes back until a new INFO has come, since the script sees no new eviction policy or replica (G14). */
  async #afterReading(votes: readonly Vote[], answer: Answer): Promise<void> {
    const [guard, { askedAt }] = [this.#guard, this];
    if (guard.isReadingOldAt(askedAt)) await guard.host.reread(askedAt - READING_MS);
    // With too many readings in flight, that one may have been from before a pause of this process.
    if (guard.isReadingOldAt(askedAt)) await guard.host.reread(askedAt - READING_MS);
    if (!this.#isConfirmedByReading()) return answer(withoutLocks(this.#requests, votes, UNCONFIRMED));
    // Only now is it certain that the known incarnation replied. Had a successor's refusal been recorded as its reply, the two would seem
    // to overlap, and this client would quarantine a successor that others have long been using (G6).
    guard.watch.heard(askedAt, guard.clock.coarseNow());
    if (guard.needsMandate) this.mandated ??= guard.server;
    this.#afterInfo(votes, answer);
  }

  #isConfirmedByReading(): boolean {
    const { status, transport } = this.#guard;
    if (this.session !== transport.session || this.#guard.isReadingOldAt(this.askedAt)) return false;
    const isSame = status.kind === "admitted" && status.marker.incarnation === this.#incarnation;
    return isSame && this.#isAllowed?.() === true;
  }

  #afterInfo(votes: readonly Vote[], answer: Answer): void {
    // By the last reading, which may have come after the request (G14).
    const { server, terms } = this.#guard;
    const checks = server && checksFor(server, this.skippedInfo, terms);
    if (checks === undefined || !hasVoteToCheck(this.#requests, votes, checks))
      this.#afterConfirmation(votes, answer);
    else void this.#checked(votes, checks).then((checked) => this.#afterConfirmation(checked, answer));
  }

  /** The votes, without those that an INFO after them contradicts (G19). */
  async #checked(votes: readonly Vote[], checks: Checks): Promise<readonly Vote[]> {
    const [guard, { session, status }] = [this.#guard, this];
    const without = (failed: Checks, fault: Faulted) => withoutChecked(this.#requests, votes, failed, fault);
    if (status.kind !== "admitted") return without(checks, UNCONFIRMED);
    const admitted = { ...status.server, evictedKeys: status.marker.evictedKeys };
    const now = await readContinuity(guard.transport).catch((error: unknown) => guard.host.faultOf(error));
    if ("kind" in now) return without(checks, { ...now, sent: true });
    if (session !== guard.transport.session) return without(checks, UNCONFIRMED);
    const changes = changesBetween(admitted, now, checks);
    if (!changes.ids && !changes.evictions) return votes;
    // The call then finds the quarantine, and waits for its end.
    guard.outdateReading();
    await guard.host.reread();
    return without(changes, now.evictedKeys > admitted.evictedKeys ? EVICTED : UNCONFIRMED);
  }

  #afterConfirmation(votes: readonly Vote[], answer: Answer): void {
    const isFinal = this.mandated === undefined && this.#guard.terms.waitReplicas === 0;
    if (isFinal || !this.#requests.some(codec.acquiresOrExtends)) answer(votes);
    else void this.#confirmed(votes).then(answer);
  }

  /** The votes, without the grants that lack a mandate (P1) or the replicas (G10). */
  async #confirmed(votes: readonly Vote[]): Promise<readonly Vote[]> {
    const neededAt = this.#requests.some(codec.acquires) ? this.#guard.clock.now() : this.askedAt;
    const [fault, replicated] = await Promise.all([
      this.mandated && this.#mandateFault(this.mandated.runId, neededAt),
      this.#guard.terms.waitReplicas > 0 ? this.#replicated(votes) : votes,
    ]);
    return fault === undefined ? replicated : withoutLocks(this.#requests, replicated, fault);
  }

  /**
   * A replaced primary goes on granting locks. So a new lock counts only if a mandate lasts until its reply, and an extension if one lasts
   * until its request, from which its validity counts. A mandate that is obtained later also does (P1).
   */
  async #mandateFault(runId: string, neededAt: Instant): Promise<Faulted | undefined> {
    const { mandate, host } = this.#guard;
    const isCovered = () => mandate.covers(runId, this.session, neededAt);
    if (!isCovered()) await host.renewMandate(neededAt);
    // That renewal may have been in flight since before a pause of this process, and be too old already.
    if (!isCovered() && mandate.fault === undefined) await host.renewMandate(neededAt);
    if (isCovered()) return undefined;
    const detail = `granted, but without a mandate: ${mandate.fault ?? "the primary has changed"}`;
    return { kind: "faulted", reason: "not-admitted", detail, sent: true };
  }

  async #replicated(votes: readonly Vote[]): Promise<readonly Vote[]> {
    const fault = await this.#guard.replicaFault(this.session, this.#requests.some(codec.acquires));
    // A replica that left may have been promoted, which stops new locks. It may also just be restarting, so extensions still count (G10).
    const affected = this.#requests.map(fault === REPLICA_LEFT ? codec.acquires : codec.acquiresOrExtends);
    return votes.map((vote, index) => (fault && affected[index] ? withoutGrant(vote, fault) : vote));
  }
}

function hasVoteToCheck(requests: Requests, votes: readonly Vote[], checks: Checks): boolean {
  return requests.some((request, index) => {
    const vote = codec.acquiresOrExtends(request) ? votes[index] : undefined;
    const all = vote === undefined ? [] : [vote, ...(vote.each ?? [])];
    return all.some((one) => needsCheck(one, codec.acquires(request), checks));
  });
}

/** Replaces each vote that depends on one of the `failed` checks with `fault`. */
function withoutChecked(
  requests: Requests,
  votes: readonly Vote[],
  failed: Checks,
  fault: Faulted,
): readonly Vote[] {
  return votes.map((vote, index) => {
    const request = requests[index];
    if (request === undefined || !codec.acquiresOrExtends(request)) return vote;
    return withEach(vote, (one) => (needsCheck(one, codec.acquires(request), failed) ? fault : one));
  });
}
