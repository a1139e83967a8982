/** The referee on forged runs: what fails, in which words, and what a pause or a busy machine explains. */
import { expect, test } from "vitest";

import { doubt } from "../../../../lab/chaos/judge/doubt.ts";
import { runVerdictOf } from "../../../../lab/chaos/judge/run-verdict.ts";
import { checked } from "../../../../lab/chaos/judge/user-check.ts";
import { recordOf } from "../../../../lab/chaos/results/record.ts";
import type { PlayedScenario } from "../../../../lab/chaos/results/result.ts";
import type { HistoryEvent } from "../../../../lab/history/history.ts";
import { renderReport } from "../../../harness/chaos-report.ts";
import { forgedRun } from "../../../chaos/forged-run.ts";

const fault = (at: number, name: string, target: string): HistoryEvent => ({
  at,
  type: "fault",
  fault: name,
  target,
});
const stopped = (from: number, to: number): HistoryEvent[] =>
  [from, to].map((at) => ({ at, type: "condition", target: "c1", condition: "stopped", isOn: at === from }));
const [FIRST, SECOND] = [
  ["c1", 0, 5_000],
  ["c2", 1_100, 9_000],
] as const;
const TWO = { claims: [FIRST, SECOND], events: [fault(500, "restart empty", "n2")] };

test("reports two holders with the suspected cause, the duration and the preceding fault", () => {
  const { verdict, worst } = forgedRun({ ...TWO, mistake: "forgot" });
  expect([verdict, worst?.words]).toEqual([
    "failed",
    "forgot: two holders for 3.9 s after a node restarted empty",
  ]);
});

test("an expected overlap is the worst moment of a run that passes, but never the reason of a failure", () => {
  const named = (run: PlayedScenario, name: string, breaks?: string) => ({
    ...run,
    scenario: { ...run.scenario, name, expect: breaks === undefined ? {} : { breaks } },
  });
  const expected = named(forgedRun({ ...TWO, promises: [] }), "expected", "servers keep their data");
  const slow = named(forgedRun({ claims: [["c1", 9_000, 9_100, { askedAt: 0 }]] }), "slow");
  const unmet = named(forgedRun({ claims: [FIRST], unmet: ["c1 never got a loss signal"] }), "unmet");
  const about = { title: "", startedAt: "", seed: "", command: "", environment: {} };
  const caption = (...runs: PlayedScenario[]) =>
    /<figcaption>(.*?)<\/figcaption>/.exec(renderReport(runs, about))?.[1]?.replaceAll(/<.*?>/g, "");
  expect(caption(slow, expected)).toMatch(/^Worst moment, in expected: .*two holders for 3.9 s/);
  expect(caption(expected, unmet)).toBe("Worst moment, in unmet: c1 never got a loss signal");
  expect(caption(slow, slow)).toBe("Longest outage, in slow: the lock was unavailable for 9.0 s");
  const both = forgedRun({ ...TWO, promises: [], unmet: ["c1 never got a loss signal"] });
  expect(recordOf(both).reasons[0]).toBe("c1 never got a loss signal");
});

test("a killed holder's lock that another client has taken since is not said to last for ever", () => {
  const words = (...later: [string, number, number][]) =>
    forgedRun({
      claims: [["c1", 10, 110], ...later],
      events: [fault(100, "kill a client", "c1")],
      waits: ["too few leases"],
    }).worst?.words;
  expect(words()).toContain("does not expire");
  expect(words(["c2", 15_000, 21_000])).toBe("no client got the lock for 14.9 s after c1 was killed");
});

test("tolerates an overlap within the reply latency at expiry, but not in the middle of a lease", () => {
  const verdict = (until: number) =>
    forgedRun({ claims: [["c1", 50, 1_120, { askedAt: 0, until }], SECOND] }).verdict;
  expect([verdict(1_120), verdict(2_000)]).toEqual(["passed", "failed"]);
});

test("a stopped process doesn't count as a holder, unless it keeps claiming the lock after it resumes", () => {
  const verdict = (endsAt: number) =>
    forgedRun({ claims: [["c1", 0, endsAt], SECOND], events: stopped(100, 3_000) }).verdict;
  expect([50, 3_020, 4_000].map(verdict)).toEqual(["passed", "passed", "failed"]);
});

test("a repeated fence is a violation only between different clients", () => {
  const worst = (client: string) =>
    forgedRun({
      claims: [
        ["c1", 10, 15, { fence: 7, askedAt: 10.4 }],
        [client, 30, 40, { fence: 7 }],
      ],
    }).worst?.words;
  expect(worst("c1")).toBeUndefined();
  expect(worst("c2")).toContain("no larger fence");
});

test("a failed check does not blame the lock for the wait until a long TTL expired", () => {
  const run = forgedRun({ claims: [["c1", 10, 110]], events: [fault(100, "kill a client", "c1")] });
  const failures = ["the check failed"];
  expect(recordOf({ ...run, verdict: "failed", hasFailedCheck: true, failures }).reasons).toEqual(failures);
});

