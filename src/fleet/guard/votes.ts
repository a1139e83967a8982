/**
 * What the guard reads from the votes of a call, and what it puts in place of a grant that must not count.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).
 */
import { READERS } from "../../node/format/readers.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  Faulted,
  Marker,
  Refused,
  Request,
  Vote,
} from "../../node/lock-node.ts";
import * as codec from "../../node/wire/script-codec.ts";

export type Requests = readonly codec.EncodedRequest[];

export const UNCONFIRMED: Faulted = {
  kind: "faulted",
  reason: "not-admitted",
  detail: "granted, but the server has changed since it was last checked",
  sent: true,
};

export const IN_QUARANTINE: Faulted = {
  ...UNCONFIRMED,
  detail: "granted, but before its quarantine had ended",
};

export function continuesLease(request: Request): request is AcquireRequest | ExtendRequest {
  return request.op === "extend" || (request.op === "acquire" && request.isTopUp === true);
}

export function withReply(refusal: Vote, reply: Refused, { evictedKeys }: Marker): Vote {
  if (refusal.kind !== "refused" || refusal.reason !== "quarantined") return refusal;
  // Other readers may have reclaimed a shared key first (E5).
  const holder = reply.reason === "missing" && reply.holder !== READERS ? reply.holder : undefined;
  return { ...refusal, reply: reply.reason, holder, ...(evictedKeys > 0 && { hasEvicted: true }) };
}

/** Replaces each grant of an acquire or extension with `fault`. Other votes stand, since they give no client a lock. */
export function withoutLocks(requests: Requests, votes: readonly Vote[], fault: Faulted): readonly Vote[] {
  const isAffected = requests.map(codec.acquiresOrExtends);
  return votes.map((vote, index) => (isAffected[index] ? withoutGrant(vote, fault) : vote));
}

/** Whether the votes show that the admitted incarnation replied. The script checks that only for acquires and extensions (G6, G11). */
export function passedIncarnationCheck(requests: Requests, votes: readonly Vote[]): boolean {
  const passed = (vote?: Vote) =>
    vote?.kind === "granted" || (vote?.kind === "refused" && vote.reason !== "unadmitted");
  return requests.some((request, index) => codec.acquiresOrExtends(request) && passed(votes[index]));
}

export function withoutGrant(vote: Vote, instead: Faulted): Vote {
  return withEach(vote, (one) => (one.kind === "granted" ? instead : one));
}

/** Replaces a vote, and each one within a batched extension (K3). */
export function withEach(vote: Vote, counted: (one: Vote) => Vote): Vote {
  return vote.each === undefined ? counted(vote) : { ...counted(vote), each: vote.each.map(counted) };
}
