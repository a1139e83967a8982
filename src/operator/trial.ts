/**
 * Proves what a `DryLocker` says by taking a test lock on each node that votes. A node that awaits its admission or is in quarantine is
 * only checked for what a lock will need. A trial writes its own key, a fence that expires within 2 s, and the ttl that every grant
 * records in the marker (N3).
 */
import { monotonicMs } from "../clock/machine-time.ts";
import { validityMs } from "../clock/validity.ts";
import type { NodeReport } from "../errors.ts";
import { machine } from "../locker/environment.ts";
import { TEST_LOCK_OWNER } from "../node/client-name.ts";
import { NEUTRAL_ADMISSION } from "../node/format/admission.ts";
import { fenceKey } from "../node/key-names.ts";
import type { Faulted, NodeSnapshot, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import type { LockerOptions } from "../options/options.ts";
import { leastFenceTtlMs } from "../options/safety-terms.ts";
import { resolveOptions } from "../options/settings.ts";
import type { AttemptRequest, Denial, Grant, LockProtocol, ReleaseReport } from "../quorum/contract.ts";
import { DryLocker, type Member, type Voter } from "./dry-locker.ts";
import type { NoticeTrial } from "./notice-trial.ts";
import { TIMEOUT_MS } from "./server-link.ts";
import { within } from "./time.ts";
import { groupByShard, lockVerdict, type NodeHealth } from "./verdict.ts";

/** Short, so that a trial leaves nothing behind. */
const FENCE_TTL_MS = 1_000;
const TRIAL_TTL_MS = 1_000;

/** Has both ids but the wrong separator, so the script admits nothing, even on a server without INFO in scripts. */
const NO_INCARNATION = `${"0".repeat(40)}-${"0".repeat(40)}`;

type Fault = Pick<Faulted, "detail" | "cause">;

const SILENT: Fault = { detail: `no answer within ${TIMEOUT_MS} ms` };

/** A locker for trials. Its options differ only in how long the server keeps what an interrupted trial leaves. */
export function trialLocker(options: LockerOptions): DryLocker {
  const fenceTtlMs = leastFenceTtlMs(resolveOptions(options).namedTtlMs);
  return new DryLocker({ ...options, fenceTtlMs, redlockClients: true } as LockerOptions, TEST_LOCK_OWNER);
}

export interface TrialTerms {
  /** Of the test locks' keys. */
  readonly keyPrefix: string;
  readonly noticeTrialOf?: (member: Member) => Promise<NoticeTrial | undefined>;
  /** Such a user takes no test lock: it would fail although other clients can lock. */
  readonly hasReadOnlyUser?: (member: Member) => Promise<boolean>;
}

/** One round of test locks. */
export class Trial {
  readonly #locker: DryLocker;
  readonly #terms: TrialTerms;

  constructor(locker: DryLocker, terms: TrialTerms) {
    this.#locker = locker;
    this.#terms = terms;
  }

  /** The members with the results in their health. Tries them in parallel, so that the timeouts of dead nodes do not add up. */
  async run(members: readonly Member[]): Promise<readonly Member[]> {
    const shards = [...groupByShard(members).values()].map(async (shard) => {
      // The locker's estimate of the time follows the far majority, so a near server would be blamed for its clock.
      const near = shard.filter(({ health }) => health.votes === true || health.cause !== "too-far");
      if (near.length < quorumOf(shard.length)) return shard;
      const tried = shard.map(async (member) => ({ ...member, health: await this.#tryNode(member) }));
      return this.#tryTogether(await Promise.all(tried));
    });
    return (await Promise.all(shards)).flat();
  }

  async #tryNode(member: Member): Promise<NodeHealth> {
    const { health, voter } = member;
    // A locker refuses every call then, whatever its other nodes could do.
    const misconfigured = voter?.home.fleet.misconfigured();
    if (misconfigured !== undefined) return excluded(member, { detail: misconfigured.message });
    if (voter === undefined || (health.votes !== true && health.quarantine === undefined)) return health;
    if ((await this.#terms.hasReadOnlyUser?.(member)) === true) return { ...health, isUntested: true };
    const key = this.#keyFor(voter);
    if (health.state === "admitted") {
      const tried = await this.#takeTestLock(member, voter, key);
      expireFence(member, key);
      return tried;
    }
    // A server that has paused writes would block the round.
    const fault = await orSilent(admissionFault(voter, key));
    return fault === undefined ? health : excluded(member, fault);
  }

  /** Acquires and releases a lock. With a notice trial, also queues its waiter. */
  async #takeTestLock(member: Member, voter: Voter, key: string): Promise<NodeHealth> {
    const { health } = member;
    const notice = await this.#terms.noticeTrialOf?.(member);
    const protocol = voter.home.backend.protocolThrough(voter.node);
    const asked = monotonicMs();
    const first = await this.#attempt(protocol, key);
    const tookMs = monotonicMs() - asked;
    if (first.kind === "denied") return denied(member, first.reports()[0]);
    if (notice?.isListening === true) {
      const queuePlace = { id: notice.waiter, since: this.#locker.clock.now(), leavesOthers: false };
      const second = await protocol.attempt(this.#request(key), { queuePlace: () => queuePlace });
      if (second.kind === "granted") await second.lock.release();
    }
    const { outcome } = await first.lock.release();
    notice?.expectNotice();
    if (outcome === "released")
      return { ...health, votes: true, detail: `granted and released a lock in ${tookMs.toFixed(1)} ms` };
    const fault = await orSilent(releaseFault(voter, key, first.lock.holder));
    // One late reply stops no client from locking. But the release of an expired lock deletes nothing, so it proves nothing.
    if (fault === undefined && (await this.#lockAndRelease(voter, protocol, [member])) === "released")
      return {
        ...health,
        votes: true,
        detail: `granted a lock in ${tookMs.toFixed(1)} ms, and released it late`,
      };
    const detail = `granted a lock, and did not release it in time${fault ? `: ${fault.detail}` : ""}`;
    return excluded(member, { detail, cause: fault?.cause });
  }

  /** On a new key. `reached`: the members that may keep its fence. */
  async #lockAndRelease(
    voter: Voter,
    protocol: LockProtocol,
    reached: readonly Member[],
  ): Promise<Denial | ReleaseReport["outcome"]> {
    const key = this.#keyFor(voter);
    const attempt = await this.#attempt(protocol, key);
    const result = attempt.kind === "granted" ? (await attempt.lock.release()).outcome : attempt;
    for (const member of reached) expireFence(member, key);
    return result;
  }

  /** C4: votes that each count alone may not count together, if the nodes' clocks disagree. */
  async #tryTogether(shard: readonly Member[]): Promise<readonly Member[]> {
    const proven = shard.filter(
      ({ health }) => health.votes && health.state === "admitted" && !health.isUntested,
    );
    const voter = proven[0]?.voter;
    const { quorum } = lockVerdict(shard.map(({ health }) => health));
    if (voter === undefined || shard.length === 1 || proven.length < quorum) return shard;
    const reached = shard.filter(({ health }) => health.state !== "unreachable");
    const outcome = await this.#lockAndRelease(voter, voter.home.backend.protocol, reached);
    if (typeof outcome === "string") return shard;
    const reports = outcome.reports();
    return shard.map((member, index) =>
      proven.includes(member) && reports[index]?.detail !== "granted"
        ? { ...member, health: denied(member, reports[index]) }
        : member,
    );
  }

  async #attempt(protocol: LockProtocol, key: string): Promise<Grant | Denial> {
    const first = await protocol.attempt(this.#request(key));
    // Retry with a longer timeout, as a real acquire does. A request that comes late is refused like one with a wrong clock.
    const mayBeLate =
      first.kind === "denied" &&
      (first.isSilent === true || first.reports().some(({ reason }) => reason === "clock"));
    return mayBeLate ? protocol.attempt(this.#request(key), { timeoutsInARow: 2 }) : first;
  }

  #request(key: string): AttemptRequest {
    const { settings } = this.#locker;
    // Keep it short: the marker records this ttl, which sets the quarantine after a data loss.
    const isLongEnough = validityMs(TRIAL_TTL_MS, settings) >= settings.nodeTimeoutMs;
    const ttlMs = isLongEnough ? Math.min(TRIAL_TTL_MS, settings.namedTtlMs) : settings.ttlMs;
    return { nodeKeys: [key], owner: settings.owner, ttlMs, minValidityMs: 0 };
  }

  #keyFor({ home, node }: Voter): string {
    return this.#terms.keyPrefix + home.backend.tagFor(node) + machine.entropy.unique();
  }
}

/** The locker cannot be given so short a `fenceTtlMs`. If the server refuses, that option applies. */
function expireFence({ link }: Member, key: string): void {
  link.call("PEXPIRE", fenceKey(link.keyPrefix + key), FENCE_TTL_MS).catch(() => {});
}

async function orSilent(fault: Promise<Fault | undefined>): Promise<Fault | undefined> {
  const answered = fault.then((found) => ({ found }));
  return ((await within(TIMEOUT_MS, answered)) ?? { found: SILENT }).found;
}

async function releaseFault({ node }: Voter, key: string, holder: string): Promise<Fault | undefined> {
  const request = { op: "release", keys: [key], holder, proposal: 1, wakes: false } as const;
  const vote = await new Promise<Vote>((resolve) => node.ask(request, resolve));
  return vote.kind === "faulted" ? vote : undefined;
}

/** Why a client could not admit the node or lock on it afterwards. */
async function admissionFault({ server }: Voter, key: string): Promise<Fault | undefined> {
  const answer = await server.scripts.admit({ ...NEUTRAL_ADMISSION, incarnation: NO_INCARNATION });
  if (answer.kind === "faulted") return answer;
  // Like a vote, an inspection names the marker and a lock, which a sharded service refuses with CROSSSLOT.
  const snapshot = await new Promise<NodeSnapshot | Faulted>((resolve) => server.inspect([key], resolve));
  if ("kind" in snapshot) return snapshot;
  return server.writeFault(key, TRIAL_TTL_MS);
}

function denied(member: Member, report: NodeReport | undefined): NodeHealth {
  const refused = excluded(member, report ?? { detail: "the node did not grant the test lock" });
  if (report?.reason === "fence-ahead") return { ...refused, cause: report.reason };
  return report?.reason === "timeout" ? { ...refused, state: "unreachable" } : refused;
}

function excluded({ health: { node, address }, link }: Member, { detail, cause }: Fault): NodeHealth {
  const health = { node, ...(address !== undefined && { address }), votes: false };
  // Only the link knows why its connection ended.
  if (cause === "session-ended")
    return {
      ...health,
      state: "unreachable",
      ...link.lastError,
      detail: `${detail}: ${link.lastError.detail}`,
    };
  return { ...health, state: "excluded", detail, cause };
}
