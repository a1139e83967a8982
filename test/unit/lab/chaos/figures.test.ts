/** Each figure of a report, from histories that are built around a known answer. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { ClientHistory } from "../../../../lab/chaos/client/client-history.ts";
import { figuresOf } from "../../../../lab/chaos/results/figures.ts";
import { recordOf } from "../../../../lab/chaos/results/record.ts";
import { summaryOf } from "../../../../lab/chaos/results/run-summary.ts";
import { type HistoryEvent, OPEN_END } from "../../../../lab/history/history.ts";
import { Simulation } from "../../../../lab/sim/index.ts";
import { forgedRun } from "../../../chaos/forged-run.ts";

/** A call has a lease if it has `heldUntil`, and else is refused, unless its client is killed or it never ends. */
interface Call {
  readonly keys?: readonly string[];
  readonly client?: string;
  readonly from: number;
  readonly to: number;
  readonly heldUntil?: number;
  /** The keys of the lease, if they differ from those of the call. */
  readonly slots?: readonly string[];
  readonly isShared?: boolean;
  /** How its lease ends, or else its wait. */
  readonly end?: "killed" | "never";
}

function eventsOf(call: Call, index: number): HistoryEvent[] {
  const { keys = ["k"], client = `c${index}`, from, to, heldUntil, slots = keys, isShared, end } = call;
  const fact = { client, op: `${client}#${index}` };
  const asked: HistoryEvent = { ...fact, at: from, type: "acquiring", keys, mustSucceed: false };
  const killed: HistoryEvent = { at: heldUntil ?? to, type: "crashed", client };
  if (heldUntil === undefined)
    return end === "never"
      ? [asked]
      : [asked, end ? killed : { ...fact, at: to, type: "not-acquired", code: "REFUSED" }];
  // A lease that is never released expires.
  const until = end === "never" ? heldUntil : OPEN_END;
  const terms = { holder: `holder ${index}`, fence: to, quorum: 1, until, remainingMs: 1, minValidityMs: 0 };
  const granted: HistoryEvent = {
    ...fact,
    ...terms,
    at: to,
    type: "acquired",
    keys: slots,
    shared: isShared ? slots : [],
  };
  return end === "never"
    ? [asked, granted]
    : [asked, granted, end ? killed : { ...fact, at: heldUntil, type: "releasing" }];
}

function figures(calls: readonly Call[], more: readonly HistoryEvent[] = [], endedAt?: number) {
  return figuresOf(
    [...more, ...calls.flatMap(eventsOf)].sort((a, b) => a.at - b.at),
    endedAt,
  );
}

const pause = (target: string, from: number, to: number): HistoryEvent[] =>
  [from, to].map((at) => ({ at, type: "condition", target, condition: "stopped", isOn: at === from }));
const healed = (at: number): HistoryEvent => ({ at, type: "healed" });
const polls = (from: number, to: number, everyMs: number): Call[] =>
  Array.from({ length: (to - from) / everyMs }, (_, index) => from + index * everyMs).map((at) => ({
    client: "poller",
    from: at,
    to: at,
  }));

