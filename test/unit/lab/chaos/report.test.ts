/** Rendering and escaping of reports, from hand-written histories. */
import { describe, expect, test } from "vitest";

import { figuresOf } from "../../../../lab/chaos/results/figures.ts";
import { unmet } from "../../../../lab/chaos/judge/outcomes.ts";
import { renderReport } from "../../../harness/chaos-report.ts";
import type { ReportAbout } from "../../../../lab/chaos/report/report.ts";
import { renderTable } from "../../../../lab/chaos/report/table.ts";
import type { FinishedScenario, ScenarioResult } from "../../../../lab/chaos/results/result.ts";
import type { Outcome, Scenario } from "../../../../lab/chaos/definition/scenario.ts";
import type { History, HistoryEvent } from "../../../../lab/history/history.ts";

const ABOUT: ReportAbout = {
  title: "Chaos",
  startedAt: "2026-01-02T03:04:05.000Z",
  seed: "7",
  command: "npm run chaos -- --seed 7",
  environment: { node: "v20" },
};

const SCENARIO: Scenario = {
  name: "example",
  title: "Something happens.",
  work: { kind: "register" },
  steps: [],
  expect: {},
};

interface LeaseTimes {
  readonly asked: number;
  readonly from: number;
  readonly until: number;
  readonly released?: number;
  readonly fence: number;
}

function lease(op: string, { asked, from, until, released, fence }: LeaseTimes): HistoryEvent[] {
  const fact = { client: op.slice(0, 2), op };
  const terms = { keys: ["k"], holder: op, fence, quorum: 2, remainingMs: until - from, minValidityMs: 0 };
  return [
    { ...fact, at: asked, type: "acquiring", keys: ["k"], mustSucceed: false },
    { ...fact, at: from, type: "acquired", until, ...terms },
    ...(released === undefined ? [] : [{ ...fact, at: released, type: "releasing" } as const]),
  ];
}

/** c1 holds from 100 to 500 and c2 from 400 to 700: an overlap of 100 ms. */
const OVERLAPPING: HistoryEvent[] = [
  ...lease("c1#1", { asked: 90, from: 100, until: 500, fence: 1 }),
  ...lease("c2#1", { asked: 150, from: 400, until: 900, released: 700, fence: 2 }),
  { at: 450, type: "write", client: "c1", op: "c1#1", key: "k", fence: 1, isStored: true },
  { at: 460, type: "lost", client: "c1", op: "c1#1", cause: "expired", until: 500 },
  { at: 600, type: "write", client: "c1", op: "c1#1", key: "k", fence: 1, isStored: false },
].toSorted((a, b) => a.at - b.at) as HistoryEvent[];

function finished(history: HistoryEvent[], more: Partial<FinishedScenario> = {}): FinishedScenario {
  return {
    verdict: "passed",
    scenario: SCENARIO,
    seed: "7",
    nodes: ["n1"],
    clients: ["c1", "c2"],
    startedAt: 0,
    endedAt: 1_000,
    history,
    violations: [],
    failures: [],
    figures: figuresOf(history),
    ...more,
  };
}

function count(page: string, text: string): number {
  return page.split(text).length - 1;
}

describe("figures", () => {
  test("computes overlap, signal margin, stale writes and wait times from a history", () => {
    const figures = figuresOf(OVERLAPPING);
    expect(figures).toMatchObject({
      acquires: 2,
      leases: 2,
      losses: 1,
      overlapMs: 100,
      signalMarginMs: 40,
      writes: 2,
      staleWrites: 2,
      staleWritesRefused: 1,
      acquireMs: { p50: 250, max: 250 },
      unavailableMs: 10,
    });
  });

  test("concurrent readers don't count as an overlap, but a reader and a writer do", () => {
    const sharing = (...ops: readonly string[]): History =>
      OVERLAPPING.map((event) =>
        event.type === "acquired" && ops.includes(event.op) ? { ...event, shared: event.keys } : event,
      );
    const [first = "", second = ""] = OVERLAPPING.flatMap((event) =>
      event.type === "acquired" ? [event.op] : [],
    );
    expect(figuresOf(sharing(first, second)).overlapMs).toBe(0);
    expect(figuresOf(sharing(first)).overlapMs).toBe(100);
    expect(figuresOf(sharing(second)).overlapMs).toBe(100);
  });

  test("a figure without samples is NaN rather than zero", () => {
    const figures = figuresOf([]);
    expect(figures.signalMarginMs).toBeNaN();
    expect(figures.acquireMs.p50).toBeNaN();
    expect(figures.overlapMs).toBe(0);
  });

  test("counts a lost update when two increments read the same value", () => {
    const counted = (at: number, read: number): HistoryEvent => ({
      at,
      type: "counted",
      client: "c1",
      op: `c1#${at}`,
      key: "k",
      read,
    });
    expect(figuresOf([counted(1, 0), counted(2, 1), counted(3, 1)]).lostUpdates).toBe(1);
  });
});

