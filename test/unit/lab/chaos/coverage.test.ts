/** What a scenario has shown about an application, on forged histories. */
import { expect, test } from "vitest";

import { noLockFault } from "../../../../lab/chaos/definition/faults.ts";
import type { Fault, Scenario } from "../../../../lab/chaos/definition/scenario.ts";
import { applicationCoverage } from "../../../../lab/chaos/judge/coverage.ts";
import type { ClientNote, Note } from "../../../../lab/chaos/run/notes.ts";
import { subjectOf } from "../../../../lab/chaos/subject/subject.ts";
import type { HistoryEvent } from "../../../../lab/history/history.ts";

const SCENARIO: Scenario = {
  name: "a",
  title: "",
  work: { kind: "mutex", program: ["node"] },
  steps: [],
  expect: {},
};
const STOP: Fault = { do: "stop", clients: [1] };

/** The lease is valid for 1,000 ms. */
function hold(client: string, key: string, at: number, to: number): HistoryEvent[] {
  const [fact, keys] = [{ client, op: `${client}#w${at}` }, [key]];
  const grant = {
    holder: "h",
    fence: at,
    quorum: 0,
    until: at + 1_000,
    remainingMs: 1_000,
    minValidityMs: 0,
  };
  return [
    { ...fact, at, type: "acquiring", keys, mustSucceed: false },
    { ...fact, at, type: "acquired", keys, ...grant },
    { ...fact, at: to, type: "releasing" },
  ];
}

type Faults = readonly (readonly [Fault, from: number, to: number])[];

function coverage(
  events: HistoryEvent[],
  faults: Faults,
  notes: readonly ClientNote[] = [],
  scenario = SCENARIO,
) {
  const history = events.toSorted((a, b) => a.at - b.at);
  const placed = faults.map(([fault, from, to]) => ({ fault, from, to }));
  const scene = { notes, lastErrors: new Map<string, string>(), subject: subjectOf(scenario) };
  return applicationCoverage(
    { scenario, history, faults: placed, unplaced: undefined, isStarved: false },
    scene,
  );
}

const PAUSED = hold("c1", "a", 1_000, 3_000);
const PAUSE: Faults = [[STOP, 1_010, 2_990]];

test("counts the calls of other copies for the holder's key while the fault lasts", () => {
  const others = [
    hold("c2", "a", 2_100, 2_200),
    hold("c3", "a", 2_300, 2_400),
    hold("c2", "b", 2_500, 2_600),
    hold("c2", "a", 9_000, 9_100),
  ];
  expect(coverage([...PAUSED, ...others.flat()], PAUSE)).toMatchObject({
    evidence: { faults: 1, faultsAtWork: 1, faultsContended: 1, rivalCalls: 2 },
    untested: undefined,
    unlucky: undefined,
  });
});

test("a copy that is still waiting has wanted the key, and the holder's own requests do not count", () => {
  const calls = (client: string) =>
    coverage(PAUSED, PAUSE, [{ client, type: "wants", key: "a", at: 1_500 }]).evidence.rivalCalls;
  expect(["c2", "c1"].map(calls)).toEqual([1, 0]);
});

test("without a rival, a scenario is worth repeating only if copies share keys at other times", () => {
  const later = (key: string) => coverage([...PAUSED, ...hold("c2", key, 9_000, 9_100)], PAUSE);
  expect(later("a")).toMatchObject({
    untested: undefined,
    unlucky: expect.stringContaining('no other copy wanted "a"') as string,
  });
  expect(later("b").untested).toContain("no two copies ever wanted the same key");
});

test("the next holder after a kill is a rival, even if it is the restarted copy and comes late", () => {
  const events = [...PAUSED, ...hold("c1", "a", 9_000, 9_100)];
  expect(
    coverage(events, [[{ do: "kill a client", clients: [1] }, 1_010, 2_990]]).evidence.faultsContended,
  ).toBe(1);
});

test("a contended pause does not stand in for a failover that met no holder", () => {
  const events = [...PAUSED, ...hold("c2", "a", 2_100, 2_200)];
  const { unlucky } = coverage(events, [...PAUSE, [{ do: "become the primary", nodes: [2] }, 5_000, 6_000]]);
  expect(unlucky).toContain("no fault met a holder at work");
});