describe("the lock is unavailable", () => {
  test.for<[string, number, Call[], HistoryEvent[]?]>([
    [
      "while a killed holder's lock blocks a call that has waited through other grants",
      10_000,
      [
        { from: 0, to: 10, heldUntil: 400 },
        { from: 1, to: 410, heldUntil: 500, end: "killed" },
        { from: 2, to: 10_500, heldUntil: 10_900 },
      ],
    ],
    ["until the end, for a wait that never ends", 59_000, [{ from: 1_000, to: NaN, end: "never" }]],
    [
      "until a waiting client is killed",
      300,
      [
        { from: 0, to: 300, end: "killed" },
        { from: 9_000, to: 9_001, heldUntil: 9_002 },
      ],
    ],
    [
      "for one key, although another is held",
      7_000,
      [
        { keys: ["a"], from: 0, to: 1, heldUntil: 9_000 },
        { keys: ["b"], from: 1_000, to: 8_000, heldUntil: 8_001 },
      ],
    ],
    [
      "for several keys only while all are free",
      20,
      [
        { keys: ["a"], from: 0, to: 1, heldUntil: 9_000 },
        { keys: ["a", "b"], from: 10, to: 9_020, heldUntil: 9_100 },
      ],
    ],
    [
      "over calls that relieve each other",
      900,
      [
        { from: 0, to: 500, end: "killed" },
        { from: 400, to: 900, heldUntil: 901 },
      ],
    ],
    [
      "over a client's retries",
      10_001,
      [...polls(0, 10_000, 200), { from: 10_000, to: 10_001, heldUntil: 10_002 }],
    ],
    [
      "between refusals that are far apart",
      15_000,
      [...polls(0, 20_000, 5_000), { from: 20_000, to: 20_001, heldUntil: 20_002 }],
    ],
    [
      "not after a refusal, while no client asks",
      500,
      [
        { from: 0, to: 500 },
        { from: 30_000, to: 30_001, heldUntil: 30_002 },
      ],
    ],
    [
      "not after the refusal of a held key",
      1,
      [
        { from: 0, to: 1, heldUntil: 600 },
        { from: 100, to: 500 },
        { from: 1_400, to: 1_401, heldUntil: 1_402 },
      ],
    ],
    [
      "not across a grant whose lease was empty",
      600,
      [
        { from: 0, to: 400, heldUntil: 400 },
        { from: 0, to: 1_000, heldUntil: 1_001 },
      ],
    ],
    [
      "not while the only caller is paused",
      30,
      [{ from: 0, to: 5_030, heldUntil: 5_100 }],
      pause("c0", 10, 5_000),
    ],
    ...[[], ["p:s"]].map((keys): [string, number, Call[]] => [
      `not while the permits are taken that a call for [${keys.join()}] wants`,
      5,
      [
        { keys, slots: ["p:{s}:permit:0"], from: 0, to: 5, heldUntil: 9_000 },
        { keys, from: 10, to: 8_000 },
      ],
    ]),
  ])("%s", ([, ms, calls, more]) => {
    expect(figures(calls, more, 60_000).unavailableMs).toBe(ms);
  });
});

test.for(["lock", "semaphore"])(
  "a program that waits in vain for a held %s with a keyPrefix sees no outage",
  async (kind) => {
    const simulation = new Simulation({ seed: 1, nodes: 1 });
    const events: HistoryEvent[] = [];
    const [holder, waiter] = ["c1", "c2"].map((client) => {
      const history = new ClientHistory({
        client,
        life: 1,
        now: () => simulation.clock.now(),
        record: (event) => events.push(event),
      });
      return simulation.start(client, {
        mode: "single",
        keyPrefix: "app:",
        observer: (event) => history.heard(event),
      }).locker;
    });
    const take = (locker = holder!) =>
      kind === "lock"
        ? locker.acquire("k", { waitMs: 3_000 })
        : locker.semaphore("k", { permits: 1 }).acquire({ waitMs: 3_000 });
    await simulation.run(holder!.init());
    await simulation.run(take());
    await expect(simulation.run(take(waiter))).rejects.toMatchObject({ code: "ACQUIRE_TIMEOUT" });
    const { acquires, unavailableMs } = figuresOf(events.sort((a, b) => a.at - b.at));
    expect(acquires).toBe(2);
    expect(unavailableMs).toBeLessThan(100);
  },
);

/** Time runs in whole steps, so an answer can be counted step by step. A step is longer than any pause before a retry. */
const [STEP, STEPS] = [2_000, 40];
const KEYS = ["a", "b", "c"];
const step = (most: number) => fc.integer({ min: 1, max: most }).map((count) => count * STEP);
const anyCall = fc
  .record({
    keys: fc.subarray(KEYS, { minLength: 1, maxLength: 2 }),
    from: step(20),
    waitMs: step(9),
    holdMs: fc.option(step(9), { nil: undefined, freq: 3 }),
    isShared: fc.boolean(),
    end: fc.constantFrom(undefined, "killed", "never"),
  })
  .map(({ waitMs, holdMs, end, ...call }): Call => {
    const to = holdMs === undefined && end === "never" ? STEPS * STEP : call.from + waitMs;
    return { ...call, to, ...(holdMs && { heldUntil: to + holdMs }), ...(end && { end }) };
  });
const anyCalls = fc.array(anyCall, { maxLength: 12 });

