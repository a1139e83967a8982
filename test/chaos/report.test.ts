/** Checks the layout of reports in a browser, in both colour schemes, at desktop and phone widths. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { CONTESTANTS } from "../../benchmarks/chaos/contestants.ts";
import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { renderReport } from "../harness/chaos-report.ts";
import { type ReportAbout, comparisonReportOf, reportOf } from "../../lab/chaos/report/report.ts";
import type { ScenarioResult } from "../../lab/chaos/results/result.ts";
import { runIn } from "../../lab/chaos/run/runner.ts";
import { SCENARIOS } from "../../lab/chaos/scenarios/index.ts";
import { SimulatedWorld, simulationObstacleTo } from "../../lab/chaos/simulated/simulated-world.ts";
import { entriesOf, SCRIPTS } from "../../lab/chaos/compare/comparison.ts";
import { presentComparison } from "../../lab/chaos/compare/presentation.ts";
import { presentModes } from "../../lab/chaos/modes/presentation.ts";
import { forgedModes, PLAN } from "./forged-modes.ts";
import { recordOf } from "../../lab/chaos/results/record.ts";
import { runVerdictOf } from "../../lab/chaos/judge/run-verdict.ts";
import { forgedRun } from "./forged-run.ts";

const executable = ["chromium", "chromium-browser", "google-chrome"]
  .map(onPath)
  .find((path) => path !== undefined);
const why = executable === undefined ? " (not run: no Chromium on PATH)" : "";
const ARGS = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

interface Looks {
  readonly color: string;
  readonly backgroundColor: string;
  readonly overflow: number;
  /** Texts that are beyond the edge of the page, and pairs of labels that touch. */
  readonly cut: readonly string[];
  readonly touching: readonly string[];
  /** By picture: how many labels each of its axes has. */
  readonly labels: readonly number[];
}

/** Runs in the page, which has other globals than the tests. */
const LOOKS = `(() => {
  for (const folded of document.querySelectorAll("details")) folded.open = true;
  const { color, backgroundColor } = getComputedStyle(document.body);
  const { scrollWidth, clientWidth } = document.documentElement;
  const shown = (root, names) => [...root.querySelectorAll(names)]
    .map((each) => ({ text: each.textContent, box: each.getBoundingClientRect() }))
    .filter(({ box }) => box.width > 0);
  const touch = (a, b) => a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom;
  const pictures = [...document.querySelectorAll("svg.timeline, svg.calls")].filter((each) => !each.closest(".on-demand > :not(:target)"));
  return {
    color, backgroundColor, overflow: scrollWidth - clientWidth,
    cut: shown(document, "svg text, th, td, li, p, dd, .value")
      .filter(({ box }) => box.right > clientWidth || box.left < 0).map(({ text }) => text),
    touching: pictures.flatMap((picture) => {
      const all = shown(picture, picture.matches(".timeline") ? "text:not(.cut)" : ".tick, .y, .lane");
      return all.flatMap((a, index) => all.slice(index + 1).filter((b) => touch(a.box, b.box)).map((b) => a.text + " | " + b.text));
    }),
    labels: pictures.map((picture) => shown(picture, ".tick").length),
  };
})()`;

const PAGES = ["report", "comparison", "modes"] as const;
const SCREENS = [
  ["light", 1_400],
  ["dark", 1_400],
  ["light", 420],
  ["dark", 420],
] as const;

