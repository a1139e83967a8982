/** Proves what an `Onlooker` says, by a test lock on each server that votes. The others are only checked for what a lock will need. */
import { ByAddress } from "../mandate/address.ts";
import { attempt, HeldLock } from "../quorum/lock.ts";
import { describedRival } from "../quorum/lists.ts";
import type { Fleet } from "../quorum/fleet.ts";
import { clockDetail, reportsOf } from "../quorum/reports.ts";
import { distanceText } from "../single/silence.ts";
import type { RedisVoter } from "../single/redis-voter.ts";
import type { Answer, Fault, Receipt } from "../single/voter.ts";
import { routeOf } from "../redis/address/route.ts";
import { withoutMandate } from "../single/standing.ts";
import { troubleOf } from "../redis/trouble.ts";
import { ttlThatLastsMs } from "../clock/validity.ts";
import { FIRST_KEEPER, type Request } from "../table/calls.ts";
import { holderOf } from "../table/holder.ts";
import type { Group, Member } from "./onlooker.ts";
import { agreeing } from "./stop-verdict.ts";
import { within } from "./time.ts";
import type { NodeHealth } from "./verdict.ts";

/** A server that is silent for longer counts as unreachable. */
const TIMEOUT_MS = 2_000;
const OWNER = "holdfast-cli/doctor";
const SILENT: Fault = { reason: "timeout", detail: `no answer within ${TIMEOUT_MS} ms` };

/** The group with the results in its health. With `sparesReaders`, a read-only user takes no test lock, since others can lock. */
export async function tryGroup(group: Group, keyPrefix: string, sparesReaders = false): Promise<Group> {
  const { fleet } = group;
  const tryOne = async ({ voter, health }: Member): Promise<NodeHealth> => {
    const key = keyOn(voter, keyPrefix, fleet);
    if (key === undefined || (health.votes !== true && health.quarantine === undefined)) return health;
    const denial = fleet.terms.isGuarded ? await denialOfAddress(voter) : undefined;
    if (denial !== undefined) return refused(health, denial);
    if (sparesReaders && (await hasReadOnlyUser(voter, key))) return { ...health, isUntested: true };
    const hasTable = mayLock(health) && (await hasTableFor(voter, key));
    return hasTable ? lockOn(voter, key, fleet, health) : writeOn(voter, key, health);
  };
  const members = await Promise.all(
    group.members.map(async (member) => ({ ...member, health: await tryOne(member) })),
  );
  return { ...group, members: besideRival(await tryTogether(members, keyPrefix, fleet), fleet) };
}

/** In a cluster, it is in the slot that stands for the primary. Undefined if a {tag} in the prefix leads all keys to another primary. */
function keyOn(voter: RedisVoter, keyPrefix: string, fleet: Fleet): string | undefined {
  const tag = /\{\d+\}$/.exec(voter.tableOf(undefined))?.[0] ?? "";
  const key = keyPrefix + tag + fleet.shared.unique();
  return fleet.of([key]).upkeep === fleet.upkeep ? key : undefined;
}

/** A read-only locker probes no address (M5), so it would stay with a server that clients have left. One stall must not decide that. */
async function denialOfAddress({ link, mandate, info, runId = "" }: RedisVoter): Promise<Fault | undefined> {
  if (!(mandate.source instanceof ByAddress)) return undefined;
  const route =
    link.dialler.route ?? (await within(TIMEOUT_MS, routeOf(link, Number(info?.get("tcp_port")))));
  if (route === undefined || route === "fixed") return undefined;
  let reply = await mandate.source.confirm(runId);
  if (reply.fault !== undefined && reply.hasMoved !== true) reply = await mandate.source.confirm(runId);
  if (reply.fault === undefined) return undefined;
  const { detail, cause } = withoutMandate(reply);
  return { reason: "not-admitted", detail, cause };
}

/** Whether the key's table has the head that a lock needs. If the incarnation only has to be continued (C12), this does that, as any client would. */
async function hasTableFor(voter: RedisVoter, key: string): Promise<boolean> {
  const { due, table } = voter;
  if (due !== undefined && due.name === table.head?.name)
    await within(
      TIMEOUT_MS,
      voter.amend(due).catch(() => {}),
    );
  if (voter.tableOf(voter.slotOf(key)) === voter.tableOf(undefined)) return true;
  const found = await voter.read([key]);
  return found.reason === undefined && found.head?.process === table.head?.process;
}

function mayLock({ state, isUntested }: NodeHealth): boolean {
  return state === "admitted" && !isUntested;
}

async function writeOn(voter: RedisVoter, key: string, health: NodeHealth): Promise<NodeHealth> {
  const fault = await lastWord<Fault | undefined>(
    (hear) => void voter.order({ op: "note", key, text: "", ttlMs: 1 }).then((found) => hear(0, found)),
  );
  const refusal =
    fault ??
    (await within(
      TIMEOUT_MS,
      voter.awaitReplicas().catch(() => undefined),
    ));
  return refusal === undefined ? health : refused(health, refusal);
}