const TIMES = Array.from({ length: STEPS }, (_, index) => (index + 0.5) * STEP);
const holdersAt = (calls: readonly Call[], key: string, time: number) =>
  calls.filter(({ keys = [], to, heldUntil = 0 }) => keys.includes(key) && to < time && time < heldUntil);

describe("with overlapping calls, several keys, killed clients and endless waits", () => {
  test("the unavailability is the longest run of steps in which a call waited for free keys", async () => {
    const longest = (calls: readonly Call[], key: string): number => {
      const isStarved = (time: number) =>
        calls.some(
          ({ keys = [], from, to }) =>
            keys.includes(key) &&
            from < time &&
            time < to &&
            keys.every((each) => holdersAt(calls, each, time).length === 0),
        );
      const runs = TIMES.map((time) => (isStarved(time) ? "x" : " "))
        .join("")
        .split(" ");
      return STEP * Math.max(...runs.map(({ length }) => length));
    };
    await fc.assert(
      fc.property(anyCalls, (calls) => {
        const counted = Math.max(...KEYS.map((key) => longest(calls, key)));
        const found = figures(calls, [], STEPS * STEP).unavailableMs;
        // Only the time between two refusals can add to it.
        const refusals = calls.filter(({ heldUntil, end }) => heldUntil === undefined && end === undefined);
        expect(found).toBeGreaterThanOrEqual(counted);
        expect(refusals.length < 2 ? found : counted).toBe(counted);
      }),
      { numRuns: 500 },
    );
  });

  test("the overlap counts a step once, however many holders and keys it has, and none of readers alone", async () => {
    await fc.assert(
      fc.property(anyCalls, (calls) => {
        const isOverlap = (holders: readonly Call[]) =>
          holders.length > 1 && holders.some(({ isShared }) => !isShared);
        const steps = TIMES.filter((time) => KEYS.some((key) => isOverlap(holdersAt(calls, key, time))));
        expect(figures(calls).overlapMs).toBe(STEP * steps.length);
      }),
      { numRuns: 300 },
    );
  });

  test("the counts, the waits and the recovery are those of the calls", async () => {
    await fc.assert(
      fc.property(anyCalls, step(30), (calls, healedAt) => {
        const found = figures(calls, [healed(healedAt)], STEPS * STEP);
        const waits = calls
          .filter(({ heldUntil }) => heldUntil !== undefined)
          .map(({ from, to }) => to - from);
        expect([found.acquires, found.leases]).toEqual([calls.length, waits.length]);
        for (const [ms, share] of [
          [found.acquireMs.p50, 0.5],
          [found.acquireMs.p99, 0.99],
          [found.acquireMs.max, 0.999],
        ] as const) {
          const covering = waits.filter(
            (wait) => waits.filter((each) => each <= wait).length > share * waits.length,
          );
          expect(ms).toBe(waits.length === 0 ? NaN : Math.min(...covering));
        }
        // Each client makes one call.
        const later = calls.map(({ to }) => to - healedAt).filter((ms) => ms >= 0);
        expect(found.recoveryMs).toBe(later.length === 0 ? NaN : Math.max(...later));
      }),
    );
  });
});

test("a client has recovered at its first lease, and one that never does counts until its last refusal", () => {
  const lucky = [200, 5_000].map((to) => ({ client: "c", from: to - 10, to, heldUntil: to + 1 }));
  expect(figures(lucky, [healed(100)]).recoveryMs).toBe(100);
  expect(figures([...lucky, ...polls(0, 9_000, 1_000)], [healed(100)]).recoveryMs).toBe(7_900);
  expect(figures(lucky).recoveryMs).toBeNaN();
});

test.for([
  [5, 100],
  [2_000, 10_900],
])(
  "chaos's own call for an idle client counts in the recovery only if it waits (%i ms)",
  ([waitMs = 0, ms]) => {
    const own = eventsOf({ from: 9_000, to: 9_000 + waitMs, heldUntil: 20_000 }, 7).map((event) =>
      event.type === "acquiring" ? { ...event, mustSucceed: true } : event,
    );
    expect(figures([{ from: 0, to: 200, heldUntil: 201 }], [healed(100), ...own]).recoveryMs).toBe(ms);
  },
);