test("reports a lock that never expires after its holder is killed, with the nearest fault", () => {
  const run = (...events: HistoryEvent[]) => ({
    claims: [["c1", 10, 110] as const],
    events: [fault(100, "kill a client", "c1"), ...events],
    waits: ["no lock"],
  });
  expect(forgedRun(run()).worst?.words).toBe(
    "left a lock that does not expire: no client got the lock for 21.0 s after c1 was killed",
  );
  expect(forgedRun(run(fault(4_900, "kill a client", "c2"))).worst?.words).toContain(
    "21.0 s after c1 was killed",
  );
  expect(forgedRun(run(fault(111, "kill a client", "c2"))).worst?.words).toContain(
    "21.0 s after c2 was killed",
  );
  expect(forgedRun({ ...run(), claims: [["c1", 10, 15_000]] }).worst).toBeUndefined();
  expect(forgedRun({ ...run(), stalls: [{ who: "c2", from: 6_000, to: 6_900 }] }).verdict).toBe("failed");
});

test("a machine stall excuses an overlap only if it could have delayed one round trip by that long", () => {
  const stalls = ["c1", "c2", "c3", "referee"].map((who) => ({ who, from: 2_000, to: 2_900 }));
  const many = Array.from({ length: 50 }, (_, index) => ({
    who: "c1",
    from: 100 * index,
    to: 100 * index + 95,
  }));
  expect([stalls, many].map((some) => forgedRun({ ...TWO, stalls: some }).verdict)).toEqual([
    "failed",
    "failed",
  ]);
  const long = [{ who: "referee", from: 0, to: 4_500 }];
  expect(forgedRun({ ...TWO, stalls: long })).toMatchObject({
    verdict: "not judged",
    reason: "this machine stalled for 4500 ms; run it again on a less busy machine",
  });
  const both = forgedRun({ claims: [FIRST, SECOND, ["c3", 8_000, 9_000]], stalls: long });
  expect(both).toMatchObject({ verdict: "failed", worst: { from: 8_000, to: 9_000 } });
});

test("a busy machine turns a pass into 'not judged', but leaves a failure as it is", () => {
  expect([{}, TWO].map((run) => forgedRun({ ...run, doubt: doubt("busy", "wait") }).verdict)).toEqual([
    "not judged",
    "failed",
  ]);
});

test("a worker fails for running past its lease's expiry, unless it was paused or the machine stalled", () => {
  const late = { claims: [["c1", 0, 1_600, { until: 1_000 }]], judgesWork: true } as const;
  expect(forgedRun(late)).toMatchObject({
    verdict: "failed",
    failures: [expect.stringContaining("without its lock for 600 ms")],
  });
  const paused = forgedRun({ ...late, events: stopped(100, 1_590) });
  expect([paused.verdict, paused.warning]).toEqual(["passed", expect.stringContaining("add expect.check")]);
  expect(forgedRun({ ...late, stalls: [{ who: "c1", from: 900, to: 1_590 }] }).verdict).toBe("not judged");
});

const APPLICATION = {
  scenario: { name: "a", title: "", work: { kind: "mutex", program: ["node"] }, steps: [], expect: {} },
  evidence: { faults: 1, faultsAtWork: 1, faultsContended: 1, rivalCalls: 1 },
  used: { library: "holdfast", ttlsMs: [1_000], restartGuards: ["trust"] },
  judgesWork: true,
} as const;

test("late work of an application is a finding, unless chaos paused it or the machine stalled", () => {
  const late = { ...APPLICATION, claims: [["c1", 0, 1_600, { until: 1_000 }]] } as const;
  expect(forgedRun(late).finding).toContain("went on for 600 ms");
  for (const more of [{ events: stopped(100, 1_590) }, { stalls: [{ who: "c1", from: 900, to: 1_590 }] }])
    expect(forgedRun({ ...late, ...more })).toMatchObject({
      verdict: "passed",
      finding: undefined,
      warning: expect.stringContaining("finished a step") as string,
    });
});

test.each([
  ["stop", /^a paused holder .* fence/],
  ["kill a client", /^a holder was killed .* idempotency key/],
  ["take the keys", /^the program may have worked without the lock/],
  ["delay", /^no fault explains it/],
])("names the likely remedy for a check that fails after the fault %j", async (name, remedy) => {
  const run = forgedRun({
    ...APPLICATION,
    scenario: {
      ...APPLICATION.scenario,
      expect: { check: "data:text/javascript,export default () => false//" },
    },
    claims: [["c1", 0, 500]],
    events: [fault(100, name, "c1")],
  });
  expect(run.remedy).toBeUndefined();
  const record = recordOf(await checked(run));
  expect(record.remedy).toMatch(remedy);
  expect(runVerdictOf([record], {}).headline).toContain(record.remedy);
});

test("the remedy for two holders under trust is the strict guard", () => {
  expect(forgedRun({ ...APPLICATION, ...TWO }).remedy).toContain('restartGuard: "strict"');
});