describe.skipIf(executable === undefined)(`report pages in a browser${why}`, () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-report-"));
  const addressOf = (page: string): string => pathToFileURL(join(folder, `${page}.html`)).href;
  let browser: Browser;
  let results: readonly ScenarioResult[] = [];

  beforeAll(async () => {
    results = await simulatedResults();
    const about = {
      title: "Chaos",
      startedAt: new Date().toISOString(),
      seed: "1",
      command: "x",
      environment: {},
    };
    writeFileSync(join(folder, "report.html"), renderReport(results, about));
    writeFileSync(join(folder, "comparison.html"), comparisonPage(about));
    const modes = forgedModes();
    writeFileSync(
      join(folder, "modes.html"),
      comparisonReportOf(modes, about, runVerdictOf([], {}), presentModes(PLAN, modes)),
    );
    browser = await chromium.launch({ executablePath: executable ?? "", args: ARGS });
  });
  afterAll(async () => {
    await browser?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  test.each(PAGES.flatMap((page) => SCREENS.map((screen) => [page, ...screen] as const)))(
    "the %s page renders without overflow or overlapping labels in %s mode at %i px",
    async (page, colorScheme, width) => {
      const tab = await browser.newPage({ colorScheme, viewport: { width, height: 900 } });
      const complaints: string[] = [];
      const requests: string[] = [];
      tab.on("console", (message) => complaints.push(message.text()));
      tab.on("pageerror", (error) => complaints.push(String(error)));
      tab.on("request", (request) => requests.push(request.url()));
      await tab.goto(addressOf(page), { timeout: 120_000 });

      const looks = await tab.evaluate<Looks>(LOOKS);
      expect(looks.overflow).toBe(0);
      expect(looks.backgroundColor === "rgb(255, 255, 255)").toBe(colorScheme === "light");
      expect(looks.color).not.toBe(looks.backgroundColor);
      expect([looks.cut, looks.touching]).toEqual([[], []]);
      expect(looks.labels.length).toBeGreaterThan(0);
      expect(Math.min(...looks.labels)).toBeGreaterThanOrEqual(3);
      expect(complaints).toEqual([]);
      expect(requests).toEqual([addressOf(page)]);
      await tab.close();
    },
  );

  test("on a phone, a verdict with a remedy and a caveat has a headline of at most three lines", async () => {
    const remedy =
      "a paused holder may have written after its lock had passed to another; send the fence with every write";
    const run = forgedRun({
      claims: [
        ["c1", 0, 9_000],
        ["c2", 5_000, 20_000],
      ],
    });
    const result = { ...run, remedy, scenario: { ...run.scenario, name: "servers-restart-empty" } };
    const verdict = runVerdictOf([recordOf(result)], { caveat: "Your data is not judged" });
    const tab = await browser.newPage({ viewport: { width: 375, height: 667 } });
    await tab.setContent(
      reportOf([result], { title: "", startedAt: "", seed: "", command: "", environment: {} }, verdict),
    );
    const lines = await tab.evaluate<number>(
      `(() => { const h1 = document.querySelector("h1"); return h1.offsetHeight / parseFloat(getComputedStyle(h1).lineHeight); })()`,
    );
    expect(Math.round(lines)).toBeLessThanOrEqual(3);
    expect(await tab.locator(".reasons").textContent()).toContain(remedy);
    await tab.close();
  });

  test("on a phone, the comparison shows the lock count and the worst overlap without scrolling", async () => {
    const tab = await browser.newPage({ viewport: { width: 375, height: 667 } });
    await tab.goto(addressOf("comparison"));
    expect(await tab.title()).toMatch(
      new RegExp(`^FAILED: two holders with \\d+ locks; .*; of ${CONTESTANTS.length} locks`),
    );
    expect(await tab.locator("h1").textContent()).toMatch(/^\d+ locks broke/);
    const { y = NaN, height = NaN } =
      (await tab.locator("header svg.calls .two:has(title)").first().boundingBox()) ?? {};
    expect(y + height).toBeLessThan(667);
    await tab.close();
  });

  test.for([375, 1_366])(
    "at %i px, the picture of the modes fits the first screen, and a figure leads to its timeline",
    async (width) => {
      const tab = await browser.newPage({ viewport: { width, height: 667 } });
      await tab.goto(addressOf("modes"));
      const { y = NaN, height = NaN } = (await tab.locator("svg.calls").boundingBox()) ?? {};
      expect(y + height).toBeLessThan(667);
      expect(await tab.locator("svg.timeline:visible").count()).toBe(0);
      await tab.locator(".cost").first().click();
      expect(await tab.locator(".scenario:visible h2").allTextContents()).toEqual(["calm/single passed"]);
      expect(await tab.evaluate<Looks>(LOOKS)).toMatchObject({ overflow: 0, cut: [], touching: [] });
      await tab.close();
    },
  );

  test("the report has a timeline with a lock hold for every scenario that ran", async () => {
    const tab = await browser.newPage();
    await tab.goto(addressOf("report"));
    const finished = results.filter(({ verdict }) => verdict !== "not run").length;
    expect(await tab.locator("main svg.timeline").count()).toBe(finished);
    expect(await tab.locator("main svg.timeline:has(rect.hold)").count()).toBe(finished);
    await tab.close();
  });
});

function comparisonPage(about: ReportAbout): string {
  const played = entriesOf(CONTESTANTS, SCRIPTS.slice(0, 2), "1").map((entry, index) => {
    const run = forgedRun({
      scenario: { ...entry.scenario, work: { kind: "mutex" } },
      claims: [
        ["c1", 0, 9_000],
        ["c2", 5_000, 20_000],
      ],
    });
    const measured = { "acquire ms": 10 ** (index % 11), outcome: "refused: the lock could not be acquired" };
    const result: ScenarioResult =
      index % 4 === 3
        ? { verdict: "not run", scenario: run.scenario, reason: "it is not installed" }
        : { ...run, measured };
    return { ...entry, result };
  });
  const results = played.map(({ result }) => result);
  const shown = presentComparison(played, results);
  return comparisonReportOf(results, about, runVerdictOf(results.map(recordOf), shown), shown);
}

function simulatedResults(): Promise<ScenarioResult[]> {
  const some = SCENARIOS.filter((_, index) => index % 5 === 0);
  return Promise.all(
    some.map(async (scenario) => {
      const reason = simulationObstacleTo(scenario);
      if (reason !== undefined) return { verdict: "not run", scenario, reason } as const;
      const world = new SimulatedWorld(scenario, "1");
      return world.run(runIn(world, scenario, "1"));
    }),
  );
}
