import { expect, test } from "vitest";

import type { Clock } from "../../../src/clock/clock.ts";
import { SlotGuard, type SlotServer } from "../../../src/fleet/guard/slot-guard.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { markerText, SEALED } from "../../../src/node/marker-text.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { STATUS } from "../../../src/node/wire/opcodes.ts";
import { encodeRequest } from "../../../src/node/wire/script-codec.ts";

const [RUN_ID, REPLICATION_ID] = ["a".repeat(40), "b".repeat(40)];
const [SINCE_US, TTL_MS, MANDATE_MS] = [1e15, 10_000, 2_000];

const MARKER: Marker = {
  incarnation: `${RUN_ID}:${REPLICATION_ID}:${SINCE_US}`,
  replicationId: REPLICATION_ID,
  history: "",
  sinceUs: SINCE_US,
  declared: undefined,
  floor: SINCE_US,
  ttlMs: 0,
  earlierTtlMs: 0,
  turnUs: 0,
  evictedKeys: 0,
  contactUs: 0,
  options: `ours${SEALED}`,
  forgotTtlMs: undefined,
};

const TERMS = {
  restartGuard: "strict",
  quarantineTtlMs: TTL_MS,
  horizonMs: TTL_MS,
  driftFactor: 0,
  clockWindowMs: 0,
  staleAfterMs: 0,
} as SafetyTerms;

function primaryAfterFailover(): SlotServer {
  const server = { runId: RUN_ID, replicationId: REPLICATION_ID, evictedKeys: 0 };
  const guard = {
    server,
    status: { kind: "admitted", server },
    mandate: { extraQuarantineMs: () => MANDATE_MS },
    anySlotHead: { count: 0, text: "" },
    mayVote: () => true,
    noteReply: () => {},
    checksOfSlot: () => () => {},
  };
  const nodeTime = { estimateUs: () => SINCE_US, observe: () => {} };
  return {
    guard,
    nodeTime,
    session: 1,
    options: MARKER.options,
  } as unknown as SlotServer;
}

test("a suspend before a reply doesn't bring forward the end of a slot's quarantine, or of the former primary's mandate (D4, E4, K6)", () => {
  const suspendedMs = 1_500;
  const clock = { now: () => suspendedMs, coarseNow: () => 0 } as Clock;
  const [slot, primary] = [new SlotGuard(0, ownKeysOf("tag"), TERMS, clock), primaryAfterFailover()];
  const request = encodeRequest(
    { op: "extend", keys: ["key"], holder: "alice", ttlMs: TTL_MS, tauUs: SINCE_US },
    TTL_MS,
  );

  const call = slot.vote(primary, [request], () => {});
  call.decode([SINCE_US, STATUS.quarantined, markerText(MARKER), SINCE_US + 12_000_000]);

  expect(slot.knownAt(primary)).toMatchObject({
    extendsFrom: suspendedMs + MANDATE_MS,
    votesFrom: suspendedMs + MANDATE_MS + TTL_MS,
  });
});
