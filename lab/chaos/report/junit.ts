/** The verdicts as JUnit XML. */
import { printable } from "../../../src/for-lab.ts";
import type { ScenarioRecord } from "../results/record.ts";
import { type Content, type Markup, tag } from "./markup.ts";
import type { RunCheck } from "../judge/run-verdict.ts";
import type { ReportAbout } from "./report.ts";

/** Each check of the run is a test case of its own. */
export function junitOf(
  scenarios: readonly ScenarioRecord[],
  about: Omit<ReportAbout, "environment">,
  checks: readonly RunCheck[] = [],
): string {
  const checked = checks.map(({ name, failure = "" }): ScenarioRecord => {
    return {
      name,
      title: name,
      seed: about.seed,
      verdict: failure ? "failed" : "passed",
      reasons: [failure],
    };
  });
  const records = [...scenarios, ...checked];
  const property = (name: "seed" | "command") => tag("property", { name, value: printable(about[name]) });
  const count = (...verdicts: readonly string[]) =>
    records.filter(({ verdict }) => verdicts.includes(verdict)).length;
  const suite = tag(
    "testsuite",
    {
      name: printable(about.title),
      tests: records.length,
      failures: count("failed"),
      skipped: count("not run", "not judged"),
      time: seconds(records.reduce((sum, { ms = 0 }) => sum + ms, 0)),
      timestamp: about.startedAt,
    },
    tag("properties", {}, property("seed"), property("command")),
    records.map(testCase),
  );
  return `<?xml version="1.0" encoding="UTF-8"?>\n${tag("testsuites", {}, suite).text}\n`;
}

function testCase(record: ScenarioRecord): Markup {
  const { name, ms = 0 } = record;
  return tag(
    "testcase",
    { classname: "holdfast.chaos", name: printable(name), time: seconds(ms) },
    failureOrSkip(record),
  );
}

function failureOrSkip({ verdict, reasons, remedy, seed }: ScenarioRecord): Content {
  const lines = reasons.flatMap((text) => text.split("\n")).map(printable);
  const [message = ""] = lines;
  if (verdict === "passed") return undefined;
  if (verdict !== "failed") return tag("skipped", { message: `${verdict}: ${message}` });
  const advice = remedy === undefined ? [] : [printable(`likely remedy: ${remedy}`)];
  return tag(
    "failure",
    { message: [message, ...advice].join("; ") },
    [...lines, ...advice, `seed ${printable(seed ?? "")}`].join("\n"),
  );
}

function seconds(ms: number): string {
  return (ms / 1_000).toFixed(3);
}