async function lockOn(voter: RedisVoter, key: string, fleet: Fleet, health: NodeHealth): Promise<NodeHealth> {
  const lock = {
    keys: [key],
    holder: holderOf(OWNER, fleet.shared.unique()),
    fence: 0,
    keeper: FIRST_KEEPER,
    from: FIRST_KEEPER,
  };
  const request: Request = { ...lock, kind: "lock", shape: "p", ttlMs: 2 * TIMEOUT_MS };
  const askedAt = fleet.clock.now();
  const answer = await lastWord<Answer>((hear) => fleet.outbox.take({ ...request, hear }, 1 << voter.index));
  const tookMs = fleet.clock.now() - askedAt;
  const releasing = lastWord<Receipt>((hear) =>
    fleet.outbox.give({ ...lock, wakes: false, until: 0, hear }, 1 << voter.index),
  );
  if (answer.reason !== undefined)
    return refused(
      health,
      "detail" in answer
        ? answer
        : { reason: "error", detail: `it refused the test lock as ${answer.reason}` },
    );
  const receipt = await releasing;
  if (typeof receipt === "object")
    return refused(health, {
      ...receipt,
      detail: `granted a lock, and did not release it in time: ${receipt.detail}`,
    });
  const distance = distanceText(fleet.upkeep?.settings.nodeTimeoutMs ?? Infinity, voter.link);
  if (distance !== undefined) return refused(health, { reason: "excluded", detail: distance });
  return { ...health, detail: `granted and released a lock in ${tookMs.toFixed(1)} ms` };
}

/** The answer that follows a timeout counts too, as it does for a real call. */
async function lastWord<T extends Answer | Receipt>(
  ask: (hear: (server: number, answer: T) => void) => void,
): Promise<T | Fault> {
  const { promise, resolve } = Promise.withResolvers<{ answer: T }>();
  ask((_, answer) => {
    if (typeof answer !== "object" || answer.reason !== "timeout") resolve({ answer });
  });
  return ((await within(TIMEOUT_MS, promise)) ?? { answer: SILENT }).answer;
}

/** Votes that each count alone may not count together (C2). One stall of this process must not decide that. */
async function tryTogether(
  members: readonly Member[],
  keyPrefix: string,
  fleet: Fleet,
  tries = 2,
): Promise<readonly Member[]> {
  if (members.length <= 1) return members;
  if (members.filter((member) => mayLock(member.health)).length < fleet.quorum)
    return withClocks(members, fleet);
  const ttlMs = ttlThatLastsMs(TIMEOUT_MS, fleet.terms);
  const wish = {
    nodeKeys: [keyPrefix + fleet.shared.unique()],
    sharedKeys: undefined,
    owner: OWNER,
    note: undefined,
    ttlMs,
    minValidityMs: 0,
    isProbe: true,
  };
  const outcome = await attempt(fleet, wish);
  if (outcome instanceof HeldLock) return outcome.release().decided.then(() => members);
  if (tries > 1) return tryTogether(members, keyPrefix, fleet, tries - 1);
  const reports = reportsOf(fleet, outcome);
  return members.map((member, server) => {
    const { reason = "granted", detail = "", cause } = reports[server] ?? {};
    if (!mayLock(member.health) || reason === "granted") return member;
    const fault: Fault = {
      reason: reason === "timeout" ? reason : "error",
      detail,
      cause: reason === "fence-ahead" ? reason : cause,
    };
    return { ...member, health: refused(member.health, fault) };
  });
}

/** Without test locks, the readings of the clocks must do. */
function withClocks(members: readonly Member[], fleet: Fleet): readonly Member[] {
  const { quorum, terms } = fleet;
  const clocks = members.filter(({ health }) => health.votes === true).map(({ voter }) => voter.clock);
  if (clocks.length < quorum || agreeing(clocks, terms) >= quorum) return members;
  return members.map(({ voter, health }) => {
    const aheadMs = (voter.clock.estimateUs(0) - fleet.timeUs(0)) / 1_000;
    const isWrong = health.votes === true && Math.abs(aheadMs) > terms.clockWindowMs / 2;
    return {
      voter,
      health: isWrong
        ? refused(health, { reason: "error", detail: clockDetail(aheadMs, terms.clockWindowMs) })
        : health,
    };
  });
}

/** A test lock passes beside a rival list, where a process would be refused. */
function besideRival(members: readonly Member[], { upkeep }: Fleet): readonly Member[] {
  const rival = upkeep?.lists.rival;
  if (rival === undefined) return members;
  const detail = describedRival(rival);
  return members.map(({ voter, health }) => ({
    voter,
    health: rival.prevails
      ? refused(health, { reason: "excluded", detail })
      : { ...health, ...(voter === rival.voter && { warning: detail }) },
  }));
}

function refused({ node, address }: NodeHealth, { reason, detail, cause }: Fault): NodeHealth {
  return {
    node,
    ...(address !== undefined && { address }),
    state: reason === "timeout" || reason === "unreachable" ? "unreachable" : "excluded",
    detail,
    cause,
    votes: false,
  };
}

/** A user that may run only one of these is a misconfigured client, which the test lock should report. The key doesn't exist. */
async function hasReadOnlyUser({ link }: RedisVoter, key: string): Promise<boolean> {
  const isDenied = (reply: Promise<unknown>) =>
    reply.then(
      () => false,
      (error: unknown) => troubleOf(error).cause === "no-permission",
    );
  const both = Promise.all(
    [link.call("SET", link.keyPrefix + key, "", "XX"), link.call("DEL", link.keyPrefix + key)].map(isDenied),
  );
  return (await within(TIMEOUT_MS, both))?.every(Boolean) === true;
}