describe("expected outcomes", () => {
  const unmetBy = (outcome: Outcome, history: HistoryEvent[], stepsAt: number[] = []) =>
    unmet({ scenario: { ...SCENARIO, expect: { outcomes: [outcome] } }, history, stepsAt });
  const cases: [Outcome, string][] = [
    [{ is: "kept", client: 1 }, "should have kept"],
    [{ is: "kept", client: 3 }, "never had a lease"],
    [{ is: "told in time", client: 2 }, "never got a loss signal"],
    [{ is: "leases", atLeast: 3 }, "2 leases, expected at least 3"],
    [{ is: "leases", client: 1, atMost: 0 }, "1 leases, expected at most 0"],
    [{ is: "leases", afterStep: 1, atLeast: 2 }, "1 leases, expected at least 2"],
    [{ is: "nothing granted", afterStep: 1, forMs: 100 }, "expected none for 100 ms"],
    [{ is: "refused with", code: "QUORUM_UNREACHABLE" }, "no client was refused"],
    [{ is: "everybody had a turn" }, "2 of 30 contenders"],
    [{ is: "late writes refused", atLeast: 2 }, "1 late writes were refused"],
  ];
  test.each(cases)(
    "reports the expected outcome %o as unmet if the history doesn't show it",
    (outcome, words) => {
      expect(unmetBy(outcome, OVERLAPPING, [350]).join()).toContain(words);
    },
  );

  test("a loss signalled after the lease expired fails the 'told in time' outcome", () => {
    const late = OVERLAPPING.map((event) => (event.type === "lost" ? { ...event, at: 501 } : event));
    expect(unmetBy({ is: "told in time", client: 1 }, late).join()).toContain("after its end");
    expect(unmetBy({ is: "told in time", client: 1 }, OVERLAPPING)).toEqual([]);
  });
});

describe("the HTML report", () => {
  const page = renderReport([finished(OVERLAPPING, { startedAt: 50, endedAt: 750 })], ABOUT);

  test("the timeline draws an overlap as one band at the right position", () => {
    const bands = [...page.matchAll(/<rect x="([\d.]+)%" width="([\d.]+)%"[^>]*class="overlap"/g)];
    expect(bands.map(([, x, width]) => [Number(x), Number(width)])).toEqual([[50, 14.29]]);
  });

  test("the timeline labels a loss with the validity that was left", () => {
    expect(page).toContain(">40 ms</text>");
  });

  test("the timeline puts the 'healed' label on the side of its line that has room", () => {
    const holding = lease("c1#1", { asked: 0, from: 1, until: 1_000, fence: 1 });
    const [early, late] = [500, 995].map((at) =>
      renderReport([finished([...holding, { at, type: "healed" }])], ABOUT),
    );
    expect(early).toMatch(/text-anchor="start"[^>]*>healed</);
    expect(late).toMatch(/text-anchor="end"[^>]*>healed</);
  });

  test("the timeline distinguishes stored writes from refused writes", () => {
    const timeline = page.slice(page.indexOf('class="timeline"'));
    expect(count(timeline, 'class="write"')).toBe(1);
    expect(count(timeline, 'class="write refused"')).toBe(1);
  });

  test("the report escapes HTML in titles and failure messages", () => {
    const scenario: Scenario = { ...SCENARIO, name: "a&b", title: "<script>alert('1')</script>" };
    const failures = ['<img src=x onerror="alert(1)">'];
    const hostile = renderReport([finished([], { scenario, failures, verdict: "failed" })], {
      ...ABOUT,
      title: "</title><b>",
    });
    expect(hostile).not.toMatch(/<script|<img|<b>/);
    expect(hostile).toContain("&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;");
  });

  test("the report is self-contained, without scripts or external URLs", () => {
    expect(page).not.toMatch(/https?:|<script|<link|@import|url\((?!#)/);
  });

  test("the report gives the reason for a skipped scenario, and doesn't count it as passed", () => {
    const results: ScenarioResult[] = [
      finished([]),
      { verdict: "not run", scenario: { ...SCENARIO, name: "other" }, reason: "no namespaces here" },
    ];
    expect(renderReport(results, ABOUT)).toContain("1 passed, 0 failed, 1 not run");
    expect(renderReport(results, ABOUT)).toContain("no namespaces here");
    expect(renderTable(results)).toContain("not run: no namespaces here");
    expect(renderTable(results)).not.toContain("NaN");
    expect(renderReport(results, ABOUT)).not.toContain("NaN");
  });

  test("the report for 20,000 events stays under 400 kB", { tags: "slow" }, () => {
    const many = Array.from({ length: 5_000 }, (_, index) => {
      const at = index * 12;
      return [
        ...lease(`c1#${index}`, {
          asked: at,
          from: at + 1,
          until: at + 900,
          released: at + 10,
          fence: index,
        }),
        {
          at: at + 5,
          type: "write",
          client: "c1",
          op: `c1#${index}`,
          key: "k",
          fence: index,
          isStored: true,
        },
      ] as HistoryEvent[];
    }).flat();
    expect(renderReport([finished(many, { endedAt: 60_000 })], ABOUT).length).toBeLessThan(400_000);
  });
});