test("a pause or a clock jump excuses a late signal only for the lease that it met", () => {
  const calls = [0, 1_000].map((from) => ({
    client: "c",
    from,
    to: from + 1,
    heldUntil: from + 500,
    end: "never" as const,
  }));
  const lost = (op: string, at: number, until: number, cause = "expired"): HistoryEvent => ({
    at,
    type: "lost",
    client: "c",
    op,
    cause,
    until,
  });
  const jump: HistoryEvent = { at: 100, type: "shortened", client: "c", op: "c#0", until: 50 };
  const margin = (...more: HistoryEvent[]) => figures(calls, [lost("c#0", 900, 500), ...more]).signalMarginMs;
  expect(margin(lost("c#1", 1_450, 1_500))).toBe(-400);
  expect(figures(calls, [lost("c#0", 800, 800)]).signalMarginMs).toBe(-300);
  for (const excuse of [pause("c", 100, 890), [jump]]) {
    expect(margin(...excuse, lost("c#1", 1_520, 1_500))).toBe(-20);
    expect(margin(...excuse, lost("c#1", 1_100, 1_500, "gone"))).toBeNaN();
  }
});

test("the lost updates are what the counters lack at the end", async () => {
  // Each client reads its counter at one turn, and stores one more at its next.
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom("a", "b"), fc.constantFrom("c1", "c2", "c3")), {
        maxLength: 40,
        size: "max",
      }),
      (turns) => {
        const [values, reads] = [{ a: 0, b: 0 }, new Map<string, number>()];
        const history = turns.flatMap(([key, client], at): HistoryEvent[] => {
          const read = reads.get(key + client);
          if (!reads.delete(key + client)) reads.set(key + client, values[key]);
          if (read === undefined) return [];
          values[key] = read + 1;
          return [{ at, type: "counted", client, op: `${client}#${at}`, key, read }];
        });
        expect(figuresOf(history).lostUpdates).toBe(history.length - values.a - values.b);
      },
    ),
    { numRuns: 300 },
  );
});

test("a write is stale once a larger fence was granted for its key", async () => {
  await fc.assert(
    fc.property(
      anyCalls,
      fc.array(fc.tuple(fc.constantFrom(...TIMES), fc.constantFrom(...KEYS), step(30), fc.boolean())),
      (calls, all) => {
        const writes = all.map(
          ([at, key, fence, isStored]) =>
            ({ at, type: "write", client: "c", op: "c#1", key, fence, isStored }) as const,
        );
        const stale = writes.filter(({ at, key, fence }) =>
          calls.some(
            ({ keys = [], to, heldUntil }) =>
              heldUntil !== undefined && keys.includes(key) && to < at && to > fence,
          ),
        );
        expect(figures(calls, writes)).toMatchObject({
          writes: writes.length,
          staleWrites: stale.length,
          staleWritesRefused: stale.filter(({ isStored }) => !isStored).length,
        });
      },
    ),
  );
});

test("a run's summary adds up the counts, and has the worst of each time that was measured", () => {
  const fault = (name: string): HistoryEvent => ({ at: 1, type: "fault", fault: name, target: "n1" });
  const extended: HistoryEvent = {
    at: 2,
    type: "extended",
    client: "c",
    op: "c#9",
    startedAt: 1,
    startedBy: 1,
    until: 9,
  };
  const runs = [
    forgedRun({
      claims: [
        ["c1", 700, 900, { askedAt: 0 }],
        ["c2", 800, 1_000],
      ],
      events: [fault("delay 30 ms"), extended],
    }),
    forgedRun({
      claims: [["c1", 300, 900, { askedAt: 0 }]],
      events: [fault("delay 200 ms"), fault("kill"), healed(100)],
    }),
  ].map(recordOf);
  expect(summaryOf(runs)).toMatchObject({
    acquires: 3,
    leases: 3,
    extensions: 1,
    overlapMs: 100,
    faults: { delay: 2, kill: 1 },
    worstUnavailableMs: 700,
    longestRecoveryMs: 200,
    leastSignalMarginMs: null,
  });
  expect(summaryOf(runs.slice(0, 1)).longestRecoveryMs).toBeNull();
});
