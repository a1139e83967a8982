/** The ledger distinguishes a late grant from a pause after the grant. */
import { expect, test } from "vitest";

import { Ledger } from "../../../../lab/chaos/client/ledger.ts";
import type { HoldfastEvent, Lease, NodeReport } from "../../../../src/index.ts";
import { check } from "../../../../lab/history/checkers.ts";
import { type HistoryEvent, leasesOf } from "../../../../lab/history/history.ts";

const TTL_MS = 1_000;
const MIN_VALIDITY_MS = 100;

function ledgerOf(history: HistoryEvent[], now: () => number): Ledger {
  return new Ledger({
    client: "c1",
    life: 1,
    now,
    record: (event) => history.push(event),
    quorum: 2,
    ttlMs: TTL_MS,
    clockWindowMs: 50,
    nameOf: (address) => address,
  });
}

function leaseWith(remainingMs: () => number): Lease {
  return { key: "k", keys: ["k"], shared: [], holder: "c1#1", fence: 7, remainingMs } as unknown as Lease;
}

/** A lease that had expired when its client recorded it, with the given latencies of its grants. */
function historyOf(...latencies: number[]): HistoryEvent[] {
  const history: HistoryEvent[] = [];
  const ledger = ledgerOf(history, () => 3_000);
  const lease = leaseWith(() => 0);
  const nodes = latencies.map((latencyMs, index): NodeReport => ({
    node: `n${index + 1}`,
    verdict: "granted",
    reason: "granted",
    detail: "granted",
    latencyMs,
  }));
  const op = ledger.acquiring(["k"]);
  ledger.heard({
    type: "acquired",
    keys: lease.keys,
    holder: lease.holder,
    fence: lease.fence,
    attempts: 1,
    waitedMs: 0,
    remainingMs: 0,
    nodes,
  });
  ledger.acquired(op, lease, MIN_VALIDITY_MS);
  return history;
}

test("a pause after a timely quorum of grants doesn't violate S6", () => {
  expect(check(historyOf(1, 2), ["S6"])).toEqual([]);
  expect(check(historyOf(1, 2_000, 2), ["S6"])).toEqual([]);
});

test("accepting a quorum of grants that arrived too late violates S6", () => {
  expect(check(historyOf(1, 2_000), ["S6"])).toHaveLength(1);
  expect(check(historyOf(2_000, 1, 750), ["S6"])).toHaveLength(1);
});

test("the ledger records the right lease expiry even if the client pauses between clock reads", () => {
  let now = 3_000;
  const pauses = [400, 60, 0];
  const endsAt = 4_000;
  const history: HistoryEvent[] = [];
  const ledger = ledgerOf(history, () => now);
  const remainingMs = (): number => {
    now += pauses.shift() ?? 0;
    return endsAt - now;
  };
  ledger.acquired(ledger.acquiring(["k"]), leaseWith(remainingMs), MIN_VALIDITY_MS);
  expect(history.at(-1)).toMatchObject({ type: "acquired", at: 3_000, until: endsAt });
});

test("a lease that had expired when it was recorded lasts no time, however long the recording takes", () => {
  let now = 3_000;
  const history: HistoryEvent[] = [];
  const ledger = ledgerOf(history, () => (now += 0.25));
  ledger.acquired(
    ledger.acquiring(["k"]),
    leaseWith(() => 0),
    MIN_VALIDITY_MS,
  );
  expect(leasesOf(history).map(({ acquiredAt, endedAt }) => endedAt - acquiredAt)).toEqual([0]);
});

test.each([
  ["extended", 3_500, 1_000, 4_500],
  ["extended", 6_000, 0, 4_000],
  ["clock-jump", 3_500, 0, 3_500],
  ["clock-jump", 6_000, 0, 4_000],
  ["clock-rate", 6_000, 0, 4_000],
])(
  "after %s at %i ms with %i ms left, a lease that was valid until 4,000 ms ends at %i ms",
  (type, at, leftMs, endedAt) => {
    const state = { now: 3_000, leftMs: 1_000 };
    const history: HistoryEvent[] = [];
    const ledger = ledgerOf(history, () => state.now);
    ledger.acquired(
      ledger.acquiring(["k"]),
      leaseWith(() => state.leftMs),
      MIN_VALIDITY_MS,
    );
    Object.assign(state, { now: at, leftMs });
    ledger.heard({ type, keys: ["k"], fence: 7, durationMs: 1 } as unknown as HoldfastEvent);
    expect(leasesOf(history)).toMatchObject([{ endedAt }]);
  },
);
