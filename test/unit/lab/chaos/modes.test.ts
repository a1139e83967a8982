/** What `chaos --modes` plans and concludes, and that no figure of a report misleads. */
import { expect, test } from "vitest";

import { argumentsIn, HELP } from "../../../../lab/chaos/command/command-arguments.ts";
import { guardCautions } from "../../../../lab/chaos/command/guard-cautions.ts";
import { isDistorted } from "../../../../lab/chaos/judge/interference.ts";
import { runVerdictOf } from "../../../../lab/chaos/judge/run-verdict.ts";
import { planOfModes } from "../../../../lab/chaos/modes/plan.ts";
import { presentModes } from "../../../../lab/chaos/modes/presentation.ts";
import { callsPicture } from "../../../../lab/chaos/report/calls.ts";
import { renderReport } from "../../../harness/chaos-report.ts";
import { recordOf } from "../../../../lab/chaos/results/record.ts";
import type { ScenarioResult } from "../../../../lab/chaos/results/result.ts";
import { forgedModes, PLAN, USUAL } from "../../../chaos/forged-modes.ts";
import { forgedRun } from "../../../chaos/forged-run.ts";

const said = (results: readonly ScenarioResult[]) => presentModes(PLAN, results).text.replaceAll(/\s+/g, " ");
const changed = (name: string, change: object) =>
  forgedModes().map((each) => (each.scenario.name === name ? { ...each, ...change } : each));

test("the answer fits a terminal, and names the winner's price and its equals", () => {
  const lines = presentModes(PLAN, forgedModes()).text.split("\n");
  expect(lines.length).toBeLessThanOrEqual(20);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  expect(said(forgedModes())).toContain("single, trust 1.2 s 1 2 12.0 s 1.00 / 3.0");
  expect(said(forgedModes())).toMatch(
    / Two holders: single with trust \(1.2 s\), redlock on 1 \(8.0 s\) and redis-semaphore on 1 \(1.0 s\)\. This run favors quorum, with waits of up to 20 ms\. It needs 3 servers and takes 4.0 times as long as redlock on 1 for a calm acquire\. redlock on 3 did just as well\. Settings: ttlMs 10.0 s/,
  );
});

test.for([
  [
    { ...USUAL, "hiccups/quorum": { "lost leases": 1 } },
    /favors single, .*redlock on 3 and redis-semaphore on 3 did better/,
  ],
  [{}, /No key had two holders\. This run favors single, /],
  [
    { "failover/single": { "lost leases": 1 } },
    /favors single with trust, .* It doesn't promise one holder after a data loss/,
  ],
  [{ "calm/quorum": { "failed calls": 2 } }, /1.00 \/ 3.0, 2 failed calls/],
] as const)("the answer follows the figures (%#)", ([figures, words]) => {
  expect(said(forgedModes(figures))).toMatch(words);
});

test.for([
  [
    "failover/quorum",
    { verdict: "not run", reason: "SIGINT" },
    /favors no mode.*The figures lack: failover\/quorum\./,
  ],
  ["failover/quorum", { verdict: "failed" }, /favors no mode, since quorum failed a trial/],
  ["failover/redlock on 3", { verdict: "failed", measured: {} }, /favors quorum.* calm acquire\. Settings/],
  [
    "failover/quorum",
    { isStalled: true },
    /quorum 0\? 0\? 0\? 20 ms\? 2.00 \/ 3.0 .*On a machine that stalled/,
  ],
  ["calm/quorum", { isStalled: true }, /2.00 \/ 3.0\?/],
] as const)("the answer admits that %s has %j", ([name, change, words]) => {
  expect(said(changed(name, change))).toMatch(words);
});

test("the run's verdict says whose the overlaps were before it counts no failure", () => {
  const results = forgedModes();
  expect(runVerdictOf(results.map(recordOf), presentModes(PLAN, results)).headline).toMatch(
    /^Passed: the only overlaps, with 3 locks, were expected; "single, trust", redlock on 1 and redis-semaphore on 1 had two holders for up to 8.0 s, where an assumption is broken on purpose: .*; 42 passed, 0 failed; ttlMs 10.0 s/,
  );
});

test("two holders count in a trial that did not reach its end", () => {
  const measured = { "overlap ms": 700, outcome: "failed: a timeout" };
  const results = forgedModes({}).map((each) =>
    each.scenario.name === "failover/quorum" ? { ...each, measured } : each,
  );
  expect(said(results)).toContain("Two holders: quorum (700 ms).");
});

test("stalls distort a measurement by the time that they cover, not by their number", () => {
  const stalls = (to: number) => ["c1", "c2", "n1"].map((who) => ({ who, from: -500, to }));
  expect([40, 60].map((to) => isDistorted({ from: 0, to: 1_000 }, stalls(to)))).toEqual([false, true]);
});