test.each([
  ["trust", expect.stringContaining("raise the TTL")],
  ["strict", undefined],
])("under %s, a lease that expired during the failover gives %o", (restartGuard, untested) => {
  const events = [...PAUSED, ...hold("c2", "a", 2_100, 2_200)];
  const faults: Faults = [...PAUSE, [{ do: "become the primary", nodes: [2] }, 1_020, 2_500]];
  const notes = [{ client: "c1", type: "settings", ttlMs: 1_000, restartGuard } as const];
  expect(
    coverage(events, faults, notes, { ...SCENARIO, cluster: { failover: "sentinel" } }).untested,
  ).toEqual(untested);
});

const STARTED = { type: "started" } as const;
const LISTENS = { type: "listens", port: 3_000 } as const;
const served = (port: number, ...replies: [string, number][]) =>
  ({ type: "served", port, replies: new Map(replies) }) as const;

test.each<[Note[], string]>([
  [[], "started no Node.js process"],
  [
    [STARTED, LISTENS, { type: "exit", words: "ended: EADDRINUSE", at: 0 }],
    "got no requests; send some with --request",
  ],
  [[STARTED, LISTENS, served(4_000)], "not on the one in PORT; name your variable"],
  [[STARTED, LISTENS, served(3_000, ["404", 7])], "answered its requests with 404 (7×)"],
  [
    [STARTED, served(3_000), { type: "load", failure: "ended with exit code 127" }],
    "the load tool ended with exit code 127",
  ],
  [[STARTED, { type: "dialled", place: "localhost:6379" }], "only to localhost:6379; create the locker"],
  [[STARTED, { type: "locker" }], "never asked for a lock; if it runs on a schedule"],
  [[STARTED, { type: "dialled" }], "sent nothing that chaos knows as a lock"],
])("names the cause and the remedy for a program that took no lock (%#)", (notes, words) => {
  expect(
    coverage(
      [],
      [],
      notes.map((note) => ({ ...note, client: "c1" })),
    ).untested,
  ).toContain(words);
});

const CONTENDED = [...PAUSED, ...hold("c2", "a", 2_100, 2_200)];
const CHECKED = { ...SCENARIO, expect: { check: ["true"] } };

test("only a check can judge holds that leave work running, and the message says so", () => {
  const notes = ["c1#w1000", "c2#w2100"].map(
    (op) => ({ client: "c1", type: "empty", op, leavesWork: true }) as const,
  );
  expect(coverage(CONTENDED, PAUSE, notes).untested).toContain("add --check");
  expect(coverage(CONTENDED, PAUSE, notes, CHECKED)).toMatchObject({
    untested: undefined,
    unlucky: undefined,
    warnings: [expect.stringContaining("start it after the function")],
  });
});

test("a call that the program aborts has met a fault only while the fault lasts", () => {
  const met = (at: number, fault: Fault) =>
    coverage(CONTENDED, [[fault, 1_010, 2_990]], [{ client: "c2", type: "failed", failure: "aborted", at }])
      .evidence.met;
  const cut = { do: "cut", nodes: [1] } as const;
  expect([met(2_000, STOP), met(2_000, cut), met(4_000, cut)]).toEqual([["refusal"], ["outage"], []]);
});

test.each<[string, Note[], Fault, number]>([
  ["a service that crashes in an outage", [], { do: "cut", nodes: [1] }, 1],
  ["a job that fails in an outage", [{ type: "finished" }], { do: "cut", nodes: [1] }, 0],
  ["a leader that gives up without permissions", [], noLockFault("forbid writes", [1]), 0],
])("counts the warnings of %s", (_, more, fault, count) => {
  const notes = [...more, { type: "exit", words: "ended", at: 2_500 } as const].map((note) => ({
    ...note,
    client: "c2",
  }));
  expect(coverage(CONTENDED, [[fault, 1_010, 2_990]], notes).warnings).toHaveLength(count);
});
