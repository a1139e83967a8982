/**
 * Decodes the replies of the scripts. A malformed reply, which a proxy may have made up, never counts as a vote.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import { failed } from "../faults.ts";
import type { Faulted, Granted, NodeSnapshot, Refusal, Vote } from "../lock-node.ts";
import { keySnapshotOf } from "../format/lock-record.ts";
import { otherVersionDetail, otherVersionOf, parseMarker } from "../marker-text.ts";
import type { AdmitReply } from "../format/admission.ts";
import { STATUS } from "./opcodes.ts";
import { READERS } from "../format/readers.ts";
import type { EncodedRequest } from "./script-codec.ts";

export interface Votes {
  readonly nowUs: number;
  readonly votes: readonly Vote[];
  /** The marker's text, if it is new to the client. */
  readonly marker: string | undefined;
}

type Letters = readonly Pick<EncodedRequest, "letter">[];

/** One vote for each request. */
export function decodeVotes(reply: unknown, requests: Letters, tookMs?: number): Votes | undefined {
  if (typeof reply !== "number") return votesIn(listOf(reply), requests, tookMs);
  const granted: Vote = { kind: "granted", nowUs: reply, tookMs };
  return { nowUs: reply, votes: requests.map(() => granted), marker: undefined };
}

function votesIn(reply: unknown[], requests: Letters, tookMs?: number): Votes | undefined {
  const locks = requests.reduce((count, { letter }) => count + letter.length, 0);
  const [nowUs, statuses, marker, ...details] = reply;
  if (!isInteger(nowUs) || typeof statuses !== "string" || statuses.length !== locks) return undefined;
  const votes = Array.from(statuses, (status) => {
    const detail = status in WITH_DETAIL ? details.shift() : undefined;
    const vote = PLAIN[status]?.() ?? WITH_DETAIL[status]?.(detail);
    if (!vote) return failed(`unexpected reply ${JSON.stringify([status, detail]).slice(0, 80)}`);
    return vote.kind === "faulted" ? vote : Object.assign(vote, { nowUs, tookMs });
  });
  // A batched extension (K3) has one vote per lock.
  const grouped = requests.map(({ letter }) => {
    const each = votes.splice(0, letter.length);
    assert(each[0] !== undefined, "a request has no vote");
    return each.length === 1 ? each[0] : { ...each[0], each };
  });
  return { nowUs, votes: grouped, marker: typeof marker === "string" && marker !== "" ? marker : undefined };
}

type Untimed = Omit<Granted, "nowUs"> | ({ readonly kind: "refused" } & Refusal) | Faulted;

const PLAIN: Record<string, () => Untimed> = {
  [STATUS.granted]: () => ({ kind: "granted" }),
  [STATUS.notified]: () => ({ kind: "granted", woke: true }),
  [STATUS.owing]: () => ({ kind: "granted", owesTombstone: true }),
  [STATUS.owingNotified]: () => ({ kind: "granted", woke: true, owesTombstone: true }),
  [STATUS.clock]: () => ({ kind: "refused", reason: "clock" }),
  [STATUS.unadmitted]: () => ({ kind: "refused", reason: "unadmitted" }),
};

const WITH_DETAIL: Record<string, (detail: unknown) => Untimed | false> = {
  [STATUS.awaited]: (waiting) => isInteger(waiting) && { kind: "granted", waiting },
  [STATUS.held]: heldOf,
  [STATUS.stale]: (fence) => isInteger(fence) && { kind: "refused", reason: "stale", fence },
  [STATUS.quarantined]: (us) => isInteger(us) && { kind: "refused", reason: "quarantined", untilUs: us },
  [STATUS.missing]: missingOf,
  [STATUS.error]: (detail) => failed(String(detail)),
};

function heldOf(detail: unknown): Untimed | false {
  const [key, holder, remainingMs, fence, ahead] = listOf(detail);
  if (!isInteger(key) || typeof holder !== "string" || !isInteger(remainingMs) || !isInteger(fence))
    return false;
  const place = isInteger(ahead) && ahead >= 0 ? ahead : undefined;
  return { kind: "refused", reason: "held", key, holder, remainingMs, fence, ahead: place };
}

function missingOf(detail: unknown): Untimed | false {
  const [key, value] = listOf(detail);
  const holder = typeof value === "string" ? value : undefined;
  return isInteger(key) && { kind: "refused", reason: "missing", key, holder };
}

export function decodeAdmission(reply: unknown): AdmitReply | undefined {
  const [nowUs, status, text] = listOf(reply);
  if (!isInteger(nowUs)) return undefined;
  if (status === STATUS.unadmitted) return { kind: "other-incarnation", nowUs };
  if (status === STATUS.clock) return { kind: "clock", nowUs };
  if (status === STATUS.otherVersion)
    return { kind: "other-version", nowUs, version: otherVersionOf(text) ?? "?" };
  const marker = status === STATUS.admitted ? parseMarker(text) : undefined;
  return marker && { kind: "admitted", nowUs, marker };
}

/** A fault if the node has the data format of another version. */
export function decodeSnapshot(reply: unknown): NodeSnapshot | Faulted | undefined {
  const [nowUs, marker, ...keys] = listOf(reply);
  if (!isInteger(nowUs)) return undefined;
  const version = otherVersionOf(marker);
  if (version !== undefined) return { ...failed(otherVersionDetail(version)), isLasting: true };
  return { nowUs, marker: parseMarker(marker), keys: keys.map((entry) => decodeKey(entry, nowUs)) };
}

function decodeKey(entry: unknown, nowUs: number): NodeSnapshot["keys"][number] {
  const [value, pttl, record, members] = listOf(entry);
  const snapshot = keySnapshotOf(value, pttl, record, nowUs);
  if (snapshot.holder !== READERS) return snapshot;
  const nowMs = Math.floor(nowUs / 1_000);
  const readers = listOf(members).flatMap((holder, index, list) =>
    index % 2 === 0 ? [{ holder: String(holder), remainingMs: Number(list[index + 1]) - nowMs }] : [],
  );
  return { ...snapshot, readers };
}

export function listOf(reply: unknown): unknown[] {
  return Array.isArray(reply) ? reply : [];
}

function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}