test.for([
  [{}, "single: strict 1; single, trust: trust 1; quorum: strict 3", "ttlMs 10.0 s, "],
  [{ HOLDFAST_TTL_MS: "4000" }, "single: strict 1", "ttlMs 4.0 s (yours)"],
  [{ HOLDFAST_MAX_TTL_MS: "60000" }, "single: strict 1", "maxTtlMs 60.0 s (yours)"],
  [
    { HOLDFAST_MAX_TTL_MS: "60000", HOLDFAST_QUARANTINE_TTL_MS: "30000" },
    "single: strict 1",
    "quarantineTtlMs 30.0 s (yours)",
  ],
  [{ HOLDFAST_RESTART_GUARD: "strict" }, "single: strict 1", 'the row "single"'],
  [{ HOLDFAST_RESTART_GUARD: "trust" }, "single: strict 1", 'the row "single, trust"'],
  [{ HOLDFAST_RESTART_GUARD: "first-use" }, "single, first-use: first-use 1", 'the row "single, first-use"'],
  [
    { HOLDFAST_MODE: "quorum", HOLDFAST_RESTART_GUARD: "trust" },
    "trust 1; quorum, trust: trust 3",
    'the row "quorum, trust"',
  ],
  [
    { HOLDFAST_NODES: [1, 2, 3, 4, 5].map((port) => `redis://127.0.0.1:${port}`).join() },
    "quorum: strict 5",
    'the row "quorum"',
  ],
] as const)("with %j, it compares %s", ([env, rows, note]) => {
  const { locks, settings, notes } = planOfModes(env);
  expect(
    locks.map(({ label, restartGuard, servers }) => `${label}: ${restartGuard} ${servers}`).join("; "),
  ).toContain(rows);
  expect([settings, ...notes].join()).toContain(note);
});

test.for([
  ["--modes --only quorom", 'there is no fault or lock "quorom"'],
  ["--modes --simulated", "--simulated has no effect with --modes"],
  ["--modes --config nothing.json", "cannot be read"],
  ["--config holdfast.json", "--config needs --modes"],
] as const)("%s is refused", ([line, words]) => {
  expect(() => argumentsIn(line.split(" "))).toThrow(words);
});

test("a mistyped mode is refused, since its guard would go to the wrong row", () => {
  expect(() => planOfModes({ HOLDFAST_MODE: "qourum" })).toThrow("mode must be");
});

test("the help begins with three examples that are accepted", () => {
  const examples = [...(HELP.split("\n\n")[1] ?? "").matchAll(/holdfast chaos (.*)/g)];
  expect(examples).toHaveLength(3);
  for (const [, line = ""] of examples) expect(() => argumentsIn(line.split(" "))).not.toThrow();
});

test("the picture marks a failure, an overlap and a fault, and does not grow with the calls", () => {
  const run = forgedRun({
    claims: [
      ["c1", 0, 9_000],
      ["c2", 5_000, 15_000],
    ],
    events: [{ at: 3_000, type: "fault", fault: "kill", target: "n1" }],
  });
  const calls = Array.from({ length: 15_000 }, (_, at) => ({
    from: at,
    to: at + 1,
    hasFailed: at === 7_500,
  }));
  const { text } = callsPicture({ columns: ["any"], lanes: [{ name: "<b>", results: [{ ...run, calls }] }] });
  for (const mark of [
    /"moment" d="M30 /,
    /"two" d="M50 0H90/,
    /x="50%" y="\d+"><path class="failure"/,
    /&lt;b&gt;/,
  ])
    expect(text).toMatch(mark);
  expect(text.length).toBeLessThan(5_000);
});

test("a report's percentiles stand beside the calls that they leave out, and are marked without a verdict", () => {
  const run = forgedRun({ claims: [["c1", 0, 9_000]] });
  const result = {
    ...run,
    verdict: "not judged",
    reason: "stalled",
    figures: { ...run.figures, acquires: 5 },
  } as const;
  const page = renderReport([result], { title: "", startedAt: "", seed: "", command: "", environment: {} });
  expect(page).toContain('0 / 0?</td><td data-name="calls that got no lock">4 of 5?');
  expect(page).toContain("4 of 5 got none; median 0</small> 0 ms?");
});

test.for([
  [{ mode: "single" }, {}, {}, []],
  [{ restartGuard: "trust" }, {}, {}, ['"trust", but createLocker uses "strict" by default']],
  [{}, {}, { HOLDFAST_RESTART_GUARD: "trust" }, ['uses "trust" with your config']],
  [{ mode: "single" }, {}, { HOLDFAST_RESTART_GUARD: "strict" }, []],
  [{ mode: "single" }, { program: ["node"] }, { HOLDFAST_RESTART_GUARD: "strict" }, []],
  [{ mode: "single", restartGuard: "trust" }, {}, {}, ['uses "strict" by default']],
] as const)("a scenario with %j and %j, under %j, gets the cautions %j", ([locker, work, env, words]) => {
  const scenario = { name: "mine", title: "", locker, work, steps: [], expect: {} };
  expect(guardCautions([scenario], env)).toEqual(
    words.map((each) => expect.stringContaining(each) as string),
  );
});
